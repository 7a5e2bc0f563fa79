//! Pure: the rules of one endpoint, from the labels of its service and its network.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use crate::labels::policy::{
    CONTAINER, Entry, Isolation, Mode, Peer, Ports, SERVICE, STACK, is_public,
};
use crate::labels::{
    ALLOW, EGRESS, ISOLATE, NetworkLabels, NetworkOptions, ServiceLabels, ServiceOptions, TRUSTED,
};
use crate::protocol::Protocol;
use crate::service::stack_of;

/// Metadata service of AWS; those of other clouds have link-local addresses.
const AWS_METADATA: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);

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

/// Other end of a call.
#[derive(Clone, Copy, Debug)]
pub enum Party<'p> {
    /// Full names of a caller and of its stack.
    Caller(&'p str, Option<&'p str>),
    /// Outside address, with the name by which the task has looked it up.
    Destination { address: IpAddr, name: Option<&'p str>, is_of_node: bool },
}

impl Party<'_> {
    /// True if the peer of a rule means this party.
    pub fn is(self, peer: &Peer) -> bool {
        match (self, peer) {
            (_, Peer::Anybody) => true,
            (Self::Caller(name, stack), Peer::Name(it)) => it == name || stack == Some(it),
            (Self::Destination { address, .. }, Peer::Prefix(prefix)) => prefix.contains(address),
            (Self::Destination { address, is_of_node, .. }, Peer::Internet) => {
                is_public(address) && !is_of_node
            }
            (_, Peer::Domain(domain)) => self.domains().contains(domain),
            _ => false,
        }
    }

    /// Returns the names and wildcards that allow a destination. Whoever owns a zone chooses its addresses: so no
    /// name leads to a node or to a cloud's metadata, and no wildcard into a private network.
    pub fn domains(self) -> Vec<String> {
        let Self::Destination { address, name: Some(name), is_of_node: false } = self else {
            return Vec::new();
        };
        let is_local = match address {
            IpAddr::V4(it) => it.is_link_local(),
            IpAddr::V6(it) => it.is_unicast_link_local() || it == AWS_METADATA,
        };
        let usable = if is_public(address) { usize::MAX } else { usize::from(!is_local) };
        domains_of(name).take(usable).collect()
    }
}

/// Returns a DNS name, and then the wildcards that match it.
fn domains_of(name: &str) -> impl Iterator<Item = String> {
    let zones =
        name.match_indices('.').map(|(at, _)| &name[at + 1..]).filter(|it| it.contains('.'));
    [name.to_owned()].into_iter().chain(zones.map(|zone| format!("*.{zone}")))
}

/// True if these egress entries let a task look up an outside name.
pub fn allows_lookup(entries: &[Entry], name: &str) -> bool {
    let peers = || entries.iter().map(|entry| &entry.peer);
    !peers().any(|it| matches!(it, Peer::Domain(_)))
        || peers().any(|it| matches!(it, Peer::Internet | Peer::Anybody))
        || domains_of(name).map(Peer::Domain).any(|domain| peers().any(|it| *it == domain))
}

impl Policy {
    /// Returns the first rule that allows a call.
    pub fn rule_for(&self, party: Party<'_>, protocol: Protocol, port: u16) -> Option<&Rule> {
        self.rules.iter().find(|(_, it)| it.ports.contains(protocol, port) && party.is(&it.peer))
    }
}

/// Returns the policy of a task's gateway.
pub fn egress(service: &ServiceOptions, name_servers: &[String]) -> Option<Policy> {
    let mut entries = service.egress.clone()?;
    for server in name_servers.iter().filter_map(|it| it.parse::<IpAddr>().ok()) {
        let ports = ["53/udp", "53/tcp"].into_iter().filter_map(Ports::parse);
        entries
            .extend(ports.map(|it| Entry::new("own name server", Peer::Prefix(server.into()), it)));
    }
    let rules = entries.into_iter().map(|entry| (EGRESS.name, entry)).collect();
    Some(Policy {
        label: EGRESS.name,
        is_audit: service.mode_of_egress() == Some(Mode::Audit),
        rules,
    })
}

/// Returns the mode of the policy for the callers of a service on a network, if there is one.
pub(super) fn mode_of_callers(own: &ServiceOptions, shared: &NetworkOptions) -> Option<Mode> {
    (own.allow.is_some() || shared.isolate.is_some())
        .then(|| own.mode.or(shared.mode).unwrap_or(Mode::Enforce))
}

/// Returns the policy of the service or container `name` on a network. `is_there` tells whether a service is on it,
/// and `stack_callers` are those of [`Tables::stack_callers`](crate::Tables::stack_callers).
pub fn ingress(
    name: &str,
    service: &ServiceLabels,
    network: &NetworkLabels,
    stack_callers: &BTreeSet<String>,
    is_there: &dyn Fn(&str) -> bool,
) -> Option<Policy> {
    let (own, shared) = (service.options(), network.options());
    let label = own.allow.as_ref().map(|_| ALLOW.name).or(shared.isolate.map(|_| ISOLATE.name))?;
    let implied = |text: &str, name| (label, Entry::new(text, Peer::Name(name), Ports::default()));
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
            rules.extend((entry.peer == Peer::Anybody).then(|| (label, entry.clone())));
            let names = full_names(entry, stack, stack_callers, is_there).into_iter();
            rules.extend(
                names.map(|name| (label, Entry { peer: Peer::Name(name), ..entry.clone() })),
            );
        }
    }
    let is_audit = mode_of_callers(own, shared) == Some(Mode::Audit);
    Some(Policy { label, is_audit, rules })
}

/// Returns the meanings of a caller, up to the first service that is there: in the own stack, as a service, as a
/// container. So the rule of a new service is there before its first task, and stays while its last task stops.
/// A service of the own stack hides its namesakes on all networks.
pub fn full_names(
    entry: &Entry,
    stack: Option<&str>,
    stack_callers: &BTreeSet<String>,
    is_there: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    let Peer::Name(name) = &entry.peer else { return Vec::new() };
    if name.contains('/') {
        return vec![name.trim_start_matches(SERVICE).to_owned()];
    }
    let mut names = Vec::from_iter(stack.map(|stack| format!("{stack}_{name}")));
    if names.iter().any(|it| stack_callers.contains(it)) {
        return names;
    }
    names.extend([name.clone(), format!("{CONTAINER}{name}")]);
    names.truncate(names.iter().position(|name| is_there(name)).map_or(usize::MAX, |at| at + 1));
    names
}
