//! Pure: published ports that admit only private clients and nodes. `rules/private_ports.rs` chooses them.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use ipnetwork::IpNetwork;
use serde::{Deserialize, Serialize};

use super::endpoint::PortSpec;
use crate::protocol::Protocol;

/// Private, shared (as in Tailscale), loopback and link-local ranges.
pub static PRIVATE_RANGES: LazyLock<[IpNetwork; 9]> = LazyLock::new(|| {
    let ranges = [
        "10.0.0.0/8",
        "100.64.0.0/10",
        "127.0.0.0/8",
        "169.254.0.0/16",
        "172.16.0.0/12",
        "192.168.0.0/16",
        "::1/128",
        "fc00::/7",
        "fe80::/10",
    ];
    ranges.map(|range| range.parse().expect("a constant prefix"))
});

pub type PrivatePorts = BTreeSet<PrivatePort>;

/// Port of a spec, in either mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PrivatePort {
    pub protocol: Protocol,
    pub target_port: u16,
    /// 0 stands for the number that the swarm chooses.
    pub published_port: u16,
}

impl PrivatePort {
    pub fn of(port: &PortSpec) -> Self {
        let PortSpec { protocol, target_port, published_port, .. } = *port;
        Self { protocol, target_port, published_port }
    }

    pub fn covers(&self, port: &PortSpec) -> bool {
        self.protocol == port.protocol
            && self.target_port == port.target_port
            && [0, port.published_port].contains(&self.published_port)
    }
}

pub fn is_private(all: &PrivatePorts, port: &PortSpec) -> bool {
    all.iter().any(|private| private.covers(port))
}
