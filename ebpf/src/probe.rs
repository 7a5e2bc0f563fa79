//! Probes between nodes: the clock of the BPF programs, silent nodes, and datagrams that are not
//! fragmented.

#![expect(unsafe_code, reason = "setsockopt(IP_MTU_DISCOVER) is not in nix")]

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};

use crate::abi::{NodeProbes, PROBE_EVERY_MS, PROBE_SILENT_MS, PROBE_VALID_MS};

const NS_PER_MS: u64 = 1_000_000;

impl NodeProbes {
    /// Returns the state of a node that has not answered a probe of so many milliseconds ago.
    #[must_use]
    pub fn unanswered_for(ms: u32) -> Self {
        let sent = now_ns().saturating_sub(u64::from(ms) * NS_PER_MS);
        Self { first_ns: sent, last_ns: sent, count: 1, skipped: 0 }
    }

    /// True if new clients avoid the node, as in `node_health.h`.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.first_ns != 0
            && has_passed(self.first_ns, PROBE_SILENT_MS)
            && !has_passed(self.last_ns, PROBE_VALID_MS)
    }

    /// True if the node may get another probe.
    #[must_use]
    pub fn is_due(&self) -> bool {
        has_passed(self.last_ns, PROBE_EVERY_MS)
    }
}

fn has_passed(since_ns: u64, ms: u32) -> bool {
    now_ns().saturating_sub(since_ns) >= u64::from(ms) * NS_PER_MS
}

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
