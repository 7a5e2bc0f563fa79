//! Pure: finds the published ports that would close if this node began to obey its input rules.
//!
//! The ports come from the node's stored view. Unlike the maps, it outlives a boot, and every release reads it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use swarmnet_model::network::publish::{PublishRules, in_both};
use swarmnet_model::view::{service, services, tasks};
use swarmnet_model::{NodePort, NodeView, PublishMode, PublishedPort};

use crate::dataplane::inputs::node_rules::NodeRules;
use crate::firewall::read::evaluate::Verdict;
use crate::firewall::read::foreign::FirewallMode;
use crate::firewall::read::input::Lockout;
use crate::firewall::read::paths::Incoming;
use crate::firewall::read::ruleset::Ruleset;

/// Change of a node's option `firewall`.
pub struct ModeChange<'a> {
    /// Result of [`Ruleset::of_operator`], because the rules of swarmnet and of the engine are missing after a boot.
    pub rules: &'a Ruleset,
    /// Addresses of the host, with their interfaces.
    pub addresses: &'a [(IpAddr, String)],
    pub node_rules: &'a NodeRules,
    /// `Forward` or `Bypass`.
    pub before: FirewallMode,
    pub after: FirewallMode,
}

impl<'a> ModeChange<'a> {
    /// Returns the ports that some client may reach before the change, but not certainly after it.
    pub fn lockouts(&self, view: &NodeView) -> BTreeMap<NodePort, Lockout> {
        let open = PublishRules::default();
        let mut published: Vec<(&PublishedPort, &PublishRules)> = Vec::new();
        for service in services(view) {
            published.extend(service.mesh_ports().map(|(_, port)| (port, &service.publish)));
        }
        for assigned in tasks(view).filter(|assigned| !assigned.task.desired_state.is_terminal()) {
            let owner = service(view, &assigned.task.service_id);
            let publish = owner.map_or(&open, |owner| &owner.publish);
            published.extend(assigned.task.host_ports().map(|port| (port, publish)));
        }
        published.retain(|(port, _)| {
            !self.node_rules.is_closed((port.protocol.number(), port.published_port))
        });

        // A range may have thousands of ports, which the rules do not tell apart.
        let boundaries = self.rules.port_boundaries();
        let group_of = |number: u16| boundaries.partition_point(|boundary| *boundary <= number);
        let mut known = BTreeMap::new();
        let mut lockouts = BTreeMap::new();
        for (port, publish) in published {
            let groups = [port.published_port, translated(port)].map(group_of);
            let labels = (&publish.allow, publish.addresses_of(port), publish.floating_of(port));
            let lockout = known
                .entry((port.protocol, groups, labels))
                .or_insert_with(|| self.lockout(port, publish));
            if let Some(lockout) = lockout.clone() {
                let port = NodePort { port: port.published_port, protocol: port.protocol };
                lockouts.insert(port, lockout);
            }
        }
        lockouts
    }

    fn lockout(&self, port: &PublishedPort, publish: &PublishRules) -> Option<Lockout> {
        let forwarded = |call: &Incoming<'_>| call.at_service(self.rules, translated(port));
        let mut calls = self.calls(port, publish);
        if self.before == FirewallMode::Bypass {
            let verdict = calls.iter().map(forwarded).max()?;
            let lockout = Lockout { verdict, accept_rules: [].into() };
            let by_forward_rules = (lockout.verdict != Verdict::Accept).then_some(lockout);
            return self.rules.lockout(self.after, calls).or(by_forward_rules);
        }
        calls.retain(|call| !matches!(forwarded(call), Verdict::Drop(_)));
        self.rules.lockout(self.after, calls)
    }

    /// Returns calls of the usual clients that the labels and the node's options admit.
    fn calls(&self, port: &PublishedPort, publish: &PublishRules) -> Vec<Incoming<'a>> {
        let prefixes = publish.addresses_of(port);
        // The input rules see an address of the host in place of a floating one.
        let is_everywhere = prefixes.is_empty() || !publish.floating_of(port).is_empty();
        let allowed = in_both(&publish.allow, &self.node_rules.allow);
        let mut calls = Vec::new();
        for (own, interface) in self.addresses {
            if !is_everywhere && !prefixes.iter().any(|prefix| prefix.contains(*own)) {
                continue;
            }
            let mut clients = self.rules.usual_clients(*own);
            if let Some(allowed) = &allowed {
                clients.retain(|client| allowed.iter().any(|prefix| prefix.contains(*client)));
                let listed = allowed.iter().map(|prefix| prefix.network());
                clients.extend(listed.filter(|client| client.is_ipv4() == own.is_ipv4()));
            }
            calls.extend(clients.into_iter().map(|client| Incoming {
                interface,
                client: Some(client),
                protocol: port.protocol,
                to: (*own, port.published_port).into(),
            }));
        }
        calls
    }
}

