//! Pure: the rules of one endpoint, from the labels of its service and its network.
//!
//! An older version may have stored a wrong value. It counts as the strictest one, and `swarmnet status` names it.

use super::entry::{CONTAINER, Entry, Peer, Ports, SERVICE, STACK};
use super::labels::{ALLOW, EGRESS, ISOLATE, MODE, TRUSTED, entries};
use crate::labels::Labels;
use crate::service::stack_of;

/// Entry with a full name, and the label that it comes from.
pub type Rule<'l> = (&'static str, Entry<'l>);

/// Rules of an endpoint; all else is denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy<'l> {
    /// Label that denies.
    pub label: &'static str,
    pub is_audit: bool,
    pub rules: Vec<Rule<'l>>,
}

/// Returns the policy of a service's gateways.
pub fn egress(service: &Labels) -> Option<Policy<'_>> {
    service.get(EGRESS)?;
    let rules =
        entries(service, EGRESS).unwrap_or_default().into_iter().map(|it| (EGRESS, it)).collect();
    Some(Policy {
        label: EGRESS,
        is_audit: service.get(MODE).is_some_and(|it| it == "audit"),
        rules,
    })
}

/// Returns the policy of the service or container `name` on a network. `is_there` tells whether a service is on it.
pub fn ingress<'l>(
    name: &str,
    service: &'l Labels,
    network: &'l Labels,
    is_there: &dyn Fn(&str) -> bool,
) -> Option<Policy<'l>> {
    let label =
        service.get(ALLOW).map(|_| ALLOW).or_else(|| network.get(ISOLATE).map(|_| ISOLATE))?;
    let implied =
        |text, name| (label, Entry { text, peer: Peer::Name(name), ports: Ports::default() });
    // Containers of one name on two nodes have nothing in common.
    let mut rules = Vec::from_iter(
        (!name.starts_with(CONTAINER)).then(|| implied("own replicas", name.to_owned())),
    );
    if label == ISOLATE && network[ISOLATE] == "stacks" {
        rules
            .extend(stack_of(service).map(|stack| implied("own stack", format!("{STACK}{stack}"))));
    }
    for (label, labels) in [(ALLOW, service), (TRUSTED, network)] {
        for entry in entries(labels, label).unwrap_or_default() {
            let names = full_names(&entry, stack_of(labels), is_there).into_iter();
            rules.extend(names.map(|name| (label, Entry { peer: Peer::Name(name), ..entry })));
        }
    }
    let is_audit = service.get(MODE).or_else(|| network.get(MODE)).is_some_and(|it| it == "audit");
    Some(Policy { label, is_audit, rules })
}

/// Returns the meanings of a caller, up to the first service that is there: in the own stack, as a service, as a
/// container. So the rule of a new service is there before its first task, and stays while its last task stops.
pub fn full_names(
    entry: &Entry<'_>,
    stack: Option<&str>,
    is_there: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    let Peer::Name(name) = &entry.peer else { return Vec::new() };
    if name.contains('/') {
        return vec![name.trim_start_matches(SERVICE).to_owned()];
    }
    let mut names = Vec::from_iter(stack.map(|stack| format!("{stack}_{name}")));
    names.extend([name.clone(), format!("{CONTAINER}{name}")]);
    names.truncate(names.iter().position(|name| is_there(name)).map_or(usize::MAX, |at| at + 1));
    names
}
