//! Pure: compares the firewall's verdicts on published ports before and after a migration.
//!
//! Rules test addresses and ports against ranges. All numbers between two ends of such ranges get the same
//! verdict, so one of them stands for the others, and no client or port is left out.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use swarmnet_agent::firewall::read::evaluate::Verdict;
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_agent::firewall::read::input::Lockout;
use swarmnet_agent::firewall::read::paths::{Incoming, public_address, service_end};
use swarmnet_agent::firewall::read::ruleset::NumberField::{Destination, Source};
use swarmnet_agent::firewall::write::nft_ports::dnat_address;
use swarmnet_agent::netlink::family::Family;
use swarmnet_model::NodePort;
use swarmnet_model::migrate::Blocker;

use super::NodeFirewall;
use super::ports::{DockerPort, PROTOCOLS};

/// Most clients that are tried one by one. This is necessary only if the migration changes which rules match.
const CLIENTS_MAX: usize = 1_024;
/// Most ports that are named.
const BLOCKERS_MAX: usize = 32;
const END_OF_BYPASS: &str =
    "set firewall = \"auto\" in /etc/swarmnet/swarmnet.toml, and restart swarmnet";
const SKIP_INPUT_RULES: &str = "skip the input rules, as Docker does: \
    set firewall = \"forward\" in /etc/swarmnet/swarmnet.toml, and restart swarmnet";

/// Effect of the migration on the clients of a port. The texts name the rules that decide.
#[derive(Clone)]
enum Change {
    Opens(String),
    MayOpen(String),
    Closes(String),
    MayClose(String),
    OpensByIpv6,
    MayOpenByIpv6(String),
}

impl Change {
    fn between(before: Verdict, after: Verdict) -> Option<Self> {
        match (before, after) {
            (Verdict::Accept, Verdict::Accept) | (Verdict::Drop(_), Verdict::Drop(_)) => None,
            (Verdict::Drop(chain), Verdict::Accept) => Some(Self::Opens(chain)),
            (Verdict::Accept, Verdict::Drop(chain)) => Some(Self::Closes(chain)),
            (Verdict::Accept, Verdict::Unknown(chain))
            | (Verdict::Unknown(_), Verdict::Drop(chain)) => Some(Self::MayClose(chain)),
            (Verdict::Drop(chain) | Verdict::Unknown(chain), Verdict::Unknown(_))
            | (Verdict::Unknown(chain), Verdict::Accept) => Some(Self::MayOpen(chain)),
        }
    }

    fn problem(&self, port: &str) -> String {
        match self {
            Self::Opens(chain) => format!(
                "the migration would open port {port} to clients that the firewall blocks, in {chain}"
            ),
            Self::MayOpen(chain) => {
                format!(
                    "cannot tell whether the migration would open port {port}, because of {chain}"
                )
            }
            Self::Closes(chain) => format!(
                "after the migration, the firewall would drop clients of port {port}, in {chain}"
            ),
            Self::MayClose(chain) => {
                format!(
                    "cannot tell whether the migration would close port {port}, because of {chain}"
                )
            }
            Self::OpensByIpv6 => format!(
                "after the migration, port {port} would be open to IPv6 clients: the firewall closes it only for IPv4"
            ),
            Self::MayOpenByIpv6(chain) => format!(
                "cannot tell whether the migration would open port {port} to IPv6 clients, because of {chain}"
            ),
        }
    }
}

