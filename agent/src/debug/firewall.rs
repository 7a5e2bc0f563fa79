//! Verdicts of the host's firewall on this node's egress and published ports, for `swarmnet status` and traces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use swarmnet_ebpf::abi::{self, Be16, Be32, PortKey};
use swarmnet_ebpf::foreign::{self, Obstacle};
use swarmnet_ebpf::map::{Conf, Maps};
use swarmnet_model::FindingCode;
use swarmnet_model::Protocol;
use swarmnet_model::diagnostics::health::Finding;
use tokio::task::spawn_blocking;

use super::evidence::Evidence;
use super::{DebugError, egress_source};
use crate::dataplane::ingress::served_ports;
use crate::dataplane::ingress::uplinks::{outer_addresses, uplinks};
use crate::dataplane::kernel::loader::Attach;
use crate::firewall::read::evaluate::{End, Verdict};
use crate::firewall::read::foreign::FirewallMode;
use crate::firewall::read::paths::{self, Incoming, public_address};
use crate::firewall::read::ruleset::Ruleset;
use crate::firewall::read::{read, tc};
use crate::firewall::write::nft_input::AFTER_INPUT_CHAIN;
use crate::firewall::write::nft_ports::ServedPort;
use crate::firewall::write::nft_rules::TABLE;
use crate::netlink::diag_message::TCP;
use crate::netlink::family::Family;
use crate::netlink::link::is_engine_bridge;
use crate::netlink::snapshot::Snapshot;
use crate::netlink::{Netlink, NetlinkError, sysctl};

/// Most ports whose way through the rules is followed, and most that a finding names.
const PORTS_MAX: usize = 256;
const NAMED_MAX: usize = 8;
const HTTPS: u16 = 443;
const NO_CLIENTS: &str = "clients cannot reach the published ports on this node";
pub(super) const EGRESS_REMEDY: &str = "unless that is intended, accept packets from the interfaces swg*, and their replies, in that chain";
const PORT_REMEDY: &str =
    "unless that is intended, accept them in that chain; with nft: ct status dnat accept";
pub(super) const PROCESS_REMEDY: &str = "unless that is intended, accept it in that chain";

/// Rules and interfaces of this host.
pub struct HostFirewall {
    pub rules: Ruleset,
    /// Addresses at which other machines reach the host, each with its interface.
    pub addresses: Vec<(IpAddr, String)>,
    netlink: Netlink,
    pub snapshot: Snapshot,
}

impl HostFirewall {
    /// Reads rules and interfaces.
    ///
    /// # Errors
    /// The interfaces could not be listed.
    pub async fn observe() -> Result<Self, NetlinkError> {
        let netlink = Netlink::open()?;
        let snapshot = Snapshot::read(&netlink).await?;
        let links: Vec<_> = uplinks(&snapshot).map(|(link, _)| link.clone()).collect();
        let mut rules = read().await;
        match spawn_blocking(move || tc::filters(&links)).await {
            Ok(filters) => rules.tc_filters = filters,
            Err(error) => rules.unread = Some(format!("listing tc filters: {error}")),
        }
        Ok(Self { rules, addresses: outer_addresses(&snapshot), netlink, snapshot })
    }

    /// Returns the interface of the route to an address; `None` without a route.
    pub async fn interface_to(&self, address: IpAddr) -> Option<&str> {
        self.name_of(self.netlink.way_to(address).await.ok()??.ifindex)
    }

    /// Like [`Self::interface_to`] for the packets of a container with this gateway address.
    pub(super) async fn interface_from(&self, gateway: Ipv4Addr, to: Ipv4Addr) -> Option<&str> {
        let host_side = self.netlink.way_to(gateway).await.ok()??.ifindex;
        self.name_of(self.netlink.way_forwarded(host_side, gateway, to).await.ok()??.ifindex)
    }

    fn name_of(&self, ifindex: u32) -> Option<&str> {
        let link = self.snapshot.links.values().find(|link| link.index == ifindex)?;
        Some(&link.name)
    }

    /// True if a task that calls this address reaches the host itself.
    pub(super) fn receives(&self, address: Ipv4Addr) -> bool {
        address == abi::NEXT_HOP || self.snapshot.holder_of(address).is_some()
    }

