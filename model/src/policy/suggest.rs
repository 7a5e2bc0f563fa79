//! Pure: policy labels for the observed flows of a stack, as a part of its stack file.
//!
//! Deployed as printed, the labels change no verdict. A new policy begins in audit. One that is in force can be
//! neither narrowed nor audited without harm, so it stays, and its suggested successor is a comment.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::labels::{can_limit_egress, is_keyword};
use super::protection::{Protection, by_network};
use super::rules::Party;
use crate::cluster::tables::Tables;
use crate::diagnostics::flows::{FlowId, Flows, Verdict};
use crate::labels::policy::{CONTAINER, Mode, Peer, Ports, SERVICE, is_domain};
use crate::labels::{ALLOW, EGRESS, EGRESS_MODE, MODE};
use crate::name::{check_dns_name, short_list};
use crate::service::{ServiceSpec, stack_of};

/// Most ports that are listed for one peer: with more, the program probably chooses them at random.
const LISTED_PORTS_MAX: usize = 16;
/// Most DNS names that are listed for a service: with more, its users probably choose them.
const LISTED_NAMES_MAX: usize = 32;

/// Stack to write labels for.
#[derive(Debug)]
pub struct Stack<'a> {
    name: &'a str,
    tables: &'a Tables,
    /// Services by their full names.
    services: BTreeMap<&'a str, &'a ServiceSpec>,
    nodes: BTreeSet<IpAddr>,
}

/// Observed ports by peer.
type Observed = BTreeMap<String, BTreeSet<String>>;

/// Flows of a stack, by their outcome.
#[derive(Default)]
struct Calls<'f> {
    successful: Vec<&'f FlowId>,
    denied: Vec<&'f FlowId>,
    refused: Vec<&'f FlowId>,
    nameless: Vec<&'f FlowId>,
}

impl<'a> Stack<'a> {
    /// Finds a stack; a service outside all stacks counts as a stack of its name.
    pub fn find(tables: &'a Tables, name: &'a str) -> Option<Self> {
        let specs = tables.services.values().filter(|it| !it.pending_delete).map(|it| &it.spec);
        let own = specs.filter(|spec| stack_of(&spec.labels).unwrap_or(&spec.name) == name);
        let services: BTreeMap<_, _> = own.map(|spec| (spec.name.as_str(), spec)).collect();
        let nodes = tables.nodes.values().flat_map(|node| node.own_addresses()).collect();
        (!services.is_empty()).then_some(Self { name, tables, services, nodes })
    }

    /// Returns YAML with labels that allow the successful calls.
    pub fn suggest(&self, flows: &Flows) -> String {
        let calls = self.calls(flows);
        let mut by_service = BTreeMap::<&str, (Vec<_>, Vec<_>)>::new();
        for id in calls.successful.iter().copied() {
            match id.callee.parse::<IpAddr>() {
                Ok(address) => by_service.entry(&id.caller).or_default().1.push((address, id)),
                Err(_) => by_service.entry(&id.callee).or_default().0.push(id),
            }
        }
        let mut lines = Vec::from_iter(counted_times(flows).chain(warnings(flows, &calls)));
        lines.push("services:".to_owned());
        for (name, spec) in &self.services {
            let (callers, egress) = by_service.remove(name).unwrap_or_default();
            let labels =
                self.labels(spec, [self.callers(&callers), self.destinations(spec, egress)]);
            let empty = if labels.iter().all(|line| line.starts_with('#')) { " {}" } else { "" };
            lines.push(format!(
                "  {}:\n    deploy:\n      labels:{empty}",
                self.short(name).unwrap_or(name)
            ));
            lines.extend(labels.iter().map(|line| format!("        {line}")));
        }
        lines.join("\n") + "\n"
    }

