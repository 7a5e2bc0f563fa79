//! Pure: predicts the verdict of the rules on a packet. Where a rule may or may not match, both
//! cases are followed, and the verdict is certain only if they agree.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use swarmnet_model::Protocol;

use super::ruleset::{
    Action, Chain, Hook, Match, NameField, NumberField, Rule, Ruleset, Table, Test, fits, number_of,
};
use crate::netlink::family::Family;

/// Most nested calls of chains that are followed; nftables allows 16.
const DEPTH_MAX: usize = 32;

/// Verdict on a packet, the best first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Accept,
    /// Names the chain that may drop the packet, or the rules that could not be read.
    Unknown(String),
    /// Names the chain.
    Drop(String),
}

/// End of a connection, with the interface that leads there; `None` for any value.
#[derive(Clone, Copy, Debug, Default)]
pub struct End<'a> {
    pub interface: Option<&'a str>,
    pub address: Option<IpAddr>,
    pub port: Option<u16>,
}

/// First packet of a connection, or its reply.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    pub family: Family,
    pub protocol: Protocol,
    pub from: End<'a>,
    pub to: End<'a>,
    pub is_reply: bool,
    /// True if the destination is an address of this host.
    pub is_local: bool,
    /// `dnat` or `snat`, if the connection needs it.
    pub nat: Option<&'static str>,
    pub original_port: Option<u16>,
}

/// Possible ends of a packet in a chain.
#[derive(Clone, Copy, Default)]
struct Outcomes<'a> {
    accepts: bool,
    returns: bool,
    /// Last chain that may drop the packet.
    drops: Option<&'a str>,
}

/// Rule that may decide on a packet, without the conditions that the packet certainly meets.
#[derive(PartialEq)]
pub(super) struct DecidingRule<'a> {
    chain: &'a str,
    conditions: Vec<&'a Match>,
    action: &'a Action,
}

impl DecidingRule<'_> {
    pub(super) fn has_test(&self, test: &Test) -> bool {
        self.conditions.iter().any(|condition| condition.test == *test)
    }

    /// Returns the chain that the rule calls, if it certainly matches.
    pub(super) fn certain_target(&self) -> Option<&str> {
        let (Action::Jump(target) | Action::Goto(target)) = self.action else { return None };
        self.conditions.is_empty().then_some(target.as_str())
    }
}

/// Way of a packet through the chains of a table.
struct Walk<'a> {
    table: &'a Table,
    packet: &'a Packet<'a>,
    known: BTreeMap<&'a str, Outcomes<'a>>,
}

impl Ruleset {
    /// Returns the verdict of the chains at some hooks.
    pub fn verdict(&self, hooks: &[Hook], packet: &Packet<'_>) -> Verdict {
        let unread = self.unread.as_ref().map(|why| format!("rules that cannot be read ({why})"));
        let mut worst = unread.map_or(Verdict::Accept, Verdict::Unknown);
        for table in self.tables_for(packet.family) {
            let mut walk = Walk { table, packet, known: BTreeMap::new() };
            for (name, chain) in base_chains(table, hooks, packet.is_reply) {
                worst = worst.max(walk.base_chain(name, chain.drops));
            }
        }
        worst
    }

    /// Returns, for each table, the rules that may decide on a packet at some hooks.
    pub(super) fn deciding_rules(
        &self,
        hooks: &[Hook],
        packet: &Packet<'_>,
    ) -> Vec<Vec<DecidingRule<'_>>> {
        let of_table = |table| {
            let chains = base_chains(table, hooks, packet.is_reply);
            packet.deciding_rules(table, chains.map(|(name, _)| name.as_str()).collect())
        };
        self.tables_for(packet.family).map(of_table).collect()
    }

    fn tables_for(&self, family: Family) -> impl Iterator<Item = &Table> {
        self.tables.iter().filter(move |table| table.sees(family) && !table.is_managed())
    }
}

/// Returns the chains in which a packet begins at some hooks.
fn base_chains<'a>(
    table: &'a Table,
    hooks: &[Hook],
    is_reply: bool,
) -> impl Iterator<Item = (&'a String, &'a Chain)> {
    table.chains.iter().filter(move |(_, chain)| {
        let hook = chain.hook.filter(|hook| hooks.contains(hook));
        hook.is_some_and(|hook| {
            !chain.is_nat || matches!(hook, Hook::Prerouting | Hook::Output) && !is_reply
        })
    })
}

impl<'a> Walk<'a> {
    fn base_chain(&mut self, name: &'a str, policy_drops: bool) -> Verdict {
        let Outcomes { accepts, returns, drops } = self.chain(name, 0);
        match (returns && policy_drops).then_some(name).or(drops) {
            None => Verdict::Accept,
            Some(by) if accepts || returns && !policy_drops => {
                Verdict::Unknown(self.table.describe(by))
            }
            Some(by) => Verdict::Drop(self.table.describe(by)),
        }
    }

