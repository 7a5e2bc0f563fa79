//! Pure: effects of a move on the operator's firewall rules. Tasks leave `docker_gwbridge` and its subnet, so
//! rules that name these stop matching, and a port that such a rule has closed would open.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use ipnetwork::IpNetwork;
use swarmnet_agent::firewall::evaluate::{End, Verdict};
use swarmnet_agent::firewall::foreign::FirewallMode;
use swarmnet_agent::firewall::paths::{Incoming, public_address};
use swarmnet_agent::firewall::ruleset::NameField::{self, InInterface, OutInterface};
use swarmnet_agent::firewall::ruleset::NumberField::{self, Destination, DestinationPort, Source};
use swarmnet_agent::firewall::ruleset::{Rule, Ruleset, fits, number_of};
use swarmnet_agent::netlink::nft_ports::dnat_address;
use swarmnet_agent::netlink::nft_table::Family;
use swarmnet_docker_client::objects::{ContainerSummary, ListedPort, Network};
use swarmnet_model::Protocol;
use swarmnet_model::migrate::Blocker;

pub(crate) const BRIDGE: &str = "docker_gwbridge";
/// Most clients from the rules' own addresses that are tried, most ports, and most named rules.
const CLIENTS_MAX: usize = 32;
const PORTS_MAX: usize = 256;
const NOTES_MAX: usize = 32;

/// Firewall of a node of Docker Swarm.
pub(crate) struct NodeFirewall {
    /// Rules of the operator.
    pub(crate) rules: Ruleset,
    pub(crate) mode: FirewallMode,
    /// Addresses of the host, with their interfaces.
    pub(crate) addresses: Vec<(IpAddr, String)>,
    /// Subnet of [`BRIDGE`].
    pub(crate) subnet: Option<IpNetwork>,
    /// Addresses that tasks will have.
    pub(crate) pool: IpNetwork,
    pub(crate) ports: Vec<DockerPort>,
}

/// Published port of Docker Swarm, with its destination after the engine's DNAT.
pub(crate) struct DockerPort {
    protocol: Protocol,
    published: u16,
    to: End<'static>,
    /// True if the engine's proxy serves IPv6 clients, behind the input rules.
    has_proxy: bool,
}

/// Returns the ports of the routing mesh, by the engine's rules, and those of the listed containers of tasks.
pub(crate) fn docker_ports(
    rules: &Ruleset,
    bridge: &Network,
    tasks: &[ContainerSummary],
) -> Vec<DockerPort> {
    let nat_tables = rules.tables.iter().filter(|table| table.name == "nat");
    let chains = nat_tables.filter_map(|table| table.chains.get("DOCKER-INGRESS"));
    let mesh_rules = chains.flat_map(|chain| &chain.rules);
    let mut ports: Vec<_> = mesh_rules.filter_map(|rule| mesh_port(rule, bridge)).collect();
    for task in tasks {
        // The engine lists each port again for IPv6.
        let listed = task.ports.iter().filter(|port| port.ip != "::");
        ports.extend(listed.filter_map(|port| task_port(task, port, bridge)));
    }
    // Long ranges have high numbers.
    ports.sort_by_key(|port| port.published);
    ports
}

fn mesh_port(rule: &Rule, bridge: &Network) -> Option<DockerPort> {
    let protocol = Protocol::from_name(rule.names(NameField::Protocol).next()?.0)?;
    let published = u16::try_from(*rule.ranges(DestinationPort).next()?.start()).ok()?;
    let address = address_on(bridge, "ingress-sbox");
    let to = End { interface: Some(BRIDGE), address, port: Some(published) };
    Some(DockerPort { protocol, published, to, has_proxy: false })
}