    /// Sorts the flows of the stack. Of several verdicts on a call, the last one counts.
    fn calls<'f>(&self, flows: &'f Flows) -> Calls<'f> {
        let is_own = |id: &FlowId| {
            id.caller != id.callee
                && [&id.caller, &id.callee].iter().any(|it| self.services.contains_key(it.as_str()))
        };
        let own = || flows.flows.iter().filter(|flow| is_own(&flow.id));
        let call = |id: &'f FlowId| (&id.caller, id.destination(), id.port, &id.protocol);
        let mut denials = BTreeMap::new();
        for flow in own().filter(|flow| flow.id.verdict == Verdict::Denied) {
            let last = denials.entry(call(&flow.id)).or_insert(u32::MAX);
            *last = flow.seconds_ago.min(*last);
        }
        let mut calls = Calls::default();
        for flow in own() {
            match &flow.id {
                id if denials.get(&call(id)).is_some_and(|ago| *ago <= flow.seconds_ago) => {
                    calls.denied.push(id)
                }
                id if (1..=flow.refused).contains(&flow.connections) => calls.refused.push(id),
                id if id.caller.starts_with('#') => calls.nameless.push(id),
                id => calls.successful.push(id),
            }
        }
        let allowed = BTreeSet::from_iter(calls.successful.iter().map(|id| call(id)));
        calls.denied.retain(|id| !allowed.contains(&call(id)));
        calls.refused.retain(|id| !allowed.contains(&call(id)));
        calls
    }

    /// Returns the lines with the labels of a service.
    fn labels(&self, spec: &ServiceSpec, [callers, destinations]: [Observed; 2]) -> Vec<String> {
        let own = spec.options();
        let holds_callers = by_network(spec, self.tables).any(|(_, it)| it == Protection::Enforced);
        let holds_egress = own.mode_of_egress() == Some(Mode::Enforce);
        let mut lines = label(spec, ALLOW.name, &callers, holds_callers);
        if can_limit_egress(spec) {
            lines.extend(label(spec, EGRESS.name, &destinations, holds_egress));
        }
        let word = |is_enforced| if is_enforced { "enforce" } else { "audit" };
        if !holds_callers || own.mode.is_some() {
            lines.push(format!("{MODE}: {}", word(holds_callers)));
        }
        if can_limit_egress(spec) && (holds_egress != holds_callers || own.egress_mode.is_some()) {
            lines.push(format!("{EGRESS_MODE}: {}", word(holds_egress)));
        }
        lines
    }

    fn short<'n>(&self, service: &'n str) -> Option<&'n str> {
        self.services.get(service)?;
        service.strip_prefix(self.name)?.strip_prefix('_')
    }

    /// Names the callers. Only in the own stack does a short name mean nobody else.
    fn callers(&self, calls: &[&FlowId]) -> Observed {
        let mut observed = Observed::new();
        for id in calls {
            let is_in_stack = stack_of(&self.services[id.callee.as_str()].labels).is_some();
            let is_plain = |it: &&str| is_in_stack && check_dns_name(it).is_ok() && !is_keyword(it);
            let name = match self.short(&id.caller).filter(is_plain) {
                Some(short) => short.to_owned(),
                None if id.caller.starts_with(CONTAINER) => id.caller.clone(),
                None => format!("{SERVICE}{}", id.caller),
            };
            observed.entry(name).or_default().insert(id.port_text());
        }
        observed
    }

    /// Names the destinations: all by their DNS names or none, because a list with names stops other look-ups.
    fn destinations(&self, spec: &ServiceSpec, mut calls: Vec<(IpAddr, &FlowId)>) -> Observed {
        let servers = &spec.task.container.dns.nameservers;
        calls.retain(|(_, id)| id.port != 53 || !servers.contains(&id.callee));
        calls.sort_by_key(|(_, id)| id.is_lookup());
        let names = BTreeSet::from_iter(calls.iter().filter_map(|(_, id)| id.name.as_deref()));
        let uses_names = names.len() <= LISTED_NAMES_MAX && names.iter().all(|it| is_domain(it));
        let mut observed = Observed::new();
        for (address, id) in calls {
            let name = id.name.as_deref().filter(|_| uses_names);
            let party =
                Party::Destination { address, name, is_of_node: self.nodes.contains(&address) };
            let by_address = match address {
                _ if id.is_lookup() || !party.domains().is_empty() => None,
                _ if party.is(&Peer::Internet) => Some("internet".to_owned()),
                IpAddr::V4(_) => Some(address.to_string()),
                IpAddr::V6(_) => Some(format!("[{address}]")),
            };
            let name = name.filter(|it| !id.is_lookup() || !observed.contains_key(*it));
            for peer in name.map(str::to_owned).into_iter().chain(by_address) {
                observed.entry(peer).or_default().insert(id.port_text());
            }
        }
        observed
    }
}

