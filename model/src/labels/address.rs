//! Pure: labels with fixed addresses of a service, `swarmnet.address.NETWORK`.
//!
//! On an overlay, the fixed address is the service's VIP. Without a VIP (dnsrr, macvlan), the
//! service's only container has the address. With the value `keep`, each slot keeps the address of its first task.

use std::net::Ipv4Addr;

use super::value::{self, BadLabel, Labels};
use crate::network::endpoint::EndpointMode;
use crate::service::{ServiceMode, ServiceSpec, stack_of};
use crate::task::Task;

pub const ADDRESS_PREFIX: &str = "swarmnet.address.";
const KEEP: &str = "keep";

/// Returns the valid labels, each with its address.
pub fn all(labels: &Labels) -> impl Iterator<Item = (&str, Ipv4Addr)> {
    let given = value::with_prefix(labels, ADDRESS_PREFIX);
    given.filter_map(|(label, text)| Some((label.as_str(), text.trim().parse().ok()?)))
}

/// Returns the labels with the value `keep`.
pub fn keeping(labels: &Labels) -> impl Iterator<Item = &str> {
    let given = value::with_prefix(labels, ADDRESS_PREFIX);
    given.filter(|(_, text)| text.trim() == KEEP).map(|(label, _)| label.as_str())
}

/// Returns label and address for a network.
pub fn on<'l>(labels: &'l Labels, network: &str) -> Option<(&'l str, Ipv4Addr)> {
    names(labels, network)
        .find_map(|name| all(labels).find(|(label, _)| label[ADDRESS_PREFIX.len()..] == *name))
}

/// Returns the label by which the slots keep their addresses on a network.
pub fn kept_on<'l>(labels: &'l Labels, network: &str) -> Option<&'l str> {
    names(labels, network)
        .find_map(|name| keeping(labels).find(|label| label[ADDRESS_PREFIX.len()..] == *name))
}

/// Returns the names of a network in a label, which may leave out the name of the stack.
fn names<'n>(labels: &Labels, network: &'n str) -> impl Iterator<Item = &'n str> + use<'n> {
    let short = stack_of(labels).and_then(|stack| network.strip_prefix(stack)?.strip_prefix('_'));
    [network].into_iter().chain(short)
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

/// True if the task has a fixed or kept address of these labels on an overlay. No successor gets the
/// address before the task has ended.
pub fn is_held_by(labels: &Labels, task: &Task) -> bool {
    let has_fixed = task.endpoint_spec.mode == EndpointMode::Dnsrr
        && all(labels).any(|(_, fixed)| task.attachments.iter().any(|it| it.address.ip() == fixed));
    has_fixed || !task.attachments.is_empty() && keeping(labels).next().is_some()
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    for (label, _) in value::with_prefix(&spec.labels, ADDRESS_PREFIX) {
        let expected = "an IPv4 address such as 10.0.5.9, or keep";
        let is_valid = |text: &str| text == KEEP || text.parse::<Ipv4Addr>().is_ok();
        value::read(&spec.labels, label, expected, |text| is_valid(text).then_some(()))?;
    }
    if let Some(label) = keeping(&spec.labels).next()
        && !matches!(spec.mode, ServiceMode::Replicated { .. })
    {
        return Err(BadLabel::new(
            label,
            "only the slots of a replicated service can keep addresses",
        ));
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