    /// Returns the verdict on a task's TCP connection that leaves by its gateway.
    pub(super) async fn judge_task(
        &self,
        maps: &Maps,
        task: Ipv4Addr,
        to: SocketAddrV4,
    ) -> Verdict {
        let node = maps.get::<Conf>(&0).ok().flatten().unwrap_or_default().node_addr.addr();
        let address = IpAddr::V4(if *to.ip() == abi::NEXT_HOP { node } else { *to.ip() });
        if self.snapshot.holder_of(address).is_some() {
            let client = Some(task.into());
            let to = (address, to.port()).into();
            return Incoming { interface: "swg0", client, protocol: Protocol::Tcp, to }
                .at_host(&self.rules);
        }
        let interface = match self.interface_from(task, *to.ip()).await {
            Some(name) => Some(name),
            None => self.interface_to(address).await,
        };
        paths::egress(
            &self.rules,
            task,
            End { interface, address: Some(address), port: Some(to.port()) },
        )
    }

    /// Returns the verdict on a client's TCP connection, and the remedy for a drop; `None` if it does not pass netfilter.
    pub(super) async fn judge_client(
        &self,
        maps: &Maps,
        client: Ipv4Addr,
        to: SocketAddrV4,
    ) -> Option<(Verdict, String)> {
        let conf = maps.get::<Conf>(&0).ok()??;
        let key =
            PortKey { addr: Be32::new(*to.ip()), port: Be16::new(to.port()), proto: TCP, pad: 0 };
        let port = served_ports::translated(to.port(), &served_ports::find(maps, key)?);
        let route = self.interface_to(client.into()).await;
        let interface = route.or(self.snapshot.holder_of(*to.ip()).map(|link| link.name.as_str()));
        let interface = interface.unwrap_or_default();
        let client = Some(client.into());
        let call = Incoming { interface, client, protocol: Protocol::Tcp, to: to.into() };
        let seen = self.as_seen_by_input_rules(call);
        let input = (conf.netfilter & abi::INPUT_IPV4 != 0 && !is_engine_bridge(interface))
            .then(|| seen.at_input(&self.rules));
        if let Some(dropped @ Verdict::Drop(_)) = &input
            && let Some(rule) = self.rules.accept_rule(&seen, dropped)
        {
            let command = rule.command(Protocol::Tcp, to.port(), to.port());
            return Some((dropped.clone(), format!("unless that is intended: {command}")));
        }
        if conf.netfilter & abi::NETFILTER_IPV4 == 0 {
            return Some((input?, PORT_REMEDY.to_owned()));
        }
        let verdict = call.at_service(&self.rules, port).max(input.unwrap_or(Verdict::Accept));
        let verdict = match verdict {
            Verdict::Accept if route.is_none() => Verdict::Drop(
                "the routing table, which has no route back to the client,".to_owned(),
            ),
            Verdict::Accept => self.tc_verdict(interface),
            verdict @ (Verdict::Unknown(_) | Verdict::Drop(_)) => verdict,
        };
        Some((verdict, PORT_REMEDY.to_owned()))
    }

