//! Pure: addresses of networks with IPv4 and IPv6. An IPv6 address is the network's prefix with the
//! host part of an IPv4 address, its twin. So only IPv4 addresses are allocated and stored.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnetwork::{Ipv4Network, Ipv6Network};
use serde::{Deserialize, Serialize};

/// Smallest MTU of an IPv6 link (RFC 8200).
pub const IPV6_MTU_MIN: u32 = 1_280;

/// IPv6 settings of a network, from the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ipv6Spec {
    /// `None`: the manager chooses.
    pub subnet: Option<Ipv6Network>,
    pub gateway: Option<Ipv6Addr>,
}

/// Subnets of a dual-stack network. The IPv6 subnet has at least as many addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DualStack {
    pub ipv4: Ipv4Network,
    pub ipv6: Ipv6Network,
}

impl DualStack {
    /// Returns the IPv6 twin of an address of the IPv4 subnet.
    pub fn ipv6_of(self, addr: Ipv4Addr) -> Ipv6Addr {
        let host = addr.to_bits() & !self.ipv4.mask().to_bits();
        Ipv6Addr::from_bits(self.ipv6.network().to_bits() | u128::from(host))
    }

    /// Returns the IPv4 twin of an address; `None` outside the subnet, or if its host part is too large.
    pub fn ipv4_of(self, addr: Ipv6Addr) -> Option<Ipv4Addr> {
        let host = u32::try_from(addr.to_bits() ^ self.ipv6.network().to_bits()).ok()?;
        let fits = host & self.ipv4.mask().to_bits() == 0;
        fits.then(|| Ipv4Addr::from_bits(self.ipv4.network().to_bits() | host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twins_have_the_same_host_part() {
        let ipv6 = "2001:db8::7:0/112".parse().unwrap();
        let both = DualStack { ipv4: "10.0.2.0/23".parse().unwrap(), ipv6 };
        let twin = both.ipv6_of([10, 0, 3, 17].into());
        assert_eq!(twin.to_string(), "2001:db8::7:111");
        assert_eq!(both.ipv4_of(twin), Some([10, 0, 3, 17].into()));
        for other in ["2001:db8::7:211", "2001:db8::6:111", "2001:db9::7:111"] {
            assert_eq!(both.ipv4_of(other.parse().unwrap()), None, "{other}");
        }
    }
}
