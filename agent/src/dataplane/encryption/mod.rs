//! Encrypted tunnel: WireGuard in a network namespace that has no other way out.
//!
//! ```text
//!   host:                 programs ─► swn-wx             UDP socket of swn-wg ─► network card
//!                                       │ outer packet        ▲
//!   /run/netns/swarmnet:  VXLAN socket ◄┴─► swn-wg ───────────┘
//! ```
//!
//! Owns: the namespace, `swn-wg` with its key and peers, `swn-wx` with its program. They exist only
//! while the swarm has an encrypted network, or a node whose traffic is all encrypted (`pairs`). Does not own: the
//! choice of the tunnel for a packet (`overlay`, `balancer`).
//!
//! Whatever is missing of these parts, packets have no route and are dropped: no route or firewall
//! rule of the host takes part. Inspect: `swarmnet debug overlay`, `ip -n swarmnet link`.
//!
//! Packets of an encrypted network are also accepted only from this tunnel: a node index identifies its tunnel
//! (`NODE_ENCRYPTED`). A deleted part stops only the traffic that is to be encrypted, and the next pass restores it
//! within ten seconds. A new WireGuard device has a new key, which the managers distribute to the peers.
//!
//! Other swarms have no keys and no tunnel, because these would load a kernel module and occupy a port.

pub mod apply;
pub mod desired;
pub mod observe;
pub mod pairs;
pub mod plan;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use swarmnet_model::network::encryption::PublicKey;

/// VXLAN device in the host whose outer packets begin in the namespace. It is made last and removed
/// first.
pub const DEVICE: &str = "swn-wx";

/// State of the encrypted tunnel in the kernel: desired or observed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// `None` if neither device exists.
    pub tunnel: Option<Tunnel>,
    /// Address and port of the other nodes, by their keys.
    pub peers: BTreeMap<PublicKey, SocketAddr>,
}

/// Settings of this node's end of the tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tunnel {
    pub port: u16,
    /// Address of `swn-wg`: that of the node, so that peers know a frame's sender by its key.
    pub addr: Option<Ipv4Addr>,
    /// MTU of `swn-wg`.
    pub mtu: u32,
    /// True if both devices are up, with key, route and program.
    pub complete: bool,
}
