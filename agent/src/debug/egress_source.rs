//! Source addresses of this node's containers, for `swarmnet status` and traces.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use ipnetwork::IpNetwork;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::EGRESS_SOURCE;
use swarmnet_model::labels::egress_source::{is_single, option_for, source_text};
use swarmnet_model::view::assigned;
use swarmnet_model::{FindingCode, TaskId};

use super::evidence::Evidence;
use crate::dataplane::egress::choice::Candidates;
use crate::netlink::family::Family;
use crate::netlink::snapshot::Snapshot;

/// Source that a container of this node has for one IP version.
pub(super) struct ContainerSource {
    prefix: IpNetwork,
    /// Label or network option that names the source.
    pub(super) setting: &'static str,
    /// `None` if the host has no such address.
    pub(super) address: Option<IpAddr>,
}

impl ContainerSource {
    /// Returns the IPv4 source of the container with this gateway address, if it has one.
    pub(super) fn of_gateway(
        evidence: &Evidence,
        host: &Snapshot,
        gateway: Ipv4Addr,
    ) -> Option<Self> {
        let mut endpoints = evidence.journal.joined().map(|(_, endpoint)| endpoint);
        let endpoint = endpoints.find(|own| own.is_gateway() && own.address.ip() == gateway)?;
        let prefix = evidence.journal.egress_sources.get(&endpoint.task)?.ipv4?;
        Some(Self::new(evidence, &Candidates::of(host, &evidence.view), &endpoint.task, prefix))
    }

    fn new(evidence: &Evidence, candidates: &Candidates, task: &TaskId, prefix: IpNetwork) -> Self {
        let label = assigned(&evidence.view, task)
            .and_then(|own| own.task.service_labels.options().egress_source);
        let is_of_label = label.is_some_and(|source| source.prefixes().any(|own| own == prefix));
        let setting = if is_of_label { EGRESS_SOURCE.name } else { option_for(prefix.ip()) };
        Self { prefix, setting, address: candidates.choose(prefix) }
    }

    /// Says that the node lacks the address of a task, a service or a container.
    pub(super) fn lack(&self, owner: &str) -> String {
        let missing = match self.prefix {
            // A stored label may be invalid.
            prefix if prefix.ip().is_unspecified() => {
                "no address, because the value is invalid".to_owned()
            }
            prefix if is_single(prefix) => format!("no address {}", prefix.ip()),
            prefix => format!("no address in {prefix}"),
        };
        format!(
            "the source address of {owner} is missing ({}): this node has {missing}",
            self.setting
        )
    }

    pub(super) fn remedy(&self) -> String {
        format!(
            "add the address to an interface that is up, or change {}. To move a service to a node that has it: docker service update --force",
            self.setting
        )
    }
}

/// Returns a finding for each service and standalone container that cannot send from its source address.
pub(super) fn findings(evidence: &Evidence, snapshot: &Snapshot, host: &str) -> BTreeSet<Finding> {
    let candidates = Candidates::of(snapshot, &evidence.view);
    let mut findings = BTreeSet::new();
    for (task, wanted) in &evidence.journal.egress_sources {
        let Some((_, gateway)) = evidence.journal.gateway_of(task) else { continue };
        let service = assigned(&evidence.view, task).map(|own| own.task.service_name.clone());
        let owner = match &service {
            Some(name) => format!("service {name}"),
            None => format!("container {}", evidence.task_name(task)),
        };
        for prefix in wanted.prefixes() {
            let source = ContainerSource::new(evidence, &candidates, task, prefix);
            let (what, remedy) = if source.address.is_none() {
                (source.lack(&owner), source.remedy())
            } else if prefix.is_ipv6() && !gateway.ipv6_egress {
                let what = format!(
                    "{owner} has the source address {}, but was started without ipv6-egress",
                    source_text(prefix)
                );
                let remedy = "set ipv6-egress = true in /etc/swarmnet/swarmnet.toml, restart swarmnet, and then the container";
                (what, remedy.to_owned())
            } else {
                continue;
            };
            let effect = format!("it cannot reach external hosts over {}", Family::of(prefix.ip()));
            let finding =
                Finding::fault(FindingCode::EgressSourceMissing, host, what, &effect, &remedy);
            findings.insert(Finding { service: service.clone(), ..finding });
        }
    }
    findings
}
