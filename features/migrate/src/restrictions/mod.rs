//! Pure: the restrictions that end when a node returns to Docker Swarm, which knows neither swarmnet's labels nor its
//! options, and skips the host's input rules.
//!
//! A port that is younger than the migration counts, too: the next deploy of its stack file would open it.

mod observe;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use swarmnet_agent::dataplane::inputs::node_rules::NodeRules;
use swarmnet_agent::firewall::read::evaluate::{End, Verdict};
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_agent::firewall::read::paths::Incoming;
use swarmnet_agent::firewall::read::ruleset::Ruleset;
use swarmnet_model::labels::{PUBLISH_ADDRESS, PUBLISH_ALLOW, PUBLISH_DENY};
use swarmnet_model::migrate::Blocker;
use swarmnet_model::name::short_list;
use swarmnet_model::network::private_ports::is_private;
use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::policy::protection::{Protection, ServicePolicy};
use swarmnet_model::{NodePort, PortSpec, PublishMode};

use crate::firewall::BRIDGE;

/// Most ports that are named.
const BLOCKERS_MAX: usize = 32;

#[derive(Default)]
pub(crate) struct Restrictions {
    ports: Vec<ServicePort>,
    /// Ports of Docker's services at the migration, each with its service.
    earlier_ports: BTreeMap<NodePort, String>,
    policies: Vec<ServicePolicy>,
    node_rules: NodeRules,
    has_bans: bool,
    /// Rules of the operator.
    firewall: Ruleset,
    /// Addresses of the host, with their interfaces.
    addresses: Vec<(IpAddr, String)>,
}

struct ServicePort {
    service: String,
    port: PortSpec,
    rules: PublishRules,
    /// False for a port in host mode on other nodes.
    is_served_here: bool,
}

impl Restrictions {
    /// Returns a blocker for each port that would, or might, open for some clients, and one for the policies.
    pub(crate) fn blockers(&self) -> Vec<Blocker> {
        let restricted = self.ports.iter().filter_map(|port| self.restricted_port(port));
        let mut all = restricted.chain(self.removed_ports());
        let mut blockers = Vec::from_iter(all.by_ref().take(BLOCKERS_MAX));
        if let more @ 1.. = all.count() {
            let problem = format!("Docker Swarm would open {more} more ports");
            blockers.push(Blocker::new(problem, "close them in the same way"));
        }
        blockers.extend(self.lost_policies());
        blockers
    }

    fn restricted_port(&self, published: &ServicePort) -> Option<Blocker> {
        let ServicePort { service, port, rules, is_served_here } = published;
        let label = |name: &str| format!("the label {name}");
        let mut lost = Vec::new();
        lost.extend(restricts(&rules.allow).then(|| label(PUBLISH_ALLOW.name)));
        lost.extend((!rules.deny.is_empty()).then(|| label(PUBLISH_DENY.name)));
        lost.extend(restricts(rules.addresses_of(port)).then(|| label(PUBLISH_ADDRESS.name)));
        if is_private(&rules.private_ports, port) {
            lost.push("the limit of a database to private clients".to_owned());
        }
        if *is_served_here {
            lost.extend(self.of_node(port));
            lost.extend(self.of_firewall(port));
        }
        let port = NodePort { port: port.published_port, protocol: port.protocol };
        (!lost.is_empty())
            .then(|| opening(port, service, &format!("it ignores {}", lost.join(", and "))))
    }

    fn of_node(&self, port: &PortSpec) -> impl Iterator<Item = String> {
        let id = (port.protocol.number(), port.published_port);
        let all = [
            (self.node_rules.is_closed(id), "the option closed-ports"),
            (restricts(&self.node_rules.allow), "the option allowed-clients"),
            (self.has_bans, "the bans of this node"),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, name)| name.to_owned())
    }

    /// Names the rules that may drop a client now, but not after the engine's DNAT. Docker serves IPv6 clients by a
    /// proxy, which is behind the input rules.
    fn of_firewall(&self, port: &PortSpec) -> Option<String> {
        let mode = self.node_rules.firewall;
        let is_in_host_mode = port.mode == PublishMode::Host;
        let translated = if is_in_host_mode { port.target_port } else { port.published_port };
        let container = End { interface: Some(BRIDGE), address: None, port: Some(translated) };
        let mut own = self.addresses.iter().filter(|(address, _)| address.is_ipv4());
        own.find_map(|(address, interface)| {
            let to = (*address, port.published_port).into();
            let call = Incoming { interface, client: None, protocol: port.protocol, to };
            let in_docker = call.translated(&self.firewall, container);
            let mut now = Verdict::Accept;
            if mode.obeys_input_rules() {
                now = call.at_input(&self.firewall);
            }
            // The container's address is unknown, so only a certain difference of the forward rules counts.
            if mode != FirewallMode::Bypass && in_docker == Verdict::Accept {
                now = now.max(call.at_service(&self.firewall, translated));
            }
            // Both ways begin with the prerouting rules.
            let stays = matches!(in_docker, Verdict::Drop(_))
                || now == in_docker && self.firewall.unread.is_none();
            match now {
                Verdict::Drop(chain) if !stays => Some(format!("{chain}, which closes the port")),
                Verdict::Unknown(chain) if !stays => {
                    Some(format!("{chain}, which may drop some clients"))
                }
                Verdict::Accept | Verdict::Unknown(_) | Verdict::Drop(_) => None,
            }
        })
    }

    fn removed_ports(&self) -> impl Iterator<Item = Blocker> {
        self.earlier_ports.iter().filter_map(|(earlier, service)| {
            let is_published = self.ports.iter().any(|ServicePort { port, .. }| {
                port.published_port == earlier.port && port.protocol == earlier.protocol
            });
            (!is_published).then(|| opening(*earlier, service, "it was published at the migration"))
        })
    }

    fn lost_policies(&self) -> Option<Blocker> {
        let is_enforced = |policy: &&ServicePolicy| {
            [policy.callers, policy.egress].contains(&Protection::Enforced)
        };
        let services = Vec::from_iter(self.policies.iter().filter(is_enforced));
        (!services.is_empty()).then(|| {
            let names = short_list(services.iter().map(|policy| &policy.service));
            Blocker::new(
                format!("Docker Swarm would not enforce the network policy of {names}"),
                "see swarmnet policy ls; in Docker Swarm, only separate networks keep services apart",
            )
        })
    }
}

/// Returns the blocker for a port. IPv6 clients reach the engine's proxy, so they do not pass `DOCKER-USER`.
fn opening(port: NodePort, service: &str, reason: &str) -> Blocker {
    let NodePort { port: number, protocol } = port;
    Blocker::new(
        format!("Docker Swarm would open port {port} of service {service}: {reason}"),
        format!(
            "close it to unwanted clients, and save the rules so that they survive a boot, as in: \
             iptables -I DOCKER-USER -p {protocol} -m conntrack --ctorigdstport {number} --ctstate DNAT --ctdir ORIGINAL -j DROP; \
             ip6tables -I INPUT -p {protocol} --dport {number} -j DROP"
        ),
    )
}

/// False for an empty list, and for one with all addresses of both IP versions.
fn restricts(prefixes: &[IpNetwork]) -> bool {
    let whole = || prefixes.iter().filter(|prefix| prefix.prefix() == 0);
    let has_all = whole().any(IpNetwork::is_ipv4) && whole().any(IpNetwork::is_ipv6);
    !prefixes.is_empty() && !has_all
}