    /// Replaces a floating address that the host does not have, as swarmnet's nft table does.
    pub fn as_seen_by_input_rules<'a>(&self, mut call: Incoming<'a>) -> Incoming<'a> {
        let own =
            self.addresses.iter().filter(|(address, _)| address.is_ipv4() == call.to.is_ipv4());
        let stand_in = own.clone().find(|(_, name)| name == call.interface).or(own.clone().next());
        if let Some((address, _)) =
            stand_in.filter(|_| own.clone().all(|(address, _)| *address != call.to.ip()))
        {
            call.to.set_ip(*address);
        }
        call
    }

    /// Returns the verdict of an uplink's tc filters on an IPv4 packet. Only the kernel evaluates them.
    fn tc_verdict(&self, interface: &str) -> Verdict {
        let ifindex = self.snapshot.links.get(interface).map(|link| link.index);
        let filters = self.rules.tc_filters.iter().filter(|filter| {
            Some(filter.ifindex) == ifindex && filter.families.contains(&Family::Ipv4)
        });
        listed(filters.map(|filter| filter.name.clone())).map_or(Verdict::Accept, Verdict::Unknown)
    }

    /// Returns the findings of this node.
    ///
    /// # Errors
    /// A map could not be read.
    pub fn findings(
        &self,
        evidence: &Evidence,
        mode: FirewallMode,
        attach: Attach,
        host: &str,
    ) -> Result<Vec<Finding>, DebugError> {
        let ports = served_ports::read(&evidence.maps, &evidence.view)?;
        let ports: Vec<_> =
            ports.into_iter().filter(|port| !port.is_of_host).take(PORTS_MAX).collect();
        let task = evidence
            .journal
            .joined()
            .map(|(_, endpoint)| endpoint)
            .find(|endpoint| endpoint.is_gateway());
        let mut findings = Vec::from_iter(
            task.and_then(|endpoint| self.egress_finding(endpoint.address.ip(), host)),
        );
        findings.extend(egress_source::findings(evidence, &self.snapshot, host));
        findings.extend(self.rules.unread.iter().map(|why| unread_finding(host, why)));
        // A qdisc can also send clients through netfilter, so the rules alone do not tell their path.
        let netfilter = evidence.maps.get::<Conf>(&0)?.map_or(0, |conf| conf.netfilter);
        let filters =
            |family: Family| netfilter & family.pick(abi::NETFILTER_IPV4, abi::NETFILTER_IPV6) != 0;
        if ports.is_empty() {
            return Ok(findings);
        }
        let is_bypassed = mode == FirewallMode::Bypass && netfilter == 0;
        if is_bypassed {
            findings.extend(self.bypass_finding(host));
        }
        let has_datagram_ports = ports.iter().any(|port| port.protocol != Protocol::Tcp);
        let loses_replies = is_bypassed && has_datagram_ports;
        findings.extend(self.qdisc_findings(attach, loses_replies, host));
        for family in self.families().filter(|family| filters(*family)) {
            findings.extend(missing_forwarding(family, host));
            findings.extend(self.closed_ports(&ports, family, host));
        }
        let checks_input =
            |family: Family| netfilter & family.pick(abi::INPUT_IPV4, abi::INPUT_IPV6) != 0;
        for family in self.families().filter(|family| filters(*family) || checks_input(*family)) {
            findings.extend(missing_rules(&self.rules, family, checks_input(family), host));
        }
        let verdict = |call: Incoming<'_>, port: &ServedPort| {
            let family = Family::of(call.to.ip());
            let input = checks_input(family)
                .then(|| self.as_seen_by_input_rules(call).at_input(&self.rules));
            let forward = filters(family).then(|| call.at_service(&self.rules, port.translated));
            input.max(forward).unwrap_or(Verdict::Accept)
        };
        findings.extend(self.open_by_ipv6(&ports, verdict, host));
        Ok(findings)
    }

    /// Returns the IP versions by which other machines reach the host.
    pub fn families(&self) -> impl Iterator<Item = Family> {
        Family::BOTH
            .into_iter()
            .filter(|family| self.addresses.iter().any(|address| Family::of(address.0) == *family))
    }

    fn egress_finding(&self, task: Ipv4Addr, host: &str) -> Option<Finding> {
        let dropping = |address, port| self.egress_drop(task, address, port);
        let chain = dropping(Some(public_address(Family::Ipv4)), Some(HTTPS))?;
        let what = format!("{chain} drops the egress of tasks");
        Some(match dropping(None, None) {
            Some(_) => Finding::fault(
                FindingCode::FirewallDropsEgress,
                host,
                what,
                "they cannot reach external hosts",
                EGRESS_REMEDY,
            ),
            None => Finding::warning(
                FindingCode::FirewallDropsEgress,
                host,
                what,
                "they cannot reach the internet over HTTPS",
                EGRESS_REMEDY,
            ),
        })
    }

    /// Returns the chain that drops a task's packets on every interface.
    fn egress_drop(
        &self,
        task: Ipv4Addr,
        address: Option<IpAddr>,
        port: Option<u16>,
    ) -> Option<String> {
        let by =
            |name| paths::egress(&self.rules, task, End { interface: Some(name), address, port });
        let best = self.addresses.iter().map(|(_, name)| by(name)).min();
        if let Some(Verdict::Drop(chain)) = best { Some(chain) } else { None }
    }

    fn bypass_finding(&self, host: &str) -> Option<Finding> {
        let places = listed(self.families().flat_map(|family| self.rules.foreign(family)))?;
        Some(Finding::warning(
            FindingCode::FirewallBypassed,
            host,
            format!("firewall rules have no effect on published ports: {places}"),
            "with firewall = \"bypass\", clients reach these ports regardless of the rules",
            "set firewall = \"auto\" in /etc/swarmnet/swarmnet.toml, then: systemctl restart swarmnet",
        ))
    }

    /// Names the qdiscs that cannot hold swarmnet's programs, unless netfilter does all their work.
    /// `loses_replies` is true if it does not replace the egress program, and a port needs that.
    fn qdisc_findings(&self, attach: Attach, loses_replies: bool, host: &str) -> Vec<Finding> {
        let obstacles = match foreign::obstacles(attach.mode()) {
            Ok(obstacles) => obstacles,
            Err(error) => return vec![unread_finding(host, &format!("listing qdiscs: {error}"))],
        };
        let mut findings = Vec::new();
        for (link, _) in uplinks(&self.snapshot) {
            let Some(obstacle) = obstacles.get(&link.index) else { continue };
            let device = &link.name;
            let fix = format!(
                "give {device} a clsact qdisc without shared blocks, and add your filters to that"
            );
            let (effect, remedy) = match obstacle {
                Obstacle::SharedIngress => (
                    "swarmnet has no program there, so floating addresses do not work on it, and all \
                     clients pass through the firewall",
                    fix,
                ),
                Obstacle::IngressQdisc | Obstacle::SharedEgress if loses_replies => (
                    "a container that sends from a published UDP or SCTP port gets no reply",
                    format!("set firewall = \"auto\" in /etc/swarmnet/swarmnet.toml, or {fix}"),
                ),
                Obstacle::IngressQdisc | Obstacle::SharedEgress => continue,
            };
            let what = format!("{device} has {obstacle}");
            findings.push(Finding::warning(
                FindingCode::QdiscUnsuitable,
                host,
                what,
                effect,
                &remedy,
            ));
        }
        findings
    }

    /// Returns the best verdict of the forward rules on any client of a port, over the addresses of the host.
    fn best(&self, port: &ServedPort, family: Family) -> Option<Verdict> {
        let calls = self.calls(port, family, None);
        calls.iter().map(|call| call.at_service(&self.rules, port.translated)).min()
    }

    fn calls(
        &self,
        port: &ServedPort,
        family: Family,
        client: Option<IpAddr>,
    ) -> Vec<Incoming<'_>> {
        let mut calls = Vec::new();
        for (own, interface) in &self.addresses {
            let address = port.address.unwrap_or(*own);
            let call = Incoming {
                interface,
                client,
                protocol: port.protocol,
                to: (address, port.port).into(),
            };
            if Family::of(*own) == family && Family::of(address) == family {
                calls.push(call);
            }
        }
        calls
    }

    fn closed_ports(&self, ports: &[ServedPort], family: Family, host: &str) -> Vec<Finding> {
        let mut by_chain: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for port in ports {
            if let Some(Verdict::Drop(chain)) = self.best(port, family) {
                by_chain.entry(chain).or_default().push(name(port));
            }
        }
        // Single ports may be closed on purpose.
        let any = ServedPort { port: 1, translated: 1, ..ports[0] };
        let is_total = by_chain.values().flatten().count() == ports.len()
            && matches!(self.best(&any, family), Some(Verdict::Drop(_)));
        let new =
            if is_total && family == Family::Ipv4 { Finding::fault } else { Finding::warning };
        let effect = "other machines cannot reach these published ports on this node";
        let finding = |(chain, ports)| {
            let what = format!("{chain} drops all {family} clients of {}", listed(ports)?);
            Some(new(FindingCode::FirewallDropsClients, host, what, effect, PORT_REMEDY))
        };
        by_chain.into_iter().filter_map(finding).collect()
    }

    fn open_by_ipv6(
        &self,
        ports: &[ServedPort],
        verdict: impl Fn(Incoming<'_>, &ServedPort) -> Verdict,
        host: &str,
    ) -> Option<Finding> {
        let is_public =
            |address: &IpAddr| matches!(address, IpAddr::V6(ipv6) if !ipv6.is_unique_local());
        self.addresses.iter().find(|(address, _)| is_public(address))?;
        let open = ports.iter().filter(|port| {
            let [ipv4, ipv6] = Family::BOTH.map(|family| {
                let calls = self.calls(port, family, Some(public_address(family)));
                calls.into_iter().map(|call| verdict(call, port)).min()
            });
            let is_open = ipv6 == Some(Verdict::Accept);
            matches!(ipv4, Some(Verdict::Drop(_))) && is_open && !port.has_allow_list
        });
        let what = format!(
            "the firewall closes {} to the internet only for IPv4",
            listed(open.map(name))?
        );
        Some(Finding::warning(
            FindingCode::FirewallOpenIpv6,
            host,
            what,
            "IPv6 clients reach these published ports",
            "add the same rules with ip6tables",
        ))
    }
}

