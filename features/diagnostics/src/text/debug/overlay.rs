//! Pure: text of `swarmnet debug overlay`.

use std::fmt;

use swarmnet_agent::debug::overlay::{OverlayEndpoint, OverlayNetwork, OverlayPeer, OverlayView};

use crate::text::table;

/// Tables of the networks, their addresses and the other nodes.
pub struct OverlayText<'a>(pub &'a OverlayView);

impl fmt::Display for OverlayText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |n: &OverlayNetwork| {
            let flags = [n.internal.then_some("internal"), n.encrypted.then_some("encrypted")];
            let flags = flags.into_iter().flatten().collect::<Vec<_>>().join(", ");
            vec![n.vni.to_string(), n.name.clone(), n.subnet.clone(), flags]
        };
        let rows: Vec<_> = self.0.networks.iter().map(row).collect();
        table::write(f, &["VNI", "NETWORK", "SUBNET", "FLAGS"], &rows)?;
        writeln!(f)?;
        let row = |e: &OverlayEndpoint| {
            let kind = e.kind.to_owned();
            vec![e.network.clone(), e.address.clone(), kind, e.name.clone(), e.place.clone()]
        };
        let rows: Vec<_> = self.0.endpoints.iter().map(row).collect();
        table::write(f, &["NETWORK", "ADDRESS", "KIND", "NAME", "PLACE"], &rows)?;
        writeln!(f)?;
        let row = |p: &OverlayPeer| {
            let note = if p.silent { " (has not answered a connection)" } else { "" };
            let scope = if p.encrypts_all_traffic {
                "all traffic"
            } else {
                "only networks with the option"
            };
            let encryption = match (&p.public_key, &p.last_handshake) {
                (None, _) if p.encrypts_all_traffic => {
                    " (no traffic passes: its key is unknown)".to_owned()
                }
                (None, _) => String::new(),
                (Some(_), None) => format!(" ({scope} encrypted: no handshake yet)"),
                (Some(_), Some(time)) => format!(" ({scope} encrypted: last handshake {time})"),
            };
            vec![p.node.clone(), format!("{}{note}{encryption}", p.address)]
        };
        let rows: Vec<_> = self.0.peers.iter().map(row).collect();
        table::write(f, &["PEER", "ADDRESS"], &rows)
    }
}
