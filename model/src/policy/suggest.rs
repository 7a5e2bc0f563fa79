//! Pure: policy labels for the observed flows of a stack, as a part of its stack file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::labels::can_limit_egress;
use crate::cluster::tables::Tables;
use crate::diagnostics::flows::{FlowId, Flows, Verdict};
use crate::labels::policy::{Ports, SERVICE, is_public};
use crate::labels::{ALLOW, EGRESS, MODE};
use crate::name::short_list;
use crate::service::{ServiceSpec, stack_of};

/// Most ports that are listed for one peer: with more, the program probably chooses them at random.
const LISTED_PORTS_MAX: usize = 16;

/// Stack to write labels for.
#[derive(Debug)]
pub struct Stack<'a> {
    name: &'a str,
    tables: &'a Tables,
    /// Services by their full names.
    services: BTreeMap<&'a str, &'a ServiceSpec>,
    /// Addresses of the nodes, which `internet` does not include.
    nodes: BTreeSet<IpAddr>,
}

/// Observed ports by peer.
type Observed = BTreeMap<String, BTreeSet<String>>;

impl<'a> Stack<'a> {
    /// Finds a stack; a service outside all stacks counts as a stack of its name.
    pub fn find(tables: &'a Tables, name: &'a str) -> Option<Self> {
        let specs = tables.services.values().filter(|it| !it.pending_delete).map(|it| &it.spec);
        let own = specs.filter(|spec| stack_of(&spec.labels).unwrap_or(&spec.name) == name);
        let services: BTreeMap<_, _> = own.map(|spec| (spec.name.as_str(), spec)).collect();
        let nodes = tables
            .nodes
            .values()
            .flat_map(|node| [node.status.addr, node.data_path_addr()])
            .collect();
        (!services.is_empty()).then_some(Self { name, tables, services, nodes })
    }

    /// Returns YAML with labels that allow all flows that were not denied.
    pub fn suggest(&self, flows: &Flows) -> String {
        let mut lines = self.warnings(flows);
        let mut observed: BTreeMap<(&str, &str), Observed> = BTreeMap::new();
        for id in flows.flows.iter().map(|flow| &flow.id).filter(|id| id.verdict != Verdict::Denied)
        {
            let (label, peer) = match id.callee.parse() {
                Ok(address) => ((id.caller.as_str(), EGRESS.name), self.destination(address)),
                Err(_) if id.caller == id.callee || id.caller.starts_with('#') => continue,
                Err(_) => ((id.callee.as_str(), ALLOW.name), self.caller(&id.caller)),
            };
            observed.entry(label).or_default().entry(peer).or_default().insert(id.port_text());
        }
        lines.push("services:".to_owned());
        for (name, spec) in &self.services {
            lines.push(format!(
                "  {}:\n    deploy:\n      labels:",
                self.short(name).unwrap_or(name)
            ));
            for label in
                [ALLOW.name].into_iter().chain(can_limit_egress(spec).then_some(EGRESS.name))
            {
                let list = observed.get(&(name, label)).map_or_else(|| "none".to_owned(), list);
                lines.push(format!("        {label}: {list:?}"));
            }
            // A suggestion must not switch off a policy that is in force.
            if !spec.options().restricts()
                && !spec.task.networks.iter().any(|it| self.tables.is_isolated(&it.network_id))
            {
                lines.push(format!("        {MODE}: audit"));
            }
        }
        lines.join("\n") + "\n"
    }

    fn warnings(&self, flows: &Flows) -> Vec<String> {
        let is_own = |id: &&FlowId| {
            [&id.caller, &id.callee].iter().any(|it| self.services.contains_key(it.as_str()))
        };
        let own = || flows.flows.iter().map(|flow| &flow.id).filter(is_own);
        let text = |id: &FlowId| format!("{} to {}:{}", id.caller, id.callee, id.port_text());
        let lists = [
            (
                "Missing: the flows of",
                short_list(flows.silent.iter().map(|host| host.escape_debug())),
            ),
            (
                "Missing: connections that were not counted:",
                short_list(Some(flows.lost).filter(|lost| *lost > 0)),
            ),
            (
                "Left out, because denied:",
                short_list(own().filter(|id| id.verdict == Verdict::Denied).map(text)),
            ),
            (
                "Left out, because the name is not known:",
                short_list(own().filter(|id| id.caller.starts_with('#')).map(text)),
            ),
        ];
        lists
            .iter()
            .filter(|(_, list)| !list.is_empty())
            .map(|(what, list)| format!("# {what} {list}"))
            .collect()
    }

    fn short<'n>(&self, service: &'n str) -> Option<&'n str> {
        self.services.get(service)?;
        service.strip_prefix(self.name)?.strip_prefix('_')
    }

    fn caller(&self, name: &str) -> String {
        let is_hidden =
            name == "none" || self.services.contains_key(format!("{}_{name}", self.name).as_str());
        match self.short(name).filter(|short| *short != "none") {
            None if is_hidden => format!("{SERVICE}{name}"),
            short => short.unwrap_or(name).to_owned(),
        }
    }

    fn destination(&self, address: IpAddr) -> String {
        match address {
            _ if is_public(address) && !self.nodes.contains(&address) => "internet".to_owned(),
            IpAddr::V4(_) => address.to_string(),
            IpAddr::V6(_) => format!("[{address}]"),
        }
    }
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
    entries.collect::<Vec<_>>().join(",")
}
