//! Pure: an nft table as a script, and its comparison with a listing.
//!
//! Each rule carries a comment made of its own text, so a listing is compared by comments: nft
//! prints rules in another form than the written text.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Write as _};
use std::net::IpAddr;

use serde_json::Value;

use super::diag_message::{AF_INET, AF_INET6};
use super::protocol::port_texts;

/// Name and elements of a set of ports.
pub(super) type PortSet = (String, BTreeSet<u16>);

/// Parts of a table that are compared with the kernel's.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) sets: Vec<PortSet>,
    /// Chain name and comment of each rule, in order.
    pub(super) rules: Vec<(String, String)>,
}

/// Version of IP; each has a table of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    Ipv4,
    Ipv6,
}

impl Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.pick("IPv4", "IPv6"))
    }
}

impl Family {
    pub const BOTH: [Self; 2] = [Self::Ipv4, Self::Ipv6];

    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::Ipv4 } else { Self::Ipv6 }
    }

    /// Returns the value for this version.
    pub fn pick<T>(self, ipv4: T, ipv6: T) -> T {
        if self == Self::Ipv4 { ipv4 } else { ipv6 }
    }

    /// Returns the name for nft.
    pub fn name(self) -> &'static str {
        self.pick("ip", "ip6")
    }

    /// Returns the address family of the kernel.
    pub(super) fn number(self) -> u8 {
        self.pick(AF_INET, AF_INET6)
    }

    /// Returns the script that removes a table, whether it exists or not.
    pub fn removal(self, table: &str) -> String {
        format!("add table {0} {table}\ndelete table {0} {table}\n", self.name())
    }
}

pub(super) struct Chain {
    /// nft has no quoted names, and each version reserves other words, such as `gateway`.
    pub(super) name: &'static str,
    /// Empty for a chain that only other chains call.
    pub(super) hook: &'static str,
    pub(super) rules: Vec<String>,
}

pub(super) struct Table {
    pub(super) family: Family,
    pub(super) name: &'static str,
    pub(super) sets: Vec<PortSet>,
    pub(super) chains: Vec<Chain>,
}

impl Table {
    /// Returns the table's line in `nft list tables`.
    pub(super) fn title(&self) -> String {
        format!("table {} {}", self.family.name(), self.name)
    }

    /// Returns the script that replaces any earlier table in one transaction.
    pub(super) fn script(&self) -> String {
        let mut text = self.family.removal(self.name);
        let _ = writeln!(text, "{} {{", self.title());
        text.extend(self.sets.iter().map(declaration));
        for chain in &self.chains {
            let _ = writeln!(text, "  chain {} {{", chain.name);
            if !chain.hook.is_empty() {
                let _ = writeln!(text, "    {}; policy accept;", chain.hook);
            }
            for rule in &chain.rules {
                let _ = writeln!(text, "    {rule} comment \"{}\"", comment(rule));
            }
            text.push_str("  }\n");
        }
        text.push_str("}\n");
        text
    }

    /// Returns the fingerprint of the intact table.
    pub(super) fn fingerprint(&self) -> Fingerprint {
        let rules =
            self.chains.iter().flat_map(|chain| chain.rules.iter().map(|rule| (chain.name, rule)));
        let rules = rules.map(|(chain, rule)| (chain.to_owned(), comment(rule))).collect();
        Fingerprint { sets: self.sets.clone(), rules }
    }
}

/// Returns the fingerprint of the output of `nft -j list table`; rules of other programs have no
/// comment.
pub(super) fn fingerprint_of(listing: &Value) -> Fingerprint {
    let all = |kind| items(&listing["nftables"]).filter_map(move |item| item.get(kind));
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Fingerprint {
        sets: all("set").map(|set| (text(&set["name"]), listed_ports(set))).collect(),
        rules: all("rule").map(|rule| (text(&rule["chain"]), text(&rule["comment"]))).collect(),
    }
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn listed_ports(set: &Value) -> BTreeSet<u16> {
    let port = |value: &Value| u16::try_from(value.as_u64()?).ok();
    let range = |element: &Value| {
        let (first, last) = element.get("range").map_or((element, element), |it| (&it[0], &it[1]));
        Some(port(first)?..=port(last)?)
    };
    items(&set["elem"]).filter_map(range).flatten().collect()
}

fn declaration((name, ports): &PortSet) -> String {
    let elements =
        (!ports.is_empty()).then(|| format!(" elements = {};", set_of(port_texts(ports))));
    format!(
        "  set {name} {{ type inet_service; flags interval;{} }}\n",
        elements.unwrap_or_default()
    )
}

/// Returns an anonymous set or map.
pub(super) fn set_of<T: Display>(elements: impl IntoIterator<Item = T>) -> String {
    let elements: Vec<_> = elements.into_iter().map(|element| element.to_string()).collect();
    format!("{{ {} }}", elements.join(", "))
}

/// Returns the comment of a rule: the FNV-1a hash of its text, which is stable over restarts and versions.
fn comment(rule: &str) -> String {
    let hash = rule.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    format!("swarmnet {hash:016x}")
}
