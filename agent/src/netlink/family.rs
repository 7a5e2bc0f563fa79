//! Pure: the versions of IP, with their names and numbers in netfilter.

use std::fmt::{self, Display};
use std::net::IpAddr;

use super::diag_message::{AF_INET, AF_INET6};

/// Version of IP; each has a table of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    Ipv4,
    Ipv6,
}

impl Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.pick("IPv4", "IPv6"))
    }
}

impl Family {
    pub const BOTH: [Self; 2] = [Self::Ipv4, Self::Ipv6];

    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::Ipv4 } else { Self::Ipv6 }
    }

    /// Returns the value for this version.
    pub fn pick<T>(self, ipv4: T, ipv6: T) -> T {
        if self == Self::Ipv4 { ipv4 } else { ipv6 }
    }

    /// Returns the name for nft.
    pub fn name(self) -> &'static str {
        self.pick("ip", "ip6")
    }

    /// Returns the address family of the kernel.
    pub(super) fn number(self) -> u8 {
        self.pick(AF_INET, AF_INET6)
    }
}
