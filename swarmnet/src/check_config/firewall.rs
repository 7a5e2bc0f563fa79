//! Pure: checks whether the host's firewall accepts packets from other nodes.

use std::net::IpAddr;

use swarmnet_agent::firewall::read::evaluate::Verdict;
use swarmnet_agent::firewall::read::paths::Incoming;
use swarmnet_agent::firewall::read::ruleset::{Hook, NameField, Ruleset, Table};
use swarmnet_model::Protocol;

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

impl Firewall {
    /// Returns the verdict on other nodes' packets to a port, and their source in words; `None` if they
    /// pass because the host has no input rules.
    pub(super) fn verdict(&self, protocol: Protocol, port: u16) -> Option<(Verdict, String)> {
        let judge = |interface: &str, client, own| {
            Incoming { interface, client, protocol, to: (own, port).into() }.at_host(&self.rules)
        };
        let of_nodes = self.nodes.iter().map(|node| {
            with_subject(judge(&node.interface, Some(node.address), node.own), node.address)
        });
        let has_ipv4 = self.addresses.iter().any(|(own, _)| own.is_ipv4());
        let usual = self.addresses.iter().filter(|(own, _)| own.is_ipv4() == has_ipv4);
        let of_subnets = usual.map(|(own, interface)| {
            let verdict = judge(interface, Some(*own), *own).min(judge(interface, None, *own));
            (verdict, format!("the subnet of {interface}"))
        });
        let found = of_nodes.max().or_else(|| of_subnets.min());
        found.filter(|(verdict, _)| *verdict != Verdict::Accept || self.has_input_rules())
    }

    /// Returns the command or rule that accepts packets from other nodes.
    pub(super) fn remedy(&self, protocol: Protocol, port: u16) -> String {
        if self.firewalld().is_some() {
            format!(
                "firewall-cmd --permanent --add-port={port}/{protocol} && firewall-cmd --reload"
            )
        } else if self.rules.tables.iter().any(|table| table.chains.contains_key("ufw-user-input"))
        {
            format!(
                "ufw allow proto {protocol} from 10.0.0.0/24 to any port {port}   # the range of your nodes"
            )
        } else {
            format!("insert a rule before the one that drops: {protocol} dport {port} accept")
        }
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

/// Adds the words for those whom the verdict on a node concerns.
fn with_subject(verdict: Verdict, node: IpAddr) -> (Verdict, String) {
    match verdict {
        Verdict::Accept => (verdict, "the other nodes".to_owned()),
        Verdict::Unknown(_) | Verdict::Drop(_) => (verdict, format!("node {node}")),
    }
}
