//! Pure: the rules of one endpoint, from the labels of its service and its network.

use crate::labels::policy::{CONTAINER, Entry, Isolation, Mode, Peer, Ports, SERVICE, STACK};
use crate::labels::{
    ALLOW, EGRESS, ISOLATE, NetworkLabels, ServiceLabels, ServiceOptions, TRUSTED,
};
use crate::service::stack_of;

/// Entry with a full name, and the label that it comes from.
pub type Rule = (&'static str, Entry);

/// Rules of an endpoint; all else is denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Label that denies.
    pub label: &'static str,
    pub is_audit: bool,
    pub rules: Vec<Rule>,
}

/// Returns the policy of a service's gateways.
pub fn egress(service: &ServiceOptions) -> Option<Policy> {
    let rules = service.egress.as_ref()?.iter().map(|it| (EGRESS.name, it.clone())).collect();
    Some(Policy { label: EGRESS.name, is_audit: service.mode == Some(Mode::Audit), rules })
}

/// Returns the policy of the service or container `name` on a network. `is_there` tells whether a service is on it.
pub fn ingress(
    name: &str,
    service: &ServiceLabels,
    network: &NetworkLabels,
    is_there: &dyn Fn(&str) -> bool,
) -> Option<Policy> {
    let (own, shared) = (service.options(), network.options());
    let label = own.allow.as_ref().map(|_| ALLOW.name).or(shared.isolate.map(|_| ISOLATE.name))?;
    let implied = |text: &str, name| {
        (label, Entry { text: text.into(), peer: Peer::Name(name), ports: Ports::default() })
    };
    // Containers of one name on two nodes have nothing in common.
    let mut rules = Vec::from_iter(
        (!name.starts_with(CONTAINER)).then(|| implied("own replicas", name.to_owned())),
    );
    if own.allow.is_none() && shared.isolate == Some(Isolation::Stacks) {
        rules
            .extend(stack_of(service).map(|stack| implied("own stack", format!("{STACK}{stack}"))));
    }
    let of_network = (TRUSTED.name, &shared.trusted, stack_of(network));
    for (label, entries, stack) in [(ALLOW.name, &own.allow, stack_of(service)), of_network] {
        for entry in entries.iter().flatten() {
            let names = full_names(entry, stack, is_there).into_iter();
            rules.extend(
                names.map(|name| (label, Entry { peer: Peer::Name(name), ..entry.clone() })),
            );
        }
    }
    let is_audit = own.mode.or(shared.mode) == Some(Mode::Audit);
    Some(Policy { label, is_audit, rules })
}

/// Returns the meanings of a caller, up to the first service that is there: in the own stack, as a service, as a
/// container. So the rule of a new service is there before its first task, and stays while its last task stops.
pub fn full_names(
    entry: &Entry,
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
