//! Pure: view → the encrypted tunnel with its peers.

use std::net::SocketAddr;

use swarmnet_model::network::{VXLAN_OVERHEAD, encrypted_mtu};

use super::{State, Tunnel};
use crate::dataplane::inputs::Inputs;

/// Returns the desired state; empty in a swarm that encrypts nothing. A node without tasks on
/// an encrypted network needs the tunnel, too: for clients of their published ports.
pub fn desired(inputs: &Inputs) -> State {
    let Some(own) = inputs.node_addr().filter(|_| inputs.encrypts()) else {
        return State::default();
    };
    let tunnel = Tunnel {
        port: inputs.node_rules.encryption_port(),
        addr: Some(own),
        mtu: encrypted_mtu(inputs.attachment_mtu()) + VXLAN_OVERHEAD,
        complete: true,
    };
    let others = inputs.peers().filter(|peer| peer.node_id != inputs.node_id);
    let peers = others.filter_map(|peer| {
        let key = peer.tunnel_key?;
        Some((key.public_key, SocketAddr::new(peer.addr, key.port)))
    });
    State { tunnel: Some(tunnel), peers: peers.collect() }
}
