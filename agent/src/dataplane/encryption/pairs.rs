//! Pure: decides to which nodes this one encrypts all traffic.

use std::collections::BTreeSet;

use swarmnet_model::NodeId;
use swarmnet_model::rules::node_encryption::PairEncryption;
use swarmnet_model::view::{Peer, peer};

use crate::dataplane::inputs::Inputs;

/// Returns the encryption of this node's traffic to another one. A node starts before it reports, so the other node
/// never refuses clear text that is still being sent.
pub fn towards(inputs: &Inputs, other: &Peer) -> PairEncryption {
    let Some(own) = peer(&inputs.view, &inputs.node_id) else { return PairEncryption::NotNeeded };
    let encryption = PairEncryption::between(&inputs.view, own, other);
    if encryption == PairEncryption::Pending && is_ready(inputs, other) {
        PairEncryption::Started
    } else {
        encryption
    }
}

/// Returns the report for the managers: the switching nodes to which this one encrypts.
pub fn encrypted_peers(inputs: &Inputs) -> BTreeSet<NodeId> {
    let switching = inputs.peers().filter(|other| other.switch.is_some());
    let encrypted = switching.filter(|other| towards(inputs, other).is_encrypted());
    encrypted.map(|other| other.node_id.clone()).collect()
}

/// True if the other node would accept all traffic through WireGuard. A handshake needs both directions.
fn is_ready(inputs: &Inputs, other: &Peer) -> bool {
    let handshake = || {
        let (_, device) = inputs.snapshot.tunnel.as_ref()?.wireguard.as_ref()?;
        device.peers.get(&other.tunnel_key?.public_key)?.last_handshake
    };
    other.switch.as_ref().is_some_and(|switch| switch.is_supported) && handshake().is_some()
}
