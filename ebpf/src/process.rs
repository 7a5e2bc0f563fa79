//! Exit codes of processes that are no children of this process.

#![expect(unsafe_code, reason = "pidfd_open and ioctl(PIDFD_GET_INFO) are not in nix")]

use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

/// Shells and the Docker Engine add the number of a fatal signal to this.
const SIGNAL_BASE: i32 = 128;

/// Handle of a process, which stays valid after its exit.
#[derive(Debug)]
pub struct Process(OwnedFd);

impl Process {
    /// # Errors
    /// The process does not exist.
    pub fn open(pid: i32) -> io::Result<Self> {
        // SAFETY: the call takes no pointer.
        let result = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
        let descriptor = RawFd::try_from(result).ok().filter(|descriptor| *descriptor >= 0);
        let descriptor = descriptor.ok_or_else(io::Error::last_os_error)?;
        // SAFETY: the descriptor is new, and has no other owner.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(descriptor) }))
    }

    /// Returns the exit code once the parent has collected it. Always `None` before Linux 6.15.
    #[must_use]
    pub fn exit_code(&self) -> Option<i32> {
        let wanted = u64::from(libc::PIDFD_INFO_EXIT);
        // SAFETY: the structure has only integers.
        let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
        info.mask = wanted;
        // SAFETY: the request's number includes the size of `info`, which outlives the call.
        let result =
            unsafe { libc::ioctl(self.0.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info) };
        if result != 0 || info.mask & wanted == 0 {
            return None;
        }
        let status = ExitStatus::from_raw(info.exit_code);
        status.code().or_else(|| status.signal().map(|signal| SIGNAL_BASE + signal))
    }
}
