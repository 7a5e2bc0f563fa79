//! Pure: the fixed addresses of a service.
//!
//! On an overlay, the fixed address is the service's VIP. Without a VIP (dnsrr, macvlan), the
//! service's only container has the address. With the value `keep`, each slot keeps the address of its first task.

use std::net::Ipv4Addr;

use crate::labels::value::FixedAddress::{Given, Keep};
use crate::labels::{ADDRESS, BadLabel, ServiceLabels};
use crate::network::endpoint::EndpointMode;
use crate::service::{ServiceSpec, stack_of};
use crate::task::Task;

/// Returns the addresses, each after its network's name in the label.
pub fn all(labels: &ServiceLabels) -> impl Iterator<Item = (&str, Ipv4Addr)> {
    let all = labels.options().addresses.iter();
    all.filter_map(|(name, it)| if let Given(it) = it { Some((name.as_str(), *it)) } else { None })
}

/// Returns the names of the networks on which slots keep their addresses.
pub fn keeping(labels: &ServiceLabels) -> impl Iterator<Item = &str> {
    labels.options().addresses.iter().filter(|(_, it)| **it == Keep).map(|(name, _)| name.as_str())
}

/// Returns the entry of [`all`] for a network.
pub fn on<'l>(labels: &'l ServiceLabels, network: &str) -> Option<(&'l str, Ipv4Addr)> {
    names(labels, network).find_map(|name| all(labels).find(|(it, _)| *it == name))
}

/// Returns the entry of [`keeping`] for a network.
pub fn kept_on<'l>(labels: &'l ServiceLabels, network: &str) -> Option<&'l str> {
    names(labels, network).find_map(|name| keeping(labels).find(|it| *it == name))
}

/// Returns the error for the label with this name of a network.
pub fn fault(network: &str, reason: impl Into<String>) -> BadLabel {
    BadLabel::new(format!("{ADDRESS}{network}"), reason)
}

/// Returns the names of a network in a label, which may leave out the name of the stack.
fn names<'n>(labels: &ServiceLabels, network: &'n str) -> impl Iterator<Item = &'n str> + use<'n> {
    let short = stack_of(labels).and_then(|stack| network.strip_prefix(stack)?.strip_prefix('_'));
    [network].into_iter().chain(short)
}

/// Returns the network of an address that the container itself has.
pub fn of_container(spec: &ServiceSpec) -> Option<&str> {
    let found = match spec.endpoint.mode {
        EndpointMode::Dnsrr => all(&spec.labels).next(),
        EndpointMode::Vip => {
            spec.task.node_networks.iter().find_map(|network| on(&spec.labels, &network.spec.name))
        }
    };
    found.map(|(name, _)| name)
}

/// True if the task has a fixed or kept address of these labels on an overlay. No successor gets the
/// address before the task has ended.
pub fn is_held_by(labels: &ServiceLabels, task: &Task) -> bool {
    let has_fixed = task.endpoint_spec.mode == EndpointMode::Dnsrr
        && all(labels).any(|(_, fixed)| task.attachments.iter().any(|it| it.address.ip() == fixed));
    has_fixed || !task.attachments.is_empty() && keeping(labels).next().is_some()
}
