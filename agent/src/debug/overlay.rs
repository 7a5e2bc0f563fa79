//! `swarmnet debug overlay`: networks, addresses with their node and device, and the other nodes.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use swarmnet_ebpf::abi::{
    ENCRYPTION_OFF, EP_GATEWAY, EP_LOCAL, EP_REMOTE, EP_VIP, Ep, EpKey, VNI_ENCRYPTED, VNI_INTERNAL,
};
use swarmnet_ebpf::map::{Eps, Nodes, Peers, Unanswered, Vnis};
use swarmnet_model::view::backends;

use super::DebugError;
use super::evidence::Evidence;
use crate::dataplane::inputs::numbers::ServiceKey;
use crate::netlink::tunnel_namespace::TunnelNamespace;

/// Overlays in the BPF maps.
#[derive(Debug, Serialize)]
pub struct OverlayView {
    pub networks: Vec<OverlayNetwork>,
    pub endpoints: Vec<OverlayEndpoint>,
    pub peers: Vec<OverlayPeer>,
}

#[derive(Debug, Serialize)]
pub struct OverlayNetwork {
    pub vni: u32,
    pub name: String,
    pub subnet: String,
    pub internal: bool,
    pub encrypted: bool,
}

/// Overlay address, with the place from which the VTEP guard accepts it.
#[derive(Debug, Serialize)]
pub struct OverlayEndpoint {
    pub network: String,
    pub address: String,
    pub kind: &'static str,
    /// Name of the task or service, or empty.
    pub name: String,
    /// Node and device.
    pub place: String,
}

#[derive(Debug, Serialize)]
pub struct OverlayPeer {
    pub node: String,
    pub address: String,
    /// True if no packet has come from the node since a connection to the node began, a second ago
    /// or earlier.
    pub silent: bool,
    /// Public key in the encrypted tunnel, and the time of the last handshake with the node.
    pub public_key: Option<String>,
    pub last_handshake: Option<String>,
    /// False if only encrypted networks take that tunnel.
    pub encrypts_all_traffic: bool,
}

/// Reads maps and files, and makes the view.
///
/// # Errors
/// `DebugError`.
pub fn view(bpffs: &Path, state_dir: &Path) -> Result<OverlayView, DebugError> {
    of(&Evidence::read(bpffs, state_dir)?)
}

/// Makes the view.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub fn of(evidence: &Evidence) -> Result<OverlayView, DebugError> {
    let vnis = evidence.maps.entries::<Vnis>()?;
    let networks = vnis.iter().map(|(vni, value)| OverlayNetwork {
        vni: *vni,
        name: evidence.network_name(*vni),
        subnet: evidence.network_of(*vni).map_or_else(String::new, |n| n.subnet.subnet.to_string()),
        internal: value.flags & VNI_INTERNAL != 0,
        encrypted: value.flags & VNI_ENCRYPTED != 0,
    });
    let eps = evidence.maps.entries::<Eps>()?;
    let wireguard = TunnelNamespace::existing().and_then(|namespace| namespace.wireguard_device());
    let by_key = wireguard.unwrap_or_default().peers.into_iter();
    let encrypted: BTreeMap<_, _> =
        by_key.filter_map(|(key, peer)| Some((peer.addr()?, (key, peer.last_handshake)))).collect();
    let mut peers = Vec::new();
    for (addr, peer) in evidence.maps.entries::<Peers>()? {
        // The VTEP guard checks senders by `peers`, but packets are sent by `nodes`: the view shows
        // a difference.
        let sends_to = evidence.maps.get::<Nodes>(&peer.node)?.unwrap_or_default();
        let address = match (sends_to.addr == addr, peer.ipv6) {
            (true, 0) => addr.to_string(),
            (true, _) => format!("{} (alias {addr})", sends_to.addr6.addr()),
            (false, _) => format!("{addr} (sends to {})", sends_to.addr),
        };
        let silent = evidence.maps.get::<Unanswered>(&peer.node)?.unwrap_or_default().is_silent();
        let (key, handshake) = encrypted.get(&addr.addr()).copied().unzip();
        peers.push(OverlayPeer {
            node: evidence.node_name(peer.node),
            address,
            silent,
            public_key: key.map(|key| key.to_string()),
            last_handshake: handshake.flatten().map(|time| time.to_string()),
            encrypts_all_traffic: sends_to.encryption != ENCRYPTION_OFF,
        });
    }
    Ok(OverlayView {
        networks: networks.collect(),
        endpoints: eps.iter().map(|(key, ep)| endpoint(evidence, key, ep)).collect(),
        peers,
    })
}

fn endpoint(evidence: &Evidence, key: &EpKey, ep: &Ep) -> OverlayEndpoint {
    let (kind, place) = match ep.kind {
        EP_LOCAL => ("local", format!("{} device {}", evidence.node_name(0), ep.ifindex)),
        EP_REMOTE => ("remote", evidence.node_name(ep.node)),
        EP_VIP => ("vip", String::new()),
        EP_GATEWAY => ("gateway", String::new()),
        _ => ("unknown", String::new()),
    };
    OverlayEndpoint {
        network: evidence.network_name(key.vni),
        address: key.addr.to_string(),
        kind,
        name: name(evidence, key, ep),
        place,
    }
}

fn name(evidence: &Evidence, key: &EpKey, ep: &Ep) -> String {
    match ep.kind {
        EP_VIP => match evidence.service_keys().get(&ep.service_index) {
            Some(ServiceKey::Vip(service, _) | ServiceKey::Mesh(service)) => {
                evidence.service_name(service)
            }
            Some(ServiceKey::Version(..) | ServiceKey::Host(_)) | None => {
                format!("service {}", ep.service_index)
            }
        },
        EP_LOCAL => {
            let local = evidence.journal.joined().find(|(_, endpoint)| {
                (endpoint.vni, endpoint.address.ip()) == (key.vni, key.addr.addr())
            });
            local.map_or_else(String::new, |(_, endpoint)| evidence.task_name(&endpoint.task))
        }
        EP_REMOTE => {
            let Some(network) = evidence.network_of(key.vni) else { return String::new() };
            let holds = |backend: &&swarmnet_model::view::Backend| {
                let mut attachments = backend.attachments.iter();
                attachments.any(|a| a.network_id == network.id && a.address.ip() == key.addr.addr())
            };
            backends(&evidence.view).find(holds).map_or_else(String::new, |b| b.task_name.clone())
        }
        _ => String::new(),
    }
}