impl NodeFirewall {
    /// Returns a blocker for each port that the migration would, or might, open or close for some clients.
    pub(crate) fn blockers(&self) -> Vec<Blocker> {
        if let Some(reason) = &self.rules.unread {
            return vec![Blocker::new(
                format!(
                    "cannot tell whether the migration would open a port, because the firewall cannot be read: {reason}"
                ),
                "make sure that \"nft --json list ruleset\" works, and move long lists of addresses into sets",
            )];
        }
        let clients = self.clients();
        let boundaries = self.rules.port_boundaries();
        let group_of = |number: u16| boundaries.partition_point(|boundary| *boundary <= number);
        let mut changes = BTreeMap::new();
        let mut blockers = Vec::new();
        for port in &self.ports {
            let destination = (port.to.interface, port.to.address, port.to.port.map(group_of));
            let group = (port.protocol, group_of(port.published), destination, port.has_proxy);
            let (change, lockout) = changes.entry(group).or_insert_with(|| {
                let by_ipv4 = self.changes_by_ipv4(port, &clients).next();
                (by_ipv4.or_else(|| self.change_by_ipv6(port)), self.lockout(port))
            });
            blockers.extend(change.as_ref().map(|change| self.blocker(port, change)));
            blockers.extend(lockout.as_ref().map(|lockout| lockout_blocker(port, lockout)));
        }
        if let Some(more @ 1..) = blockers.len().checked_sub(BLOCKERS_MAX) {
            let problem = format!("the migration would affect {more} more ports");
            blockers.splice(BLOCKERS_MAX.., [Blocker::new(problem, "fix the ports above first")]);
        }
        if blockers.is_empty() {
            blockers.extend(self.opening_of_unlisted_port(&boundaries, &clients));
        }
        blockers
    }

    /// Returns a blocker if the migration would open any port of the routing mesh. A worker does not see the ports
    /// of services without a running task, and services may change while a node waits for the migration.
    fn opening_of_unlisted_port(&self, numbers: &[u16], clients: &[IpAddr]) -> Option<Blocker> {
        let candidates =
            PROTOCOLS.iter().flat_map(|protocol| numbers.iter().map(|number| (*number, *protocol)));
        candidates.map(|port| DockerPort::in_mesh(port, self.mesh_address)).find_map(|port| {
            let is_opening =
                |change: &Change| matches!(change, Change::Opens(_) | Change::MayOpen(_));
            let change = self.changes_by_ipv4(&port, clients).find(is_opening)?;
            let problem = change.problem(&port.name());
            Some(Blocker::new(
                format!("if a service publishes it, {problem}"),
                self.remedy(&port, &change),
            ))
        })
    }

    fn blocker(&self, port: &DockerPort, change: &Change) -> Blocker {
        Blocker::new(change.problem(&port.name()), self.remedy(port, change))
    }

    fn remedy(&self, port: &DockerPort, change: &Change) -> String {
        let DockerPort { protocol, published, .. } = port;
        let close_ipv6 = format!(
            "ip6tables -I FORWARD -p {protocol} -m conntrack --ctstate DNAT --ctorigdstport {published} -j DROP"
        );
        let mesh = dnat_address(Family::Ipv4);
        let add_rules = format!(
            "add its rules for the interface swn-host or the address {mesh}, which clients are sent to and replies come from"
        );
        match change {
            _ if self.mode == FirewallMode::Bypass => END_OF_BYPASS.to_owned(),
            Change::Opens(_) => add_rules,
            Change::Closes(_) => format!(
                "{add_rules}; or exempt this port from the rule: -m conntrack ! --ctorigdstport {published}"
            ),
            Change::MayOpen(_) | Change::MayClose(_) => {
                format!(
                    "{add_rules}, each directly after the rule that it replaces; write out a set of destinations or interfaces"
                )
            }
            Change::OpensByIpv6 | Change::MayOpenByIpv6(_) => close_ipv6,
        }
    }

    /// Returns clients that the rules may tell apart: a public one, neighbours, and those around the rules' addresses.
    fn clients(&self) -> Vec<IpAddr> {
        // In a reply, the client is the destination.
        let named = self.rules.boundaries(&[Source, Destination]);
        let named = named.into_iter().map(|number| Ipv6Addr::from_bits(number).to_canonical());
        let own = self.addresses.iter().map(|(address, _)| *address);
        let is_client = |address: &IpAddr| {
            let is_task = self.subnet.is_some_and(|subnet| subnet.contains(*address));
            address.is_ipv4() && !is_task && !self.pool.contains(*address)
        };
        let all = [public_address(Family::Ipv4)].into_iter().chain(own).chain(named);
        all.filter(is_client).collect()
    }

