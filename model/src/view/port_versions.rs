//! Pure: published ports that lead only to some tasks of a service, because an update has added or changed them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Backend, ServiceItem};
use crate::network::endpoint::PublishedPort;

/// Hash of the ingress ports of a spec. Tasks with the same hash are one version for the routing mesh.
pub type PortVersion = u64;

/// Ports that lead only to the tasks of one version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionPorts {
    pub version: PortVersion,
    /// False for the version of the present spec, whose backends name no version.
    pub is_outdated: bool,
    /// Ports of the service, each with the target port of this version.
    pub ports: Vec<PublishedPort>,
}

impl VersionPorts {
    /// True if a backend of the service belongs to this version.
    pub fn includes(&self, backend: &Backend) -> bool {
        backend.outdated_version == self.is_outdated.then_some(self.version)
    }
}

impl ServiceItem {
    /// Returns each port with the target port in use, and with the version that it leads to; `None`: all tasks.
    pub fn mesh_ports(&self) -> impl Iterator<Item = (Option<PortVersion>, &PublishedPort)> {
        let limited = self
            .versions
            .iter()
            .flat_map(|group| group.ports.iter().map(move |port| (Some(group.version), port)));
        let key = |port: &PublishedPort| (port.protocol, port.published_port);
        let limited_keys: BTreeSet<_> = limited.clone().map(|(_, port)| key(port)).collect();
        let common = self.ports.iter().filter(move |port| !limited_keys.contains(&key(port)));
        common.map(|port| (None, port)).chain(limited)
    }
}
