//! Pure: the source addresses of services and tasks, and the nodes that have them.
//!
//! A new task needs a node with its source address. A running task stays if that address disappears, and has no egress
//! meanwhile. A change of the label replaces it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;

use crate::cluster::tables::Tables;
use crate::labels::egress_source::{EgressSource, SourceNetwork, option_for};
use crate::labels::{BadLabel, EGRESS_SOURCE, ServiceLabels};
use crate::network::predefined::PredefinedNetwork;
use crate::node::Node;
use crate::service::ServiceSpec;
use crate::task::{Task, TaskSpec};

impl Node {
    /// Returns whether the node has an address in a prefix; `None` until the node has looked for one.
    pub fn has_source(&self, prefix: IpNetwork) -> Option<bool> {
        self.description.as_ref()?.egress_sources.get(&prefix).map(Option::is_some)
    }

    /// True if the node has reported an address for each IP version of a source.
    pub fn provides(&self, source: EgressSource) -> bool {
        source.prefixes().all(|prefix| self.has_source(prefix) == Some(true))
    }

    /// True if the node has looked for an address of a source, and found none.
    pub fn lacks(&self, source: EgressSource) -> bool {
        source.prefixes().any(|prefix| self.has_source(prefix) == Some(false))
    }

    /// Returns the addresses that the node has chosen for the sources of the swarm.
    pub fn source_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let reports = self.description.iter().flat_map(|own| own.egress_sources.values());
        reports.flatten().copied()
    }
}

impl TaskSpec {
    /// True if the tasks leave through the host's own network, or through a network such as macvlan.
    pub fn has_foreign_interfaces(&self) -> bool {
        self.predefined == Some(PredefinedNetwork::Host) || !self.node_networks.is_empty()
    }
}

impl Tables {
    /// Returns the addresses and prefixes that the labels of services and the options of networks name.
    pub fn egress_sources(&self) -> BTreeSet<IpNetwork> {
        let services = self.services.values();
        let of_services = services.filter_map(|service| service.spec.options().egress_source);
        let of_networks = self.networks.values().map(|network| network.spec.as_source().source());
        of_services.chain(of_networks).flat_map(EgressSource::prefixes).collect()
    }

    pub fn source_of_service(&self, spec: &ServiceSpec) -> EgressSource {
        self.source_of(&spec.labels, &spec.task)
    }

    /// Returns the source of a task, by the label with which it was created.
    pub fn source_of_task(&self, task: &Task) -> EgressSource {
        self.source_of(&task.service_labels, &task.spec)
    }

    fn source_of(&self, labels: &ServiceLabels, task: &TaskSpec) -> EgressSource {
        if task.has_foreign_interfaces() {
            return EgressSource::default();
        }
        EgressSource::of_container(labels.options().egress_source, self.source_networks(task))
    }

    fn source_networks<'t>(
        &'t self,
        task: &'t TaskSpec,
    ) -> impl Iterator<Item = SourceNetwork<'t>> {
        let networks =
            task.networks.iter().filter_map(|wanted| self.networks.get(&wanted.network_id));
        networks.map(|network| network.spec.as_source())
    }
}

/// Checks the label of a service against the rest of its spec.
///
/// # Errors
/// `BadLabel` for the first fault.
pub fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    if spec.options().egress_source.is_some() && spec.task.has_foreign_interfaces() {
        let reason = "not available on the host network, macvlan or another network of a node";
        return Err(BadLabel::new(EGRESS_SOURCE, reason));
    }
    Ok(())
}

/// Warns of options of a service's networks that have no effect, unless its label replaces them.
pub(super) fn idle_options(spec: &ServiceSpec, tables: &Tables) -> Vec<String> {
    let in_effect = tables.source_of_service(spec);
    let label = spec.options().egress_source.unwrap_or_default();
    let reason = if spec.task.has_foreign_interfaces() {
        "the service is also on a network of its node".to_owned()
    } else {
        format!(
            "a network with an earlier name has another address; choose one with {EGRESS_SOURCE}"
        )
    };
    let mut warnings = Vec::new();
    for network in tables.source_networks(&spec.task) {
        for address in network.source().prefixes().map(|prefix| prefix.ip()) {
            let is_replaced = label.prefixes().any(|prefix| prefix.is_ipv4() == address.is_ipv4());
            if !is_replaced && !in_effect.names(address) {
                let option = option_for(address);
                warnings
                    .push(format!("{option} of network {} has no effect: {reason}", network.name));
            }
        }
    }
    warnings
}
