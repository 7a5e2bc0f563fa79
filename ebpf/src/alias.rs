//! Pure: IPv4 aliases of IPv6 addresses, as in `bpf/lib/ipv6/alias.h`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Network of the aliases of hosts and nodes.
pub const HOST_ALIASES: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 0);
/// Prefix length of [`HOST_ALIASES`].
pub const ALIAS_PREFIX: u8 = 5;
const CLIENT6_ALIASES: u32 = 0xf800_0000;

/// Returns the alias of an address of this host, in 240.0.0.0/5.
#[must_use]
pub fn host_alias(addr: Ipv6Addr) -> Ipv4Addr {
    let octets = addr.octets();
    let words = octets.as_chunks().0.iter().map(|word| u32::from_be_bytes(*word));
    let hash = words.fold(0_u32, |hash, word| (hash ^ hash >> 16 ^ word).wrapping_mul(0x9e37_79b1));
    Ipv4Addr::from_bits(HOST_ALIASES.to_bits() | hash >> ALIAS_PREFIX)
}

/// Returns the address by which maps and the encrypted tunnel know a node: its IPv4 address, or an
/// alias in 240.0.0.0/5.
#[must_use]
pub fn node_alias(addr: IpAddr) -> Ipv4Addr {
    match addr {
        IpAddr::V4(addr) => addr,
        IpAddr::V6(addr) => Ipv4Addr::from_bits(host_alias(addr).to_bits() ^ 1),
    }
}

/// True for an address that [`host_alias`] may return.
#[must_use]
pub const fn is_host_alias(addr: Ipv4Addr) -> bool {
    addr.to_bits() >= HOST_ALIASES.to_bits() && !is_client6_alias(addr)
}

/// True for an address of 248.0.0.0/5, which tasks see in place of an IPv6 client.
#[must_use]
pub const fn is_client6_alias(addr: Ipv4Addr) -> bool {
    addr.to_bits() >= CLIENT6_ALIASES
}

/// Returns the key under which a task's node has a client in map `aliases`; as `introduced` in `bans.h`.
#[must_use]
pub const fn introduced(alias: Ipv4Addr) -> Ipv4Addr {
    Ipv4Addr::from_bits(alias.to_bits() & !CLIENT6_ALIASES)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn neighbouring_addresses_of_a_host_have_different_aliases() {
        let addr = |net, host| Ipv6Addr::new(0x2001, 0xdb8, net, 0, 0, 0, 0, host);
        let all = (0..8).flat_map(|net| (0..128).map(move |host| host_alias(addr(net, host))));
        let aliases: BTreeSet<_> = all.collect();
        assert_eq!(aliases.len(), 1_024);
        assert!(aliases.iter().all(|alias| alias.octets()[0] & 0xf8 == 240));
    }
}