fn missing_forwarding(family: Family, host: &str) -> Option<Finding> {
    let forwards = family.pick(sysctl::is_forwarding(), sysctl::is_forwarding6());
    forwards.is_ok_and(|is_on| !is_on).then(|| {
        let what = format!("the node does not forward {family} packets");
        let remedy = "start the Docker Engine, or: swarmnet enable-forwarding";
        Finding::fault(FindingCode::ForwardingBroken, host, what, NO_CLIENTS, remedy)
    })
}

/// Reports that swarmnet's table is missing, or is still the one from before the host had input rules.
fn missing_rules(
    rules: &Ruleset,
    family: Family,
    checks_input: bool,
    host: &str,
) -> Option<Finding> {
    if rules.unread.is_some() {
        return None;
    }
    let own = rules.tables.iter().find(|table| table.name == TABLE && table.sees(family));
    let (state, effect) = match own {
        None => ("missing", NO_CLIENTS),
        Some(table) if checks_input && !table.chains.contains_key(AFTER_INPUT_CHAIN) => {
            ("out of date", "the published ports on this node do not follow its input rules")
        }
        Some(_) => return None,
    };
    let what = format!("swarmnet's nft table for {family} is {state}");
    let remedy = "check the log: journalctl -u swarmnet";
    Some(Finding::fault(FindingCode::ForwardingBroken, host, what, effect, remedy))
}

