//! Keeps the host's network managers away from swarmnet's interfaces.
//!
//! systemd-networkd and NetworkManager read a file that the package installs below `/usr/lib`. Without the
//! package, the daemon writes the same file below `/run`. Neither reloads a manager, because that would also apply
//! other pending changes and could interrupt the operator's interfaces. dhcpcd has a single configuration file, which
//! belongs to the operator, so `check-config` only names the line to add.

pub(crate) mod dhcpcd;
pub(crate) mod interface_patterns;

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use swarmnet_agent::replace_file::replace_synced;

/// systemd-networkd reads its files as an unprivileged user.
const FILE_MODE: u32 = 0o644;
const DIRECTORY_MODE: u32 = 0o755;

/// Network manager that reads a directory of configuration files.
#[derive(Debug)]
pub(crate) struct NetworkManager {
    pub(crate) name: &'static str,
    /// Name of its process, which the kernel cuts to 15 bytes.
    pub(crate) process: &'static str,
    /// Path of our file below `/etc`, `/run` or `/usr/lib`.
    pub(crate) file: &'static str,
    pub(crate) content: &'static str,
    /// Directory with a file for each interface, named after its index.
    pub(crate) state_directory: &'static str,
    /// Beginning of a line that such a file has only for a managed interface.
    pub(crate) managed_line: &'static str,
    /// Command that makes it read the file.
    pub(crate) reload_command: &'static str,
    /// Effect of that command on the rest of the host.
    pub(crate) reload_effect: &'static str,
    /// Commands that make it release the interfaces that it has taken before it read the file.
    pub(crate) release_command: &'static str,
}

pub(crate) static NETWORKD: NetworkManager = NetworkManager {
    name: "systemd-networkd",
    process: "systemd-network",
    file: "systemd/network/00-swarmnet.network",
    content: include_str!("../../../packaging/networkd/00-swarmnet.network"),
    state_directory: "/run/systemd/netif/links",
    managed_line: "NETWORK_FILE=",
    reload_command: "networkctl reload",
    reload_effect: "may briefly reconfigure other interfaces whose files have changed",
    release_command: "networkctl reload",
};

pub(crate) static NETWORK_MANAGER: NetworkManager = NetworkManager {
    name: "NetworkManager",
    process: "NetworkManager",
    file: "NetworkManager/conf.d/00-swarmnet.conf",
    content: include_str!("../../../packaging/NetworkManager/00-swarmnet.conf"),
    state_directory: "/run/NetworkManager/devices",
    managed_line: "managed=true",
    // `systemctl reload NetworkManager` would also rewrite /etc/resolv.conf.
    reload_command: "nmcli general reload conf",
    reload_effect: "also applies other changes to its configuration",
    release_command: "nmcli general reload conf; nmcli device set INTERFACE managed no",
};

pub(crate) static MANAGERS: [&NetworkManager; 2] = [&NETWORKD, &NETWORK_MANAGER];

impl NetworkManager {
    /// Returns the copy of our file that the manager reads: the first one hides the others.
    pub(crate) fn effective_file(&self, root: &Path) -> Option<PathBuf> {
        let copies = ["etc", "run", "usr/lib"].map(|base| root.join(base).join(self.file));
        copies.into_iter().find(|path| path.exists())
    }

    fn runtime_file(&self, root: &Path) -> PathBuf {
        root.join("run").join(self.file)
    }

    /// Writes the file below `/run`, or removes it there if it would hide the file of the package.
    fn provide_file(&self, root: &Path) -> io::Result<()> {
        if root.join("usr/lib").join(self.file).exists() {
            return self.remove_runtime_file(root);
        }
        let path = self.runtime_file(root);
        if fs::read_to_string(&path).is_ok_and(|content| content == self.content) {
            return Ok(());
        }
        let directories = path.ancestors().skip(1);
        let missing: Vec<&Path> = directories.take_while(|directory| !directory.exists()).collect();
        for directory in missing.into_iter().rev() {
            fs::create_dir(directory)?;
            // The daemon's umask excludes other users.
            fs::set_permissions(directory, Permissions::from_mode(DIRECTORY_MODE))?;
        }
        replace_synced(&path, self.content.as_bytes(), FILE_MODE)
    }

    fn remove_runtime_file(&self, root: &Path) -> io::Result<()> {
        match fs::remove_file(self.runtime_file(root)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// Ensures that each manager finds our file at its next start or reload.
pub(crate) fn provide_files() {
    for manager in MANAGERS {
        if let Err(error) = manager.provide_file(Path::new("/")) {
            tracing::warn!(
                %error,
                manager = manager.name,
                "cannot update the file for a network manager in /run; if that manager runs, it may \
                 configure swarmnet's interfaces"
            );
        }
    }
}

/// Removes the files that [`provide_files`] has written.
///
/// # Errors
/// A file cannot be removed.
pub(crate) fn remove_files() -> io::Result<()> {
    let results = MANAGERS.map(|manager| manager.remove_runtime_file(Path::new("/")));
    results.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::interface_patterns::PATTERNS;
    use super::*;

    fn has_line(text: &str, wanted: &str) -> bool {
        text.lines().any(|line| line == wanted)
    }

    #[test]
    fn the_files_and_the_manual_have_the_patterns_of_the_code() {
        assert!(has_line(NETWORKD.content, &format!("Name={}", PATTERNS.join(" "))));
        let devices = PATTERNS.map(|pattern| format!("interface-name:{pattern}")).join(",");
        assert!(has_line(NETWORK_MANAGER.content, &format!("match-device={devices}")));
        let manual = include_str!("../../../docs/concepts/networking.md");
        assert!(has_line(manual, &dhcpcd::deny_line()));
        for manager in MANAGERS {
            assert!(manual.contains(&format!("| `{}` |", manager.reload_command)));
        }
    }

    #[test]
    fn the_packages_install_the_files_where_the_daemon_looks() {
        let manifest = include_str!("../../Cargo.toml");
        let spec = include_str!("../../../packaging/rpm/swarmnet.spec");
        for manager in MANAGERS {
            let (directory, name) = manager.file.rsplit_once('/').unwrap();
            assert!(manifest.contains(&format!("/{name}\", \"usr/lib/{directory}/\"")), "{name}");
            assert!(has_line(spec, &format!("/usr/lib/{}", manager.file)), "{name}");
        }
    }

    #[test]
    fn the_daemon_provides_the_file_until_a_package_does() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        NETWORKD.provide_file(root).unwrap();
        let written = NETWORKD.effective_file(root).unwrap();
        assert_eq!(written, root.join("run/systemd/network/00-swarmnet.network"));
        assert_eq!(fs::read_to_string(&written).unwrap(), NETWORKD.content);

        let packaged = root.join("usr/lib").join(NETWORKD.file);
        fs::create_dir_all(packaged.parent().unwrap()).unwrap();
        fs::write(&packaged, NETWORKD.content).unwrap();
        NETWORKD.provide_file(root).unwrap();
        assert_eq!(NETWORKD.effective_file(root), Some(packaged));
    }
}
