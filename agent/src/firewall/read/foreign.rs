//! Pure: finds the rules of the operator that may concern published ports. What they do is left to
//! the kernel: every rule on a client's way counts, except for those of the engine and of swarmnet.

use std::collections::BTreeSet;

use super::ruleset::NameField::{InInterface, OutInterface};
use super::ruleset::{Action, Chain, Hook, NumberField, Rule, Ruleset, Table, Test};
use crate::firewall::write::iptables::{ENGINE_CHAIN, EngineRules, OWN_CHAIN, USER_CHAIN};
use crate::firewall::write::nft::ENGINE_TABLE;
use crate::firewall::write::nft_ports::REDIRECTS_CHAIN;
use crate::firewall::write::nft_rules::TABLE;
use crate::netlink::family::Family;
use crate::netlink::link::is_engine_bridge;

/// Chains that the engine fills.
const ENGINE_CHAINS: [&str; 8] = [
    "DOCKER",
    "DOCKER-BRIDGE",
    "DOCKER-CT",
    "DOCKER-FORWARD",
    "DOCKER-INGRESS",
    "DOCKER-INTERNAL",
    "DOCKER-ISOLATION-STAGE-1",
    "DOCKER-ISOLATION-STAGE-2",
];

/// Way of the clients of published ports: the option `firewall`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FirewallMode {
    /// Through netfilter if the host has foreign rules.
    #[default]
    Auto,
    Always,
    /// Like `Auto`, but without the input rules, as in Docker.
    Forward,
    Bypass,
}

impl FirewallMode {
    /// True if clients pass netfilter.
    pub fn filters(self, has_foreign_rules: bool) -> bool {
        match self {
            Self::Always => true,
            Self::Auto | Self::Forward => has_foreign_rules,
            Self::Bypass => false,
        }
    }

    /// True if the first packet of a new client passes the input hook.
    pub fn checks_input(self, has_input_rules: bool) -> bool {
        self.obeys_input_rules() && self.filters(has_input_rules)
    }

    /// True if the host's input rules apply to the clients.
    pub fn obeys_input_rules(self) -> bool {
        matches!(self, Self::Auto | Self::Always)
    }
}

/// What the operator's rules may concern.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForeignRules {
    /// IP versions with rules on the way of clients.
    pub families: Vec<Family>,
    /// IP versions with rules for the packets to programs of the host.
    pub input_families: Vec<Family>,
    /// True if there are IPv4 rules for the packets of the host's own processes.
    pub concern_processes: bool,
    /// True if NAT rules may change the destination of clients, or may have done so.
    pub may_redirect: bool,
}

impl Ruleset {
    /// Returns what the operator's rules may concern.
    pub fn foreign_rules(&self) -> ForeignRules {
        let is_local = |table: &Table, chain: &Chain| {
            table.sees(Family::Ipv4) && matches!(chain.hook, Some(Hook::Input | Hook::Output))
        };
        let is_dnat =
            |_: &Table, chain: &Chain| chain.is_nat && chain.hook == Some(Hook::Prerouting);
        // Redirected connections outlive their rule, so swarmnet's chains for them stay.
        let has_redirected = self
            .tables
            .iter()
            .any(|table| table.name == TABLE && table.chains.contains_key(REDIRECTS_CHAIN));
        ForeignRules {
            families: self.foreign_families(),
            input_families: Family::BOTH
                .into_iter()
                .filter(|family| self.has_input_rules(*family))
                .collect(),
            concern_processes: self.has_rules_in(is_local),
            may_redirect: has_redirected || self.unread.is_some() || self.has_rules_in(is_dnat),
        }
    }

    /// True if the operator has rules for the packets to programs of the host. Rules that cannot be read count.
    pub fn has_input_rules(&self, family: Family) -> bool {
        self.unread.is_some()
            || self
                .has_rules_in(|table, chain| table.sees(family) && chain.hook == Some(Hook::Input))
    }