    fn chain(&mut self, name: &'a str, depth: usize) -> Outcomes<'a> {
        if let Some(known) = self.known.get(name) {
            return *known;
        }
        let Some(chain) = self.table.chains.get(name).filter(|_| depth < DEPTH_MAX) else {
            return self.action(name, &Action::Unknown, depth).0;
        };
        let mut all = Outcomes::default();
        let mut reaches_end = true;
        for rule in &chain.rules {
            let matches = self.packet.matches(rule);
            if matches == Some(false) {
                continue;
            }
            let (ends, goes_on) = self.action(name, &rule.action, depth);
            all.accepts |= ends.accepts;
            all.returns |= ends.returns;
            all.drops = ends.drops.or(all.drops);
            if matches == Some(true) && !goes_on {
                reaches_end = false;
                break;
            }
        }
        all.returns |= reaches_end;
        self.known.insert(name, all);
        all
    }

    /// Returns the ends of an action, and true if the next rule may follow.
    fn action(&mut self, chain: &'a str, action: &'a Action, depth: usize) -> (Outcomes<'a>, bool) {
        let none = Outcomes::default();
        match action {
            Action::Continue => (none, true),
            Action::Notrack if self.packet.nat.is_none() => (none, true),
            Action::Accept => (Outcomes { accepts: true, ..none }, false),
            // NAT needs conntrack.
            Action::Drop | Action::Notrack => (Outcomes { drops: Some(chain), ..none }, false),
            Action::Return => (Outcomes { returns: true, ..none }, false),
            Action::Goto(target) => (self.chain(target, depth + 1), false),
            Action::Jump(target) => {
                let called = self.chain(target, depth + 1);
                (Outcomes { returns: false, ..called }, called.returns)
            }
            Action::Unknown => (Outcomes { accepts: true, drops: Some(chain), ..none }, true),
        }
    }
}

impl Packet<'_> {
    /// Returns the rules that may decide in the `pending` chains, and in all chains that these may call.
    fn deciding_rules<'a>(
        &self,
        table: &'a Table,
        mut pending: Vec<&'a str>,
    ) -> Vec<DecidingRule<'a>> {
        let mut seen = BTreeSet::new();
        let mut found = Vec::new();
        while let Some(name) = pending.pop() {
            let Some(chain) = table.chains.get(name).filter(|_| seen.insert(name)) else {
                continue;
            };
            for rule in &chain.rules {
                if rule.action == Action::Continue || self.matches(rule) == Some(false) {
                    continue;
                }
                if let Action::Jump(target) | Action::Goto(target) = &rule.action {
                    pending.push(target);
                }
                let is_open = |condition: &&Match| self.passes(&condition.test).is_none();
                let conditions: Vec<_> = rule.matches.iter().filter(is_open).collect();
                let ends_chain = conditions.is_empty()
                    && matches!(rule.action, Action::Accept | Action::Drop | Action::Return);
                found.push(DecidingRule { chain: name, conditions, action: &rule.action });
                if ends_chain {
                    break;
                }
            }
        }
        found
    }

    /// Returns `None` if the rule may or may not match.
    fn matches(&self, rule: &Rule) -> Option<bool> {
        let mut all = Some(true);
        for condition in &rule.matches {
            match self.passes(&condition.test) {
                Some(passes) if passes == condition.is_negated => return Some(false),
                Some(_) => {}
                None => all = None,
            }
        }
        all
    }

    fn passes(&self, test: &Test) -> Option<bool> {
        match test {
            Test::Name(field, patterns) => {
                let names =
                    [Some(self.name(*field)?), self.nat.filter(|_| *field == NameField::State)];
                Some(
                    names
                        .iter()
                        .flatten()
                        .any(|name| patterns.iter().any(|pattern| fits(pattern, name))),
                )
            }
            Test::Number(field, ranges) => {
                self.number(*field).map(|number| ranges.iter().any(|range| range.contains(&number)))
            }
            Test::TcpFlags { mask, set } => {
                let is_set = |flag: &str| flag == "syn" || flag == "ack" && self.is_reply;
                Some(mask.iter().all(|flag| is_set(flag) == set.contains(flag)))
            }
            Test::Abnormal => Some(false),
            Test::ConnectionLimit
            | Test::Unknown
            | Test::UnknownDestination
            | Test::UnknownInInterface => None,
        }
    }

    fn name(&self, field: NameField) -> Option<&str> {
        let either = |is_first, first, second| Some(if is_first { first } else { second });
        match field {
            NameField::InInterface => self.from.interface,
            NameField::OutInterface => self.to.interface,
            NameField::Family => either(self.family == Family::Ipv4, "ipv4", "ipv6"),
            NameField::Protocol => Some(self.protocol.as_str()),
            NameField::State => either(self.is_reply, "established", "new"),
            NameField::Direction => either(self.is_reply, "reply", "original"),
            NameField::DestinationType => either(self.is_local, "local", "unicast"),
        }
    }

    fn number(&self, field: NumberField) -> Option<u128> {
        match field {
            NumberField::Source => self.from.address.map(number_of),
            NumberField::Destination => self.to.address.map(number_of),
            NumberField::SourcePort => self.from.port.map(u128::from),
            NumberField::DestinationPort => self.to.port.map(u128::from),
            NumberField::OriginalPort => self.original_port.map(u128::from),
        }
    }
}