fn label(spec: &ServiceSpec, label: &str, observed: &Observed, is_in_force: bool) -> Vec<String> {
    let line = |value: &String| format!("{label}: {value:?}");
    let (suggested, present) = (list(observed), spec.labels.get(label));
    if !is_in_force || present == Some(&suggested) {
        return vec![line(&suggested)];
    }
    let note = "# A policy is already enforced. The next line would replace it without an audit:";
    present
        .map(line)
        .into_iter()
        .chain([note.to_owned(), format!("# {}", line(&suggested))])
        .collect()
}

fn list(observed: &Observed) -> String {
    let entries = observed.iter().flat_map(|(peer, ports)| {
        let has_number =
            |port: &String| port == "icmp" || port.contains('/') && Ports::parse(port).is_some();
        match ports.len() <= LISTED_PORTS_MAX && ports.iter().all(has_number) {
            true => ports.iter().map(|port| format!("{peer}:{port}")).collect(),
            false => vec![peer.clone()],
        }
    });
    if observed.is_empty() { "none".to_owned() } else { Vec::from_iter(entries).join(",") }
}

/// Returns a comment for each time for which nodes have counted, the shortest first.
fn counted_times(flows: &Flows) -> impl Iterator<Item = String> {
    let mut by_time = BTreeMap::<_, Vec<_>>::new();
    for (host, seconds) in &flows.counted_seconds {
        let time = seconds.map(|it| match it {
            ..7_200 => (0, it / 60, "minutes"),
            7_200..172_800 => (1, it / 3_600, "hours"),
            _ => (2, it / 86_400, "days"),
        });
        by_time.entry(time).or_default().push(host.escape_debug().to_string());
    }
    by_time.into_iter().map(|(time, hosts)| match time {
        Some((_, count, unit)) => format!("# Counted for {count} {unit}: {}", hosts.join(", ")),
        None => format!("# Counted since their boot: {}", hosts.join(", ")),
    })
}

fn warnings(flows: &Flows, calls: &Calls<'_>) -> impl Iterator<Item = String> {
    let text = |id: &&FlowId| format!("{} to {}:{}", id.caller, id.destination(), id.port_text());
    let listed = |ids: &[&FlowId]| short_list(BTreeSet::from_iter(ids.iter().map(text)));
    let containers = calls.successful.iter().filter_map(|id| id.caller.strip_prefix(CONTAINER));
    let lists = [
        ("Missing: the flows of", short_list(flows.silent.iter().map(|it| it.escape_debug()))),
        (
            "Missing: connections that were not counted:",
            short_list(Some(flows.lost).filter(|it| *it > 0)),
        ),
        ("Omitted because denied:", listed(&calls.denied)),
        ("Omitted because the port was closed:", listed(&calls.refused)),
        ("Omitted because the name is not known:", listed(&calls.nameless)),
        (
            "Containers that need the same --name in each run:",
            short_list(BTreeSet::from_iter(containers)),
        ),
    ];
    lists
        .into_iter()
        .filter(|(_, it)| !it.is_empty())
        .map(|(what, list)| format!("# {what} {list}"))
}
