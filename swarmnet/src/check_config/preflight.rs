//! Checks the requirements of the machine before the start; each error has a remedy.

use std::path::Path;

use anyhow::bail;
use nix::sys::statfs::{FsType, statfs};
use nix::unistd::geteuid;
use swarmnet_agent::dataplane::kernel::loader::Attach;

use crate::cli::AttachMode;

/// `BPF_FS_MAGIC` of linux/magic.h.
const BPF_FS_MAGIC: FsType = FsType(0xcafe_4a11);

pub(crate) const USER_NAMESPACE: &str =
    "an unprivileged container, such as one of LXC, may not load eBPF programs";
pub(crate) const USER_NAMESPACE_REMEDY: &str = "use a virtual machine";

/// True if root here is not the machine's root.
pub(crate) fn is_in_user_namespace() -> bool {
    std::fs::read_to_string("/proc/self/uid_map")
        .is_ok_and(|map| map.split_whitespace().ne(["0", "0", "4294967295"]))
}

/// Checks that programs can be loaded and pinned here.
///
/// # Errors
/// The missing requirement, with a remedy.
pub(crate) fn check(bpffs: &Path) -> anyhow::Result<()> {
    if !geteuid().is_root() {
        bail!(
            "swarmnet needs root: it creates network devices and loads BPF programs. Start it with \
             sudo or as a system service."
        );
    }
    if is_in_user_namespace() {
        bail!("{USER_NAMESPACE}: {USER_NAMESPACE_REMEDY}.");
    }
    if !Path::new("/proc/sys/kernel/unprivileged_bpf_disabled").exists() {
        bail!(
            "this kernel has no BPF (CONFIG_BPF_SYSCALL). Boot a kernel of a current \
             distribution, 5.15 or later."
        );
    }
    match statfs(bpffs) {
        Ok(found) if found.filesystem_type() == BPF_FS_MAGIC => Ok(()),
        Ok(_) => bail!(
            "{path} is not a BPF file system. Mount one: mount -t bpf bpf {path}, or specify another \
             with --bpffs.",
            path = bpffs.display()
        ),
        Err(error) => bail!(
            "{path}: {error}. Mount a BPF file system there (mkdir -p {path} && mount -t bpf bpf \
             {path}), or specify another with --bpffs.",
            path = bpffs.display()
        ),
    }
}

/// Refuses `--attach-mode tcx` on a kernel without it; the automatic mode needs no check.
///
/// # Errors
/// A text with the available modes.
pub(crate) fn check_attach_mode(mode: AttachMode) -> anyhow::Result<()> {
    if !Attach::from(mode).is_supported() {
        bail!(
            "--attach-mode tcx: this kernel has no tcx, which came with Linux 6.6. Use auto (which \
             selects clsact here) or clsact."
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_is_no_bpffs_is_refused_with_the_mount_command() {
        let dir = tempfile::tempdir().unwrap();
        let error = check(dir.path()).unwrap_err().to_string();
        // Without root that is what is said first.
        match geteuid().is_root() {
            true => assert!(error.contains("mount -t bpf bpf"), "{error}"),
            false => assert!(error.contains("needs root"), "{error}"),
        }
    }

    #[test]
    fn a_missing_directory_is_refused_with_the_mount_command() {
        let error = check(Path::new("/nonexistent/bpf")).unwrap_err().to_string();
        match geteuid().is_root() {
            true => assert!(error.contains("mkdir -p /nonexistent/bpf"), "{error}"),
            false => assert!(error.contains("needs root"), "{error}"),
        }
    }
}
