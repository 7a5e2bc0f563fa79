//! System calls for the connectivity test: the clock of the BPF programs, and datagrams that are
//! not fragmented.

#![expect(unsafe_code, reason = "setsockopt(IP_MTU_DISCOVER) is not in nix")]

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};

/// Returns the present time of the clock in [`crate::abi::Probe`], in nanoseconds.
#[must_use]
pub fn now_ns() -> u64 {
    let clock = nix::time::ClockId::CLOCK_MONOTONIC;
    let now = nix::time::clock_gettime(clock).map_or(std::time::Duration::ZERO, Into::into);
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}

/// Allows or forbids fragments of a socket's datagrams. If they are forbidden, a datagram that is
/// too large for this host's device is refused, and a datagram that is too large for the route is
/// lost. The path MTU that the kernel has learned does not matter.
///
/// # Errors
/// The descriptor is no socket of this IP version.
pub fn allow_fragments(socket: BorrowedFd<'_>, is_ipv6: bool, allow: bool) -> io::Result<()> {
    let (level, option) = match is_ipv6 {
        true => (libc::IPPROTO_IPV6, libc::IPV6_MTU_DISCOVER),
        false => (libc::IPPROTO_IP, libc::IP_MTU_DISCOVER),
    };
    // Both versions have the same values.
    let value = if allow { libc::IP_PMTUDISC_DONT } else { libc::IP_PMTUDISC_PROBE };
    // SAFETY: `value` is a C int, as the length says, during the call.
    let rc = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            std::ptr::from_ref(&value).cast(),
            libc::socklen_t::try_from(size_of_val(&value)).unwrap_or(4),
        )
    };
    if rc == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