fn task_port(task: &ContainerSummary, port: &ListedPort, bridge: &Network) -> Option<DockerPort> {
    let on_docker0 = || task.network_settings.networks.get("bridge")?.ip_address.parse().ok();
    let (interface, address) = match address_on(bridge, &task.id) {
        Some(address) => (BRIDGE, Some(address)),
        None => ("docker0", on_docker0()),
    };
    let to = End { interface: Some(interface), address, port: Some(port.private_port) };
    let protocol = Protocol::from_name(&port.kind)?;
    Some(DockerPort { protocol, published: port.public_port?, to, has_proxy: true })
}

fn address_on(network: &Network, container: &str) -> Option<IpAddr> {
    let member = network.containers.as_ref()?.get(container)?;
    Some(member.ipv4_address.parse::<IpNetwork>().ok()?.ip())
}

impl NodeFirewall {
    /// Names the rules that will stop matching, with their replacements.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for table in self.rules.tables.iter().filter(|table| table.sees(Family::Ipv4)) {
            for (name, chain) in &table.chains {
                notes.extend(chain.rules.iter().filter_map(|rule| {
let place = table.describe(name);
let new = self.replacements(rule)?;
                    Some(format!("the firewall rule \"{}\" in {place} will not match tasks. Add it with {new}", rule.text))
                }));
            }
        }
        if let Some(more @ 1..) = notes.len().checked_sub(NOTES_MAX) {
            notes.splice(NOTES_MAX.., [format!("{more} more firewall rules will not match tasks")]);
        }
        notes.extend(
            self.rules.unread.iter().map(|why| format!("the firewall is not checked: {why}")),
        );
        if let Some(first) = self.ports.get(PORTS_MAX) {
            notes.push(format!(
                "the firewall's verdict on the ports from {} up is not checked",
                first.published
            ));
        }
        notes
    }

    fn replacements(&self, rule: &Rule) -> Option<String> {
        let has_bridge = |field| rule.names(field).any(|(name, _)| fits(name, BRIDGE));
        let has_subnet = |field| self.matches_only_old_subnet(rule, field);
        let pool = self.pool;
        let mesh = dnat_address(Family::Ipv4);
        let parts = [
            (
                has_bridge(InInterface),
                format!("the interface swg+ (nft: swg*) in place of {BRIDGE}"),
            ),
            (
                has_bridge(OutInterface),
                format!(
                    "the interface swn-host for clients, or swg+ for replies, in place of {BRIDGE}"
                ),
            ),
            (has_subnet(Source), format!("the source {pool}")),
            (
                has_subnet(Destination),
                format!("the destination {mesh} for clients, or {pool} for replies"),
            ),
        ];
        let parts: Vec<String> =
            parts.into_iter().filter(|part| part.0).map(|part| part.1).collect();
        (!parts.is_empty()).then(|| parts.join(", and "))
    }

    fn matches_only_old_subnet(&self, rule: &Rule, field: NumberField) -> bool {
        let Some([first, last]) =
            self.subnet.map(|subnet| [subnet.network(), subnet.broadcast()].map(number_of))
        else {
            return false;
        };
        let pool = number_of(self.pool.network());
        rule.ranges(field)
            .any(|range| *range.start() <= last && first <= *range.end() && !range.contains(&pool))
    }

    /// Returns a blocker for each port that the move would open or close for some clients.
    pub(crate) fn blockers(&self) -> Vec<Blocker> {
        let clients = self.clients();
        let of_port =
            |port| self.change_by_ipv4(port, &clients).or_else(|| self.opening_by_ipv6(port));
        self.ports.iter().take(PORTS_MAX).filter_map(of_port).collect()
    }

    /// Returns clients that the rules may tell apart: a public one, neighbours, and some that rules name.
    fn clients(&self) -> Vec<IpAddr> {
        let chains = self.rules.tables.iter().flat_map(|table| table.chains.values());
        let named = chains.flat_map(|chain| &chain.rules).flat_map(|rule| rule.ranges(Source));
        let named: BTreeSet<_> =
            named.map(|range| Ipv6Addr::from_bits(*range.start()).to_canonical()).collect();
        let is_client = |address: &IpAddr| {
            address.is_ipv4() && !self.subnet.is_some_and(|subnet| subnet.contains(*address))
        };
        let all = [public_address(Family::Ipv4)]
            .into_iter()
            .chain(self.addresses.iter().map(|address| address.0))
            .chain(named);
        all.filter(is_client).take(CLIENTS_MAX).collect()
    }

    /// Returns the calls of a client at each address of its IP version.
    fn calls(&self, port: &DockerPort, client: IpAddr) -> Vec<Incoming<'_>> {
        let own = self.addresses.iter().filter(|(own, _)| own.is_ipv4() == client.is_ipv4());
        let client = Some(client);
        let protocol = port.protocol;
        own.map(|(own, interface)| Incoming {
            interface,
            client,
            protocol,
            to: (*own, port.published).into(),
        })
        .collect()
    }

    fn after(&self, call: &Incoming<'_>, port: &DockerPort) -> Verdict {
        if self.mode == FirewallMode::Bypass {
            return Verdict::Accept;
        }
        call.at_service(&self.rules, port.to.port.unwrap_or(port.published))
    }

    fn change_by_ipv4(&self, port: &DockerPort, clients: &[IpAddr]) -> Option<Blocker> {
        let name = format!("{}/{}", port.published, port.protocol);
        let problem = clients
            .iter()
            .flat_map(|client| self.calls(port, *client))
            .find_map(|call| self.changed_verdict(&call, port, &name))?;
        let remedy = match self.mode {
            FirewallMode::Bypass => {
                "set firewall = \"auto\" in /etc/swarmnet/swarmnet.toml, and restart swarmnet"
                    .to_owned()
            }
            FirewallMode::Auto | FirewallMode::Always => format!(
                "add its rules for the outgoing interface swn-host, or for the destination {}",
                dnat_address(Family::Ipv4)
            ),
        };
        Some(Blocker::new(problem, remedy))
    }

    fn changed_verdict(
        &self,
        call: &Incoming<'_>,
        port: &DockerPort,
        name: &str,
    ) -> Option<String> {
        match (call.translated(&self.rules, port.to), self.after(call, port)) {
            (Verdict::Drop(chain), Verdict::Accept | Verdict::Unknown(_))
            | (Verdict::Unknown(chain), Verdict::Accept) => Some(format!(
                "the move would open port {name} to clients that the firewall blocks, in {chain}"
            )),
            (Verdict::Accept, Verdict::Drop(chain)) => Some(format!(
                "after the move, the firewall would drop clients of port {name}, in {chain}"
            )),
            _ => None,
        }
    }

    /// Returns a blocker if the internet would get by IPv6 what it does not get by IPv4.
    fn opening_by_ipv6(&self, port: &DockerPort) -> Option<Blocker> {
        let [ipv4, ipv6] = Family::BOTH.map(|family| self.calls(port, public_address(family)));
        ipv4.iter()
            .find(|call| matches!(call.translated(&self.rules, port.to), Verdict::Drop(_)))?;
        let is_public = |call: &&Incoming<'_>| matches!(call.to.ip(), IpAddr::V6(ipv6) if !ipv6.is_unique_local());
        ipv6.iter().filter(is_public).find(|call| {
            let was_open = port.has_proxy && call.at_host(&self.rules) == Verdict::Accept;
            !was_open && self.after(call, port) == Verdict::Accept
        })?;
        let DockerPort { protocol, published, .. } = port;
        Some(Blocker::new(
            format!(
                "the move would open port {published}/{protocol} to IPv6 clients: the firewall closes it only for IPv4"
            ),
            format!(
                "ip6tables -I FORWARD -p {protocol} -m conntrack --ctstate DNAT --ctorigdstport {published} -j DROP"
            ),
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use swarmnet_agent::firewall::from_iptables::tables;

    use super::*;

    /// A node with the mesh port 443, and the host-mode port 5432 for port 80.
    fn node(user_rules: &[&str]) -> NodeFirewall {
        let user: String =
            user_rules.iter().map(|rule| format!("-A DOCKER-USER {rule}\n")).collect();
        let listing = format!(
            "*nat\n-A DOCKER-INGRESS -p tcp -m tcp --dport 443 -j DNAT --to-destination 172.18.0.2:443\n\
             -A POSTROUTING -s 172.18.0.0/16 ! -o docker_gwbridge -j MASQUERADE\n\
             *filter\n:FORWARD DROP [0:0]\n:DOCKER-USER - [0:0]\n-A FORWARD -j DOCKER-USER\n\
             -A FORWARD -i docker_gwbridge ! -o docker_gwbridge -j ACCEPT\n{user}"
        );
        let rules =
            Ruleset { tables: tables("iptables", Family::Ipv4, &listing), ..Ruleset::default() };
        let bridge = json!({"Containers": {
            "ingress-sbox": {"IPv4Address": "172.18.0.2/16"}, "db": {"IPv4Address": "172.18.0.3/16"},
        }});
        let task = json!({"Id": "db", "State": "running", "Labels": {}, "Mounts": [],
            "Ports": [{"PublicPort": 5432, "PrivatePort": 80, "Type": "tcp"}]});
        NodeFirewall {
            ports: docker_ports(
                &rules,
                &serde_json::from_value(bridge).unwrap(),
                &[serde_json::from_value(task).unwrap()],
            ),
            rules: rules.of_operator(),
            mode: FirewallMode::Auto,
            addresses: vec![([10, 0, 0, 1].into(), "eth0".to_owned())],
            subnet: "172.18.0.0/16".parse().ok(),
            pool: "172.31.240.0/20".parse().unwrap(),
        }
    }

    fn problems(node: &NodeFirewall) -> String {
        node.blockers().iter().map(|blocker| format!("{}\n", blocker.problem)).collect()
    }

    #[test]
    fn rules_for_private_ranges_hold_unless_the_firewall_is_bypassed() {
        let node = node(&["-s 10.0.0.0/8 -j RETURN", "-d 172.16.0.0/12 -p tcp -j DROP"]);
        assert_eq!((node.notes(), problems(&node)), (vec![], String::new()));
        assert_eq!(NodeFirewall { mode: FirewallMode::Bypass, ..node }.blockers().len(), 2);
    }

    #[test]
    fn a_rule_for_the_bridge_is_a_blocker_until_it_has_its_replacement() {
        for (old, new) in
            [("-o docker_gwbridge", "-o swn-host"), ("-d 172.18.0.3/32", "-d 172.31.240.0/32")]
        {
            let [old, new] = [old, new]
                .map(|to| format!("-s 192.0.2.0/24 {to} -p tcp -m tcp --dport 80 -j DROP"));
            assert!(
                problems(&node(&[&old])).starts_with("the move would open port 5432/tcp"),
                "{old}"
            );
            assert!(node(&[&old]).notes()[0].contains(&old));
            assert_eq!(problems(&node(&[&old, &new])), "");
        }
    }

    #[test]
    fn a_port_that_would_close_is_a_blocker() {
        let node = node(&["-d 172.18.0.2/32 -j ACCEPT", "-d 172.16.0.0/12 -j DROP"]);
        assert!(problems(&node).contains("would drop clients of port 443/tcp"));
    }

    #[test]
    fn a_closed_port_does_not_open_by_ipv6() {
        let mut node = node(&["-p tcp -m conntrack --ctorigdstport 443 -j DROP"]);
        node.addresses.push(("2001:db8::1".parse().unwrap(), "eth0".to_owned()));
        let remedy = node.blockers()[0].remedy.replace("ip6tables -I", "-A");
        let listing = format!("*filter\n:FORWARD ACCEPT [0:0]\n{remedy}\n");
        node.rules.tables.extend(tables("ip6tables", Family::Ipv6, &listing));
        assert_eq!(problems(&node), "");
    }
}