    /// True if one of the selected chains has a rule of the operator, or the policy to drop.
    fn has_rules_in(&self, is_selected: impl Fn(&Table, &Chain) -> bool) -> bool {
        let bridges = self.engine_bridges();
        self.tables.iter().filter(|table| !table.is_managed()).any(|table| {
            let mut selected = table.chains.iter().filter(|(_, chain)| is_selected(table, chain));
            selected.any(|(name, chain)| {
                let mut rules = chain.rules.iter();
                chain.drops || rules.any(|rule| is_of_operator(table, name, rule, &bridges))
            })
        })
    }

    /// Returns the IP versions with foreign rules.
    pub fn foreign_families(&self) -> Vec<Family> {
        Family::BOTH.into_iter().filter(|family| !self.foreign(*family).is_empty()).collect()
    }

    /// Names the places with foreign rules. Rules that cannot be read count.
    pub fn foreign(&self, family: Family) -> Vec<String> {
        let bridges = self.engine_bridges();
        let mut places = Vec::new();
        for table in self.tables.iter().filter(|table| table.sees(family) && !table.is_managed()) {
            let has_accepts = self.has_accepts(table);
            let chains = table
                .chains
                .iter()
                .filter(|(name, chain)| is_foreign(table, name, chain, has_accepts, &bridges));
            places.extend(chains.map(|(name, _)| table.describe(name)));
        }
        places.extend(self.blackholes.contains(&family).then(|| "a blackhole route".to_owned()));
        let tc_filters = self.tc_filters.iter().filter(|filter| filter.families.contains(&family));
        places.extend(tc_filters.map(|filter| filter.name.clone()));
        places.extend(self.unread.iter().map(|why| format!("rules that cannot be read ({why})")));
        places
    }

    /// Names the chains `DOCKER-USER` that have rules, but that no rule calls.
    pub fn uncalled_user_chains(&self) -> Vec<String> {
        let uncalled =
            self.tables.iter().filter(|table| has_user_rules(table) && !calls_user_chain(table));
        uncalled.map(|table| table.describe(USER_CHAIN)).collect()
    }

    /// True if swarmnet's accepts are in this table of iptables, or are about to be.
    fn has_accepts(&self, table: &Table) -> bool {
        let calls = |target| {
            table
                .chains
                .get("FORWARD")
                .is_some_and(|forward| forward.rules.iter().any(|rule| rule.jumps_to(target)))
        };
        let engine = EngineRules {
            uses_nftables: self.tables.iter().any(|table| table.name == ENGINE_TABLE),
            has_own_chain: table.chains.contains_key(ENGINE_CHAIN),
            calls_user_chain: calls(USER_CHAIN),
            has_user_rules: has_user_rules(table),
        };
        engine.allows_accepts() || calls(OWN_CHAIN)
    }

    /// Returns the interfaces in the engine's own chains, which include bridges that a user has named.
    fn engine_bridges(&self) -> BTreeSet<String> {
        let chains = self.tables.iter().flat_map(|table| &table.chains);
        let own = chains.filter(|(name, _)| ENGINE_CHAINS.contains(&name.as_str()));
        let rules = own.flat_map(|(_, chain)| &chain.rules);
        rules.flat_map(|rule| rule.names(OutInterface)).map(|(name, _)| name.to_owned()).collect()
    }

    /// Returns the rules that the engine and swarmnet leave to the operator: the engine's own chains
    /// are empty, and a packet that returns from `DOCKER-USER` is accepted.
    #[must_use]
    pub fn of_operator(mut self) -> Self {
        let bridges = self.engine_bridges();
        self.tables.retain(|table| !table.is_managed());
        for table in self.tables.iter_mut().filter(|table| table.is_of_iptables) {
            for (name, chain) in &mut table.chains {
                if (table.name.as_str(), name.as_str()) == ("filter", "FORWARD") {
                    chain.rules.truncate(before_accepts(chain).len());
                    chain.drops = false;
                }
                chain.rules.retain(|rule| {
                    rule.jumps_to(USER_CHAIN) || !is_managed(&table.name, name, rule, &bridges)
                });
            }
        }
        self
    }
}

