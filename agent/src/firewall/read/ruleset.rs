//! Pure: tables, chains and rules of netfilter, in one form for iptables and nft.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use ipnetwork::IpNetwork;

use super::tc::TcFilter;
use crate::firewall::write::nft::ENGINE_TABLE;
use crate::netlink::family::Family;

/// Rules of a host.
#[derive(Clone, Debug, Default)]
pub struct Ruleset {
    pub tables: Vec<Table>,
    /// IP versions with a route or a routing rule that discards packets.
    pub blackholes: Vec<Family>,
    /// Filters on the uplinks. They are added by callers that know the uplinks, for diagnosis.
    pub tc_filters: Vec<TcFilter>,
    /// Reason why some rules could not be read.
    pub unread: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Table {
    /// `None` for both IP versions.
    pub family: Option<Family>,
    pub name: String,
    /// Name for users, such as `ip6tables` or `nft table inet filter`.
    pub title: String,
    pub is_of_iptables: bool,
    pub chains: BTreeMap<String, Chain>,
}

#[derive(Clone, Debug, Default)]
pub struct Chain {
    /// `None` for a chain that only other chains call.
    pub hook: Option<Hook>,
    pub is_nat: bool,
    /// True if the policy is drop.
    pub drops: bool,
    pub rules: Vec<Rule>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hook {
    /// Also ingress.
    Prerouting,
    Input,
    Forward,
    Output,
    /// Also egress.
    Postrouting,
}

#[derive(Clone, Debug)]
pub struct Rule {
    pub matches: Vec<Match>,
    pub action: Action,
    /// Arguments of iptables, or the handle in nft.
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Match {
    pub test: Test,
    pub is_negated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Test {
    /// The field has one of the names; a final `*` stands for any rest.
    Name(NameField, Vec<String>),
    /// The field lies in one of the ranges; see [`number_of`] for addresses.
    Number(NumberField, Vec<RangeInclusive<u128>>),
    /// Of the TCP flags in `mask`, exactly those in `set` are set.
    TcpFlags { mask: Vec<String>, set: Vec<String> },
    /// Match that no ordinary packet meets: an IPv6 routing header, or a source without a route.
    Abnormal,
    /// Limit of connections, whose result is not known. It counts only those that conntrack has stored.
    ConnectionLimit,
    /// Match whose result is not known, such as a rate limit or a named set.
    Unknown,
    /// Such a match on the destination address or the outgoing interface, which a DNAT changes.
    UnknownDestination,
    /// Such a match on the incoming interface, which a DNAT changes for the replies.
    UnknownInInterface,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameField {
    InInterface,
    OutInterface,
    /// `ipv4` or `ipv6`.
    Family,
    Protocol,
    /// State and status in conntrack, such as `new` and `dnat`.
    State,
    /// `original` or `reply`.
    Direction,
    /// `local` or `unicast`.
    DestinationType,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberField {
    Source,
    Destination,
    SourcePort,
    DestinationPort,
    /// Destination port of the connection before DNAT.
    OriginalPort,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Counts, logs or marks.
    Continue,
    Accept,
    /// Drops or rejects.
    Drop,
    Return,
    Jump(String),
    Goto(String),
    Notrack,
    /// Action after which the packet's way is not known, such as DNAT or a queue.
    Unknown,
}

impl Table {
    pub fn sees(&self, family: Family) -> bool {
        self.family.is_none_or(|own| own == family)
    }

    /// True for an nft table of swarmnet or of the engine.
    pub fn is_managed(&self) -> bool {
        matches!(self.name.as_str(), "swarmnet" | "swarmnet-no-routing" | ENGINE_TABLE)
    }

    /// Returns the name of a chain for users.
    pub fn describe(&self, chain: &str) -> String {
        format!("chain {chain} of {}", self.title)
    }
}

impl Hook {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().as_str() {
            "prerouting" | "ingress" => Self::Prerouting,
            "input" => Self::Input,
            "forward" => Self::Forward,
            "output" => Self::Output,
            "postrouting" | "egress" => Self::Postrouting,
            _ => return None,
        })
    }
}

impl Rule {
    pub fn jumps_to(&self, chain: &str) -> bool {
        matches!(&self.action, Action::Jump(target) if target == chain)
    }

    /// Returns the names that the rule compares a field with, each with true if negated.
    pub fn names(&self, field: NameField) -> impl Iterator<Item = (&str, bool)> {
        let lists = self.matches.iter().filter_map(move |condition| {
            let Test::Name(tested, names) = &condition.test else { return None };
            (*tested == field)
                .then(|| names.iter().map(|name| (name.as_str(), condition.is_negated)))
        });
        lists.flatten()
    }

    /// Returns the ranges that the rule compares a field with.
    pub fn ranges(&self, field: NumberField) -> impl Iterator<Item = &RangeInclusive<u128>> {
        let lists = self.matches.iter().filter_map(move |condition| {
            let Test::Number(tested, ranges) = &condition.test else { return None };
            (*tested == field).then_some(ranges)
        });
        lists.flatten()
    }
}

impl From<Test> for Match {
    fn from(test: Test) -> Self {
        Self { test, is_negated: false }
    }
}

/// True if a name fits the pattern of a [`Test::Name`].
pub fn fits(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}

/// Returns an address as a number; IPv4 addresses are mapped into IPv6.
pub fn number_of(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// Reads a number, an address or a prefix.
pub(super) fn range_of(text: &str) -> Option<RangeInclusive<u128>> {
    if let Ok(number) = text.parse() {
        return Some(number..=number);
    }
    let prefix: IpNetwork = text.parse().ok()?;
    Some(number_of(prefix.network())..=number_of(prefix.broadcast()))
}

/// Returns the name of a protocol that a host without `/etc/protocols` prints as a number.
pub(super) fn protocol_named(text: &str) -> String {
    text.parse().map_or(text, |number| crate::netlink::protocol::protocol_name(number)).to_owned()
}