fn unread_finding(host: &str, why: &str) -> Finding {
    let what = format!("the rules of the firewall cannot be read: {why}");
    Finding::warning(
        FindingCode::CheckIncomplete,
        host,
        what,
        "it is unknown whether they drop packets of services",
        "nft list ruleset",
    )
}

fn name(port: &ServedPort) -> String {
    format!("{}/{}", port.port, port.protocol)
}

/// Returns the first names as a text; `None` without names.
fn listed(names: impl IntoIterator<Item = String>) -> Option<String> {
    let names = BTreeSet::from_iter(names);
    let more = if names.len() > NAMED_MAX { ", …" } else { "" };
    let first: Vec<String> = names.into_iter().take(NAMED_MAX).collect();
    (!first.is_empty()).then(|| first.join(", ") + more)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::firewall::read::ruleset::{Chain, Table};

    fn with_own_chain(name: &str) -> Ruleset {
        let table = Table {
            family: Some(Family::Ipv4),
            name: TABLE.to_owned(),
            title: String::new(),
            is_of_iptables: false,
            chains: [(name.to_owned(), Chain::default())].into(),
        };
        Ruleset { tables: vec![table], ..Ruleset::default() }
    }

    #[test]
    fn a_table_without_the_input_chain_is_a_fault_while_input_rules_decide() {
        let is_fault = |rules: &Ruleset, checks_input| {
            missing_rules(rules, Family::Ipv4, checks_input, "node01").is_some()
        };
        assert!(is_fault(&Ruleset::default(), false));
        assert!(is_fault(&with_own_chain("postrouting"), true));
        assert!(!is_fault(&with_own_chain("postrouting"), false));
        assert!(!is_fault(&with_own_chain(AFTER_INPUT_CHAIN), true));
    }
}
