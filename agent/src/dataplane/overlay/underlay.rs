//! Routes of the underlay to the other nodes, and the tunnel offload of their interfaces. If a node's own address is translated on the way, the
//! route to this address is followed, too.
//!
//! Owns: the requests to the kernel, and their interval. Does not own: the MTU that follows from
//! the routes (`mtu.rs`) and its users: the plugin, for new attachments, and
//! `overlay`, which tells tasks how long a packet to a node may be.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swarmnet_model::labels::network_modes::DirectRoutingMode;

use super::direct::allowed::mode_of;
use super::direct::tunnel_offload;
use crate::dataplane::inputs::Inputs;
use crate::netlink::Netlink;
use crate::netlink::route::ResolvedRoute;

/// Time after which routes are read again: the reconcile loop waits for one request per node.
pub(crate) const ASK_EVERY: Duration = Duration::from_secs(5);

/// Routes to the other nodes, as last read.
#[derive(Debug, Default)]
pub struct Underlay {
    peers: BTreeSet<IpAddr>,
    asked: Option<Instant>,
    ways: Arc<BTreeMap<IpAddr, ResolvedRoute>>,
    /// `None` unless direct routing has the mode `auto`.
    without_tunnel_offload: Option<Arc<BTreeSet<u32>>>,
}

impl Underlay {
    /// Returns the routes to the other nodes, as last read.
    pub const fn ways(&self) -> &Arc<BTreeMap<IpAddr, ResolvedRoute>> {
        &self.ways
    }

    /// Returns the indexes of the interfaces of these routes that lack tunnel offload, if that matters.
    pub fn without_tunnel_offload(&self) -> Arc<BTreeSet<u32>> {
        self.without_tunnel_offload.clone().unwrap_or_default()
    }

    /// Reads the routes again if the nodes or the mode of direct routing have changed, or [`ASK_EVERY`] has passed.
    pub async fn follow(&mut self, netlink: &Netlink, inputs: &Inputs) {
        let mut peers: BTreeSet<_> = inputs.peers().map(|peer| peer.addr).collect();
        // A route to an address of this host says nothing about the underlay.
        peers.retain(|addr| inputs.snapshot.holder_of(*addr).is_none());
        let fresh = self.asked.is_some_and(|at| at.elapsed() < ASK_EVERY);
        let needs_offload = mode_of(inputs) == DirectRoutingMode::Auto;
        if peers != self.peers || needs_offload != self.without_tunnel_offload.is_some() || !fresh {
            // The tunnel's packets have this source, so the operator's source rules choose their routes.
            let source = inputs
                .underlay_addr()
                .filter(|own| !own.is_loopback() && inputs.snapshot.holder_of(*own).is_some());
            self.ways = Arc::new(ways(netlink, source, &peers).await);
            self.without_tunnel_offload = None;
            if needs_offload {
                let used = BTreeSet::from_iter(self.ways.values().map(|way| way.ifindex));
                let links =
                    inputs.snapshot.links.values().filter(|link| used.contains(&link.index));
                let lacking = tunnel_offload::lacking(links.cloned().collect()).await;
                self.without_tunnel_offload = Some(Arc::new(lacking));
            }
            self.peers = peers;
            self.asked = Some(Instant::now());
        }
    }
}

/// Asks the kernel for the routes. Nodes without a route are left out, because no packet can reach
/// such a node.
async fn ways(
    netlink: &Netlink,
    source: Option<IpAddr>,
    peers: &BTreeSet<IpAddr>,
) -> BTreeMap<IpAddr, ResolvedRoute> {
    let mut ways = BTreeMap::new();
    for peer in peers {
        match netlink.way_from(source, *peer).await {
            Ok(way) => ways.extend(way.map(|way| (*peer, way))),
            Err(error) => tracing::debug!(%error, %peer, "no route to a node"),
        }
    }
    ways
}
