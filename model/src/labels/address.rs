//! Pure: labels with fixed addresses of a service, `swarmnet.address.NETWORK`.
//!
//! On an overlay, the fixed address is the service's VIP. Without a VIP (dnsrr, macvlan), the
//! service's only container has the address.

use std::net::Ipv4Addr;

use super::value::{self, BadLabel, Labels};
use crate::network::endpoint::EndpointMode;
use crate::service::{ServiceMode, ServiceSpec, stack_of};
use crate::task::Task;

pub const ADDRESS_PREFIX: &str = "swarmnet.address.";

/// Returns the valid labels, each with its address.
pub fn all(labels: &Labels) -> impl Iterator<Item = (&str, Ipv4Addr)> {
    let given = value::with_prefix(labels, ADDRESS_PREFIX);
    given.filter_map(|(label, text)| Some((label.as_str(), text.trim().parse().ok()?)))
}

/// Returns label and address for a network. The label may leave out the name of the stack.
pub fn on<'l>(labels: &'l Labels, network: &str) -> Option<(&'l str, Ipv4Addr)> {
    let named = |name: &str| all(labels).find(|(label, _)| label[ADDRESS_PREFIX.len()..] == *name);
    named(network).or_else(|| named(network.strip_prefix(stack_of(labels)?)?.strip_prefix('_')?))
}

/// Returns the label of an address that the container itself has.
pub fn of_container(spec: &ServiceSpec) -> Option<&str> {
    let found = match spec.endpoint.mode {
        EndpointMode::Dnsrr => all(&spec.labels).next(),
        EndpointMode::Vip => {
            spec.task.node_networks.iter().find_map(|network| on(&spec.labels, &network.spec.name))
        }
    };
    found.map(|(label, _)| label)
}

/// True if the task has one of these fixed addresses on an overlay. No successor gets the address
/// before the task has ended.
pub fn is_held_by(labels: &Labels, task: &Task) -> bool {
    task.endpoint_spec.mode == EndpointMode::Dnsrr
        && all(labels).any(|(_, fixed)| task.attachments.iter().any(|it| it.address.ip() == fixed))
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    for (label, _) in value::with_prefix(&spec.labels, ADDRESS_PREFIX) {
        let expected = "an IPv4 address such as 10.0.5.9";
        value::read(&spec.labels, label, expected, |text| text.parse::<Ipv4Addr>().ok())?;
    }
    match of_container(spec) {
        Some(label) if !matches!(spec.mode, ServiceMode::Replicated { replicas: 0 | 1 }) => {
            let reason =
                "without a virtual address on this network, the service can have only one replica";
            Err(BadLabel::new(label, reason))
        }
        Some(_) | None => Ok(()),
    }
}
