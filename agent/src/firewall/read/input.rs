//! Pure: predicts which clients of published ports the input rules lock out, and finds the rule that admits them.
//!
//! The predictions are for messages, and for the decision at an upgrade. Only the kernel decides on traffic.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use swarmnet_model::node::firewall::{AcceptRule, ClosedRange, opening_commands};
use swarmnet_model::{NodePort, Protocol};

use super::evaluate::Verdict;
use super::foreign::FirewallMode;
use super::paths::{Incoming, public_address};
use super::ruleset::{
    Action, Chain, Hook, Match, NameField, NumberField, Rule, Ruleset, Table, Test,
};
use crate::netlink::family::Family;

/// Most groups of ports that are tried for each protocol, and most ranges that a node reports.
const PORT_GROUPS_MAX: usize = 256;
const CLOSED_RANGES_MAX: usize = 64;
/// Most clients that are tried because a rule names them.
const NAMED_CLIENTS_MAX: usize = 64;

/// Rules that would close a port, or might, for clients who reach it today.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lockout {
    /// Never `Accept`.
    pub verdict: Verdict,
    /// Empty if the rules are unread, or are no input rules.
    pub accept_rules: BTreeSet<AcceptRule>,
}

impl Lockout {
    /// Describes the effect of an `event`, such as "the upgrade".
    pub fn problem(&self, event: &str, port: NodePort) -> String {
        match &self.verdict {
            Verdict::Drop(chain) => {
                format!("after {event}, the firewall would drop clients of port {port}, in {chain}")
            }
            Verdict::Unknown(chain) => {
                format!("cannot tell whether {event} would close port {port}, because of {chain}")
            }
            Verdict::Accept => format!("port {port} stays open after {event}"),
        }
    }

    /// Returns the command line that keeps the port open, if one is known.
    pub fn commands(&self, port: NodePort) -> Option<String> {
        (!self.accept_rules.is_empty()).then(|| opening_commands([(port, &self.accept_rules)]))
    }
}

impl Ruleset {
    /// Returns the verdict that a mode adds to that of `forward`.
    pub fn input_verdict(&self, mode: FirewallMode, call: &Incoming<'_>) -> Verdict {
        if self.checks_input(mode, Family::of(call.to.ip())) {
            call.past_input_hook(self)
        } else {
            Verdict::Accept
        }
    }

    /// True if new clients pass the input rules.
    pub fn checks_input(&self, mode: FirewallMode, family: Family) -> bool {
        mode.checks_input(self.has_input_rules(family))
    }

    /// Returns the ports that are certainly closed at all `addresses`, which come with their interfaces.
    pub fn closed_ranges(
        &self,
        mode: FirewallMode,
        addresses: &[(IpAddr, String)],
    ) -> Vec<ClosedRange> {
        let firsts = self.port_boundaries();
        let mut ranges: Vec<ClosedRange> = Vec::new();
        for protocol in [Protocol::Tcp, Protocol::Udp] {
            for (index, &first) in firsts.iter().enumerate().take(PORT_GROUPS_MAX) {
                let last = firsts.get(index + 1).map_or(u16::MAX, |next| next - 1);
                let port = NodePort { port: first, protocol };
                let Some(accept_rules) = self.rules_for_closed_port(mode, addresses, port) else {
                    continue;
                };
                let previous = ranges.last_mut().filter(|range| {
                    range.contains(NodePort { port: first - 1, protocol })
                        && range.accept_rules == accept_rules
                });
                match previous {
                    Some(range) => range.last = last,
                    None => ranges.push(ClosedRange { protocol, first, last, accept_rules }),
                }
            }
        }
        ranges.truncate(CLOSED_RANGES_MAX);
        ranges
    }

    /// Returns `None` if any client may reach the port.
    fn rules_for_closed_port(
        &self,
        mode: FirewallMode,
        addresses: &[(IpAddr, String)],
        NodePort { port, protocol }: NodePort,
    ) -> Option<BTreeSet<AcceptRule>> {
        let mut rules = BTreeSet::new();
        for (address, interface) in addresses {
            let call = Incoming { interface, client: None, protocol, to: (*address, port).into() };
            let verdict = self.input_verdict(mode, &call);
            if !matches!(verdict, Verdict::Drop(_)) {
                return None;
            }
            rules.extend(self.accept_rule(&call, &verdict));
        }
        (!rules.is_empty()).then_some(rules)
    }