fn calls_user_chain(table: &Table) -> bool {
    table.chains.values().flat_map(|chain| &chain.rules).any(|rule| rule.jumps_to(USER_CHAIN))
}

fn has_user_rules(table: &Table) -> bool {
    table.is_of_iptables
        && table
            .chains
            .get(USER_CHAIN)
            .is_some_and(|chain| chain.rules.iter().any(|rule| rule.text != "-j RETURN"))
}

fn is_foreign(
    table: &Table,
    name: &str,
    chain: &Chain,
    has_accepts: bool,
    bridges: &BTreeSet<String>,
) -> bool {
    let is_on_the_way = match chain.hook {
        Some(Hook::Prerouting | Hook::Forward) => true,
        Some(Hook::Postrouting) => !chain.is_nat,
        Some(Hook::Input | Hook::Output) => false,
        None => name == USER_CHAIN,
    };
    let (rules, drops) = match (table.is_of_iptables, table.name.as_str(), name) {
        (true, "filter", "FORWARD") if has_accepts => (before_accepts(chain), false),
        _ => (chain.rules.as_slice(), chain.drops),
    };
    // Conntrack stores no connection of the fast path, so such an input rule would count none.
    let mut conditions = chain.rules.iter().flat_map(|rule| &rule.matches);
    conditions.any(|condition| condition.test == Test::ConnectionLimit)
        || is_on_the_way
            && (drops || rules.iter().any(|rule| is_of_operator(table, name, rule, bridges)))
}

fn is_of_operator(table: &Table, chain: &str, rule: &Rule, bridges: &BTreeSet<String>) -> bool {
    !(table.is_of_iptables
        && (is_managed(&table.name, chain, rule, bridges) || rule.text == "-j RETURN"))
}

/// Returns the rules of `FORWARD` that come, or will come, before swarmnet's accepts.
fn before_accepts(forward: &Chain) -> &[Rule] {
    let is_mark = |rule: &Rule| rule.jumps_to(USER_CHAIN) || rule.jumps_to(OWN_CHAIN);
    forward.rules.iter().rposition(is_mark).map_or(&forward.rules, |last| &forward.rules[..=last])
}

/// True for an iptables rule that the engine or swarmnet writes.
fn is_managed(table: &str, chain: &str, rule: &Rule, bridges: &BTreeSet<String>) -> bool {
    let is_managed_chain = |name: &str| name == OWN_CHAIN || ENGINE_CHAINS.contains(&name);
    let has_bridge = |field, is_negated| {
        rule.names(field).any(|(name, negated)| {
            negated == is_negated && (is_engine_bridge(name) || bridges.contains(name))
        })
    };
    match (table, chain, &rule.action) {
        (_, USER_CHAIN, _) => false,
        (_, _, Action::Jump(target)) if target == USER_CHAIN || is_managed_chain(target) => true,
        ("filter", "FORWARD", Action::Accept) => {
            has_bridge(InInterface, false) || has_bridge(OutInterface, false)
        }
        ("filter", "FORWARD", Action::Drop) => {
            has_bridge(InInterface, false) && has_bridge(OutInterface, false)
        }
        // Engine 28 shields the addresses of containers, and ports that are published on loopback.
        ("raw", "PREROUTING", Action::Drop) => {
            let is_loopback = rule.text.starts_with("-d 127.");
            let mut to = rule.ranges(NumberField::Destination);
            is_loopback
                || has_bridge(InInterface, true) && to.any(|range| range.start() == range.end())
        }
        ("nat", "POSTROUTING", _) => rule.text.ends_with("-j MASQUERADE"),
        _ => is_managed_chain(chain),
    }
}
