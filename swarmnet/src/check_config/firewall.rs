//! Pure: checks whether the host's firewall accepts packets from other nodes.

use std::net::IpAddr;

use swarmnet_agent::firewall::read::evaluate::Verdict;
use swarmnet_agent::firewall::read::paths::Incoming;
use swarmnet_agent::firewall::read::ruleset::{Hook, NameField, Ruleset, Table};
use swarmnet_model::Protocol;
use swarmnet_model::node::firewall::AcceptRule;

/// Rules of the host, and the ways by which other nodes come.
#[derive(Clone, Debug, Default)]
pub(super) struct Firewall {
    pub(super) rules: Ruleset,
    /// Nodes of this node's swarm.
    pub(super) nodes: Vec<Peer>,
    /// Addresses of this host with their interfaces. Without nodes, each stands for its subnet.
    pub(super) addresses: Vec<(IpAddr, String)>,
}

#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) address: IpAddr,
    /// Address and interface at which it reaches this host.
    pub(super) own: IpAddr,
    pub(super) interface: String,
}

/// Verdict on other nodes' packets to a port; the best comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Judgement {
    pub(super) verdict: Verdict,
    /// Source of the packets, in words.
    pub(super) from: String,
    pub(super) remedy: String,
}

impl Firewall {
    /// Returns `None` if the packets pass because the host has no input rules.
    pub(super) fn judge(&self, protocol: Protocol, port: u16) -> Option<Judgement> {
        let judge = |interface: &str, client: Option<IpAddr>, own: IpAddr, from: String| {
            let call = Incoming { interface, client, protocol, to: (own, port).into() };
            let verdict = call.at_host(&self.rules);
            let remedy = remedy(self.rules.accept_rule(&call, &verdict), protocol, port);
            Judgement { verdict, from, remedy }
        };
        let of_nodes = self.nodes.iter().map(|node| {
            let from = format!("node {}", node.address);
            let mut found = judge(&node.interface, Some(node.address), node.own, from);
            if found.verdict == Verdict::Accept {
                found.from = "the other nodes".to_owned();
            }
            found
        });
        let has_ipv4 = self.addresses.iter().any(|(own, _)| own.is_ipv4());
        let usual = self.addresses.iter().filter(|(own, _)| own.is_ipv4() == has_ipv4);
        let of_subnets = usual.flat_map(|(own, interface)| {
            [Some(*own), None]
                .map(|client| judge(interface, client, *own, format!("the subnet of {interface}")))
        });
        let found = of_nodes.max().or_else(|| of_subnets.min());
        found.filter(|found| found.verdict != Verdict::Accept || self.has_input_rules())
    }

    /// True if firewalld may refuse the packets of containers to the outside: it runs, but has not read
    /// the zone for the devices `swg…` yet.
    pub(super) fn lacks_zone(&self) -> bool {
        self.firewalld().is_some_and(|table| {
            let rules = table.chains.values().flat_map(|chain| &chain.rules);
            !rules
                .flat_map(|rule| rule.names(NameField::InInterface))
                .any(|(name, _)| name == "swg*")
        })
    }

    fn firewalld(&self) -> Option<&Table> {
        self.rules.tables.iter().find(|table| table.name == "firewalld")
    }

    fn has_input_rules(&self) -> bool {
        let tables = self.rules.tables.iter().filter(|table| !table.is_managed());
        let mut chains = tables.flat_map(|table| table.chains.values());
        chains.any(|chain| chain.hook == Some(Hook::Input) && !chain.rules.is_empty())
    }
}

/// Returns the command that accepts packets from other nodes.
fn remedy(rule: Option<AcceptRule>, protocol: Protocol, port: u16) -> String {
    let of_nodes = format!(
        "allow proto {protocol} from 10.0.0.0/24 to any port {port}   # the range of your nodes"
    );
    match rule {
        Some(AcceptRule::Ufw) => format!("ufw {of_nodes}"),
        Some(AcceptRule::UfwDenied) => format!("ufw prepend {of_nodes}"),
        Some(rule) => rule.command(protocol, port, port),
        None => format!("insert a rule before the one that drops: {protocol} dport {port} accept"),
    }
}
