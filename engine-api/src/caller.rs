//! Process at the other end of an API connection: does it run on the host, or in a container?
//!
//! A process is in a container if it has another PID namespace than the daemon, or a container's id
//! in its cgroup, which covers `--pid=host`. Other namespaces do not count, because snaps and
//! systemd units have their own. A process that cannot be examined counts as one in a container.
//!
//! The socket names the process only by its id, which is reused. The directory in `/proc` is
//! therefore opened with the connection, and never leads to a later process. An earlier reuse needs
//! a caller that passes its socket on and exits before the daemon accepts. Since Linux 6.5 the
//! kernel reports that exit; before, the later process must also have the caller's user.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{getsockopt, sockopt};
use nix::sys::stat::Mode;
use tokio::net::UnixStream;

/// Hexadecimal digits of a container's id, in Docker, containerd and Podman.
const CONTAINER_ID_LENGTH: usize = 64;

pub(crate) enum Caller {
    /// This daemon, for a manager or for a client of `tls-addr` or `ui-addr`.
    Daemon,
    /// Another process, by its directory in `/proc`.
    Process(File),
    /// A process that has exited, or is outside the daemon's PID namespace.
    Unknown,
}

impl Caller {
    /// Identifies the caller of a connection that was just accepted.
    pub(crate) fn of_stream(stream: &UnixStream) -> Self {
        Self::identify(stream).unwrap_or(Self::Unknown)
    }

    fn identify(stream: &UnixStream) -> Option<Self> {
        let peer = stream.peer_cred().ok()?;
        let pid = u32::try_from(peer.pid()?).ok()?;
        if pid == std::process::id() {
            return Some(Self::Daemon);
        }
        let directory = File::open(format!("/proc/{pid}")).ok()?;
        let has_same_user = directory.metadata().ok()?.uid() == peer.uid();
        // Checked last: a caller that still runs has had its id all along.
        (has_same_user && !has_exited(stream)).then_some(Self::Process(directory))
    }

    /// True if the caller still runs, and is in no container of this node.
    pub(crate) fn is_on_host(&self) -> bool {
        match self {
            Self::Daemon => true,
            Self::Process(directory) => examine(directory).unwrap_or(false),
            Self::Unknown => false,
        }
    }
}

/// True if the kernel reports that the process which has connected is gone.
fn has_exited(stream: &UnixStream) -> bool {
    match getsockopt(stream, sockopt::PeerPidfd) {
        Ok(process) => {
            let mut exit = [PollFd::new(process.as_fd(), PollFlags::POLLIN)];
            // A signal interrupts the call only if there is no event.
            !matches!(poll(&mut exit, PollTimeout::ZERO), Ok(0) | Err(Errno::EINTR))
        }
        Err(Errno::ENOPROTOOPT) => false,
        Err(_) => true,
    }
}

/// Returns whether the process of a directory in `/proc` runs on the host.
fn examine(directory: &File) -> io::Result<bool> {
    let read = |name: &str| -> io::Result<String> {
        let file = openat(directory, name, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty())?;
        io::read_to_string(File::from(file))
    };
    // The cgroups come first: an exiting process leaves them, and the status then shows the exit.
    let cgroups = read("cgroup")?;
    let status = read("status")?;
    let init_cgroups = fs::read_to_string("/proc/1/cgroup").unwrap_or_default();
    Ok(is_host_process(&status, &cgroups, &init_cgroups))
}

/// Judges the files `status` and `cgroup` of a process. A node may itself be a container, whose id
/// is in the cgroups of its first process.
fn is_host_process(status: &str, cgroups: &str, init_cgroups: &str) -> bool {
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
    // An exiting process gives up its memory before anything else.
    let is_running = field("VmSize:").is_some();
    // A process has a further id for each nested namespace.
    let shares_pids = field("NSpid:").is_some_and(|ids| ids.split_whitespace().count() == 1);
    is_running && shares_pids && container_ids(cgroups).is_subset(&container_ids(init_cgroups))
}

fn container_ids(cgroups: &str) -> BTreeSet<&str> {
    let words = cgroups.split(|character: char| !character.is_ascii_hexdigit());
    words.filter(|word| word.len() == CONTAINER_ID_LENGTH).collect()
}

#[cfg(test)]
mod tests {
    use tokio::process::Command;

    use super::*;

    const RUNNING: &str = "Name:\tdocker\nNSpid:\t4711\nVmSize:\t    2500 kB\n";
    const INIT: &str = "0::/init.scope\n";

    #[test]
    fn shells_units_and_snaps_are_on_the_host() {
        for cgroups in [
            "0::/user.slice/user-1000.slice/session-3.scope\n",
            "0::/system.slice/docker-backup.service\n",
            "0::/user.slice/snap.docker.docker-6f3c1a2e-9b7d-4c55-8e21-0a1b2c3d4e5f.scope\n",
        ] {
            assert!(is_host_process(RUNNING, cgroups, INIT), "{cgroups}");
        }
    }

    #[test]
    fn a_container_is_found_by_its_pid_namespace_or_by_its_cgroup() {
        let nested = RUNNING.replace("4711", "4711\t1");
        assert!(!is_host_process(&nested, "0::/machine.slice/box\n", INIT));
        let id = "c0".repeat(32);
        for cgroups in [
            format!("0::/system.slice/docker-{id}.scope\n"),
            format!("4:memory:/other-parent/{id}\n0::/\n"),
            format!("0::/machine.slice/libpod-{id}.scope/container\n"),
        ] {
            assert!(!is_host_process(RUNNING, &cgroups, INIT), "{cgroups}");
        }
    }

    #[test]
    fn a_node_may_be_a_container() {
        let node = format!("0::/docker/{}", "c0".repeat(32));
        assert!(is_host_process(RUNNING, &format!("{node}/shell"), &node));
        let inner = format!("{node}/docker/{}", "d1".repeat(32));
        assert!(!is_host_process(RUNNING, &inner, &node));
    }

    #[test]
    fn a_zombie_is_not_on_the_host() {
        let zombie = "Name:\tdocker\nState:\tZ (zombie)\nNSpid:\t4711\n";
        assert!(!is_host_process(zombie, "4:memory:/\n", INIT));
    }

    #[tokio::test]
    async fn a_process_is_on_the_host_only_until_it_exits() {
        let mut child = Command::new("sleep").arg("60").kill_on_drop(true).spawn().unwrap();
        let directory = File::open(format!("/proc/{}", child.id().unwrap())).unwrap();
        let caller = Caller::Process(directory);
        assert!(caller.is_on_host());
        child.kill().await.unwrap();
        assert!(!caller.is_on_host());
    }

    #[tokio::test]
    async fn the_daemon_knows_its_own_connections() {
        let (stream, _other_end) = UnixStream::pair().unwrap();
        assert!(matches!(Caller::of_stream(&stream), Caller::Daemon));
        assert!(!has_exited(&stream));
    }
}