    /// Returns a call of the port at each address of an IP version.
    fn calls(&self, port: &DockerPort, family: Family) -> impl Iterator<Item = Incoming<'_>> {
        let own = self.addresses.iter().filter(move |(own, _)| Family::of(*own) == family);
        own.map(move |(own, interface)| Incoming {
            interface,
            client: Some(public_address(family)),
            protocol: port.protocol,
            to: (*own, port.published).into(),
        })
    }

    fn before(&self, call: &Incoming<'_>, port: &DockerPort) -> Verdict {
        call.translated(&self.rules, port.to)
    }

    fn after(&self, call: &Incoming<'_>, port: &DockerPort) -> Verdict {
        if self.mode == FirewallMode::Bypass {
            return Verdict::Accept;
        }
        call.at_service(&self.rules, port.to.port.unwrap_or(port.published))
    }

    /// True if the same rules decide on a call before and after the migration, whatever their verdict is.
    fn keeps_rules(&self, call: &Incoming<'_>, port: &DockerPort) -> bool {
        let service = service_end(Family::Ipv4, port.to.port.unwrap_or(port.published));
        self.mode != FirewallMode::Bypass && call.meets_same_rules(&self.rules, port.to, service)
    }

    fn changes_by_ipv4(
        &self,
        port: &DockerPort,
        clients: &[IpAddr],
    ) -> impl Iterator<Item = Change> {
        let calls = self.calls(port, Family::Ipv4);
        let affected =
            calls.filter(|call| !self.keeps_rules(&Incoming { client: None, ..*call }, port));
        affected.flat_map(move |call| {
            let tried = clients.iter().take(CLIENTS_MAX).filter_map(move |client| {
                let call = Incoming { client: Some(*client), ..call };
                let change = Change::between(self.before(&call, port), self.after(&call, port));
                change.filter(|_| !self.keeps_rules(&call, port))
            });
            let untried = (clients.len() > CLIENTS_MAX).then(|| {
                Change::MayOpen(format!("rules for more than {} addresses", CLIENTS_MAX / 2))
            });
            tried.chain(untried)
        })
    }

    /// Returns the effect of the input rules, which Docker's IPv4 clients do not pass.
    fn lockout(&self, port: &DockerPort) -> Option<Lockout> {
        let calls = self.calls(port, Family::Ipv4).flat_map(|call| {
            let clients = self.rules.usual_clients(call.to.ip());
            clients.into_iter().map(move |client| Incoming { client: Some(client), ..call })
        });
        let served = calls.filter(|call| !matches!(self.before(call, port), Verdict::Drop(_)));
        self.rules.lockout(self.mode, served)
    }

    /// Returns a change if the internet would, or might, get by IPv6 what it does not get by IPv4.
    fn change_by_ipv6(&self, port: &DockerPort) -> Option<Change> {
        let by_ipv4 = self.calls(port, Family::Ipv4).map(|call| self.before(&call, port)).max()?;
        let is_public = |call: &Incoming<'_>| matches!(call.to.ip(), IpAddr::V6(address) if !address.is_unique_local());
        let was_open =
            |call: &Incoming<'_>| port.has_proxy && call.at_host(&self.rules) == Verdict::Accept;
        let new_calls =
            self.calls(port, Family::Ipv6).filter(is_public).filter(|call| !was_open(call));
        let by_ipv6 = new_calls
            .map(|call| self.after(&call, port).max(self.rules.input_verdict(self.mode, &call)))
            .min()?;
        match Change::between(by_ipv4, by_ipv6)? {
            Change::Opens(_) => Some(Change::OpensByIpv6),
            Change::MayOpen(chain) => Some(Change::MayOpenByIpv6(chain)),
            Change::Closes(_)
            | Change::MayClose(_)
            | Change::OpensByIpv6
            | Change::MayOpenByIpv6(_) => None,
        }
    }
}

fn lockout_blocker(port: &DockerPort, lockout: &Lockout) -> Blocker {
    let port = NodePort { port: port.published, protocol: port.protocol };
    let remedy = match lockout.commands(port) {
        Some(commands) => format!("{commands}; or {SKIP_INPUT_RULES}"),
        None => SKIP_INPUT_RULES.to_owned(),
    };
    Blocker::new(lockout.problem("the migration", port), remedy)
}