/// Returns the number that the forward rules see.
fn translated(port: &PublishedPort) -> u16 {
    if port.mode == PublishMode::Host { port.target_port } else { port.published_port }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::view::ServiceItem;
    use swarmnet_model::{Protocol, testing};

    use super::*;
    use crate::firewall::read::input_tests::{UFW_DOCKER, addresses, ufw};

    const ROUTE_ALLOW: &str = "-A ufw-user-forward -p tcp -m tcp --dport 80 -j ACCEPT";
    const FROM_PRIVATE: &str = "-A ufw-user-input -s 10.0.0.0/8 -j ACCEPT
-A ufw-user-input -s 172.16.0.0/12 -j ACCEPT
-A ufw-user-input -s 192.168.0.0/16 -j ACCEPT";

    /// Returns a line for each lockout of the ports 80 and 5432, on a host with IPv4 and these additions to ufw.
    fn lines(additions: &[&str], publish: PublishRules, before: FirewallMode) -> Vec<String> {
        let port = |number| PublishedPort {
            name: String::new(),
            protocol: Protocol::Tcp,
            target_port: 8000,
            published_port: number,
            mode: PublishMode::Ingress,
        };
        let ports = vec![port(80), port(5432)];
        let view =
            testing::view([ServiceItem { ports, publish, ..testing::service("web") }.into()]);
        let change = ModeChange {
            rules: &ufw("", &additions.join("\n")).of_operator(),
            addresses: &addresses()[..1],
            node_rules: &NodeRules::default(),
            before,
            after: FirewallMode::Auto,
        };
        let line = |(port, lockout): (NodePort, Lockout)| {
            lockout.commands(port).unwrap_or_else(|| lockout.problem("the upgrade", port))
        };
        change.lockouts(&view).into_iter().map(line).collect()
    }

    fn of_open_ports(additions: &[&str]) -> Vec<String> {
        lines(additions, PublishRules::default(), FirewallMode::Forward)
    }

    #[test]
    fn the_printed_rule_keeps_a_port_open() {
        assert_eq!(of_open_ports(&[]), ["ufw allow 80/tcp", "ufw allow 5432/tcp"]);
        let allow = "-A ufw-user-input -p tcp -m tcp --dport 80 -j ACCEPT";
        let ban = "-A ufw-user-input -s 198.51.100.7/32 -j DROP";
        assert_eq!(of_open_ports(&[ban, allow]), ["ufw allow 5432/tcp"]);
    }

    #[test]
    fn the_rules_of_tailscale_lock_nobody_out() {
        let tailscale = "-A ufw-user-input -s 100.101.102.103/32 -i lo -j ACCEPT
-A ufw-user-input -s 100.64.0.0/10 ! -i tailscale0 -j DROP
-A ufw-user-input -p tcp -m multiport --dports 80,5432 -j ACCEPT";
        assert_eq!(of_open_ports(&[tailscale]), [""; 0]);
    }

    #[test]
    fn only_clients_that_pass_ufw_docker_count() {
        assert_eq!(of_open_ports(&[UFW_DOCKER, ROUTE_ALLOW]).len(), 2);
        assert_eq!(of_open_ports(&[UFW_DOCKER, ROUTE_ALLOW, FROM_PRIVATE]), ["ufw allow 80/tcp"]);
        let office = "-A ufw-user-forward -s 198.51.100.0/24 -p tcp -m tcp --dport 5432 -j ACCEPT";
        assert_eq!(of_open_ports(&[UFW_DOCKER, office, FROM_PRIVATE]), ["ufw allow 5432/tcp"]);
    }

    #[test]
    fn clients_that_the_labels_refuse_do_not_count() {
        let list = |text: &str| vec![text.parse().unwrap()];
        for (publish, count) in [
            (PublishRules { addresses: list("127.0.0.1"), ..PublishRules::default() }, 0),
            (PublishRules { allow: list("10.1.0.0/16"), ..PublishRules::default() }, 0),
            (PublishRules { allow: list("198.51.100.0/24"), ..PublishRules::default() }, 2),
        ] {
            assert_eq!(lines(&[FROM_PRIVATE], publish, FirewallMode::Forward).len(), count);
        }
    }

    #[test]
    fn the_end_of_bypass_also_brings_the_forward_rules() {
        let additions = [UFW_DOCKER, ROUTE_ALLOW, "-A ufw-user-input -j ACCEPT"];
        assert_eq!(
            lines(&additions, PublishRules::default(), FirewallMode::Bypass),
            ["after the upgrade, the firewall would drop clients of port 5432/tcp, \
              in chain ufw-docker-logging-deny of iptables"]
        );
    }
}