    /// Returns the effect of the input rules on `calls`, which are those that may reach their port today.
    pub fn lockout<'a>(
        &self,
        mode: FirewallMode,
        calls: impl IntoIterator<Item = Incoming<'a>>,
    ) -> Option<Lockout> {
        let mut worst = Verdict::Accept;
        let mut accept_rules = BTreeSet::new();
        for call in calls {
            let verdict = self.input_verdict(mode, &call);
            accept_rules.extend(self.accept_rule(&call, &verdict));
            worst = worst.max(verdict);
        }
        (worst != Verdict::Accept).then_some(Lockout { verdict: worst, accept_rules })
    }

    /// Returns the clients that stand for the users of a port at the host's address `own`: the internet, the subnet,
    /// and those that a rule lets pass. The operator wants to lose the clients that a rule bans.
    pub fn usual_clients(&self, own: IpAddr) -> Vec<IpAddr> {
        let family = Family::of(own);
        let excepts_source = |condition: &Match| {
            condition.is_negated && matches!(condition.test, Test::Number(NumberField::Source, _))
        };
        // Tailscale accepts its own address on `lo`, and drops it on the other interfaces.
        let is_for_loopback =
            |rule: &Rule| rule.names(NameField::InInterface).any(|name| name == ("lo", false));
        let admitting = self.rules().filter(|rule| {
            !is_for_loopback(rule)
                && (rule.action != Action::Drop || rule.matches.iter().any(excepts_source))
        });
        let named: BTreeSet<IpAddr> = admitting
            .flat_map(|rule| rule.ranges(NumberField::Source))
            .map(|range| Ipv6Addr::from_bits(*range.start()).to_canonical())
            .filter(|client| Family::of(*client) == family && !client.is_loopback())
            .collect();
        let named = named.into_iter().take(NAMED_CLIENTS_MAX);
        [public_address(family), own].into_iter().chain(named).collect()
    }

    /// Returns the rule that would admit a call despite this verdict; `None` if the verdict names no chain.
    pub fn accept_rule(&self, call: &Incoming<'_>, verdict: &Verdict) -> Option<AcceptRule> {
        let (Verdict::Drop(place) | Verdict::Unknown(place)) = verdict else { return None };
        let (table, name, chain) = self.tables.iter().find_map(|table| {
            let (name, chain) =
                table.chains.iter().find(|(name, _)| table.describe(name) == *place)?;
            Some((table, name, chain))
        })?;
        // ufw has no rules for SCTP.
        if call.protocol != Protocol::Sctp && is_of_ufw(table, name, chain, call.to.port()) {
            let is_denied = name.ends_with("-user-input");
            return Some(if is_denied { AcceptRule::UfwDenied } else { AcceptRule::Ufw });
        }
        if table.name == "firewalld"
            && let Some(zone) = self.firewalld_zone(call)
        {
            return Some(if name.ends_with("_deny") {
                AcceptRule::FirewalldFirst { zone }
            } else {
                AcceptRule::Firewalld { zone }
            });
        }
        let chain = name.clone();
        Some(match table.title.strip_prefix("nft table ") {
            Some(table) => AcceptRule::Nft { table: table.to_owned(), chain },
            None => AcceptRule::Iptables { program: table.title.clone(), chain },
        })
    }

    /// Returns the zone of a call, from the name of the first zone's chain that it certainly enters.
    fn firewalld_zone(&self, call: &Incoming<'_>) -> Option<String> {
        let rules = self.deciding_rules(&[Hook::Input], &call.packet());
        let targets = rules.iter().flatten().filter_map(|rule| rule.certain_target());
        let mut zones = targets.filter_map(|chain| chain.strip_prefix("filter_IN_"));
        zones.find(|zone| !zone.starts_with("policy_")).map(str::to_owned)
    }

    /// Returns the numbers at which the result of a rule's test of these fields may change.
    pub fn boundaries(&self, fields: &[NumberField]) -> BTreeSet<u128> {
        let ranges =
            self.rules().flat_map(|rule| fields.iter().flat_map(|field| rule.ranges(*field)));
        ranges.flat_map(|range| [*range.start(), range.end().saturating_add(1)]).collect()
    }

    /// Returns the first port of each group that the rules cannot tell apart, in ascending order.
    pub fn port_boundaries(&self) -> Vec<u16> {
        // In a reply, the published port is the source.
        let mut numbers = self.boundaries(&[
            NumberField::DestinationPort,
            NumberField::OriginalPort,
            NumberField::SourcePort,
        ]);
        numbers.remove(&0);
        numbers.insert(1);
        numbers.into_iter().filter_map(|number| u16::try_from(number).ok()).collect()
    }

    /// Returns the rules without those in the nft tables of swarmnet and of the engine.
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        let tables = self.tables.iter().filter(|table| !table.is_managed());
        tables.flat_map(|table| table.chains.values()).flat_map(|chain| &chain.rules)
    }
}

/// True if ufw decides in this chain. `INPUT` has its policy, but may also have a rule that was written without ufw.
fn is_of_ufw(table: &Table, name: &str, chain: &Chain, port: u16) -> bool {
    let drops_port = |rule: &Rule| {
        let mut ports = rule.ranges(NumberField::DestinationPort);
        rule.action == Action::Drop && ports.any(|range| range.contains(&u128::from(port)))
    };
    let has_ufw =
        ["ufw-user-input", "ufw6-user-input"].iter().any(|own| table.chains.contains_key(*own));
    has_ufw && (name.starts_with("ufw") || name == "INPUT" && !chain.rules.iter().any(drops_port))
}
