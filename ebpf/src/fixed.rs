//! Pure: limits and addresses that `bpf/abi` fixes for every node.

use std::net::{Ipv4Addr, Ipv6Addr};

/// Highest number of subnets of a sandbox or a published task (`SWN_MAX_SUBNETS`).
pub const MAX_SUBNETS: usize = 8;
/// Size of map `drops` (`SWN_MAX_DROPS`).
pub const MAX_DROPS: u32 = 64;
/// MAC of every host side and of every rewritten source.
pub const VMAC: [u8; 6] = [0x02, 0x73, 0x77, 0x6e, 0x00, 0x01];
/// Destination MAC of the frames that a node injects into its own programs.
pub const INJECT_MAC: [u8; 6] = [0x02, 0x73, 0x77, 0x6e, 0x00, 0x02];
/// Next hop of the default route on a gateway attachment.
pub const NEXT_HOP: Ipv4Addr = Ipv4Addr::new(169, 254, 1, 1);
/// Address of the resolver as tasks see it.
pub const RESOLVER: Ipv4Addr = Ipv4Addr::new(169, 254, 77, 53);
/// Network of the addresses by which the resolver knows tasks, see [`dns_client`].
pub const DNS_CLIENTS: Ipv4Addr = Ipv4Addr::new(169, 254, 192, 0);
/// Prefix length of [`DNS_CLIENTS`].
pub const DNS_CLIENTS_PREFIX: u8 = 18;
/// Bit of a client's address that is set if the task has asked inside its subnet (`SWN_DNS_ON_LINK`).
pub const DNS_ON_LINK: u32 = 0x2000;
/// Mark of all placeholder sockets. It identifies them in lists of sockets, and lets them pass the bind guard
/// (`socket_guard.h`). They send no packets, so no routing rule sees it. The mark does not prove that a socket is
/// the daemon's: any process with `CAP_NET_ADMIN` can set it, and since Linux 5.17 also one with `CAP_NET_RAW`.
pub const PLACEHOLDER_MARK: u32 = 0x7377_6e70;
/// Mark of the packets on `swn-host` that a rule of the operator has redirected to a published port.
pub const REDIRECTED_MARK: u32 = 0x7377_6e72;
/// Mark of a client's first packet on its way back from the input rules to its uplink.
pub const PASSED_INPUT_MARK: u32 = 0x7377_6e69;
/// Mark of the egress of a container with its own source address, from its gateway to the nft table.
pub const SOURCE_MARK: u32 = 0x7377_6e73;
/// Address of the mesh for processes of the host.
pub const MESH_SELF: Ipv4Addr = Ipv4Addr::new(169, 254, 87, 1);
/// Destination of clients in netfilter's forward hook; private, like the address of a container.
pub const DNAT_ADDR: Ipv4Addr = Ipv4Addr::new(172, 31, 240, 0);
/// Client address for a task that could not answer the client's real address.
pub const STAND_IN: Ipv4Addr = Ipv4Addr::new(169, 254, 87, 2);
/// Network of the IPv6 addresses on gateway devices, see [`gateway6`].
pub const GATEWAYS6: Ipv6Addr = Ipv6Addr::new(0xfd73, 0x776e, 0, 0, 0, 0, 0, 0);
/// Prefix length of [`GATEWAYS6`].
pub const GATEWAYS6_PREFIX: u8 = 96;
/// Ethertype of frames of the connectivity test (`SWN_ETH_PROBE`).
pub const ETH_PROBE: u16 = 0x88b5;
/// Ethertype of broadcasts that the programs hand to the agent (`SWN_ETH_FLOOD`).
pub const ETH_FLOOD: u16 = 0x88b6;

/// Returns the MAC of the task side of an overlay attachment: `02:42:` and the address bytes.
#[must_use]
pub const fn task_mac(addr: Ipv4Addr) -> [u8; 6] {
    let o = addr.octets();
    [0x02, 0x42, o[0], o[1], o[2], o[3]]
}

/// Returns the address by which the resolver knows an overlay attachment.
#[must_use]
pub const fn dns_client(endpoint_index: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(DNS_CLIENTS.to_bits() | (endpoint_index % DNS_ON_LINK))
}

/// Returns the IPv6 twin of an address on a gateway device.
#[must_use]
pub const fn gateway6(addr: Ipv4Addr) -> Ipv6Addr {
    Ipv6Addr::from_bits(GATEWAYS6.to_bits() | addr.to_bits() as u128)
}
