//! Pure: an nft table as a script, and its comparison with a listing.
//!
//! Each rule carries a comment made of its own text, so a listing is compared by comments: nft
//! prints rules in another form than the written text.
//!
//! No set contains a range. Linux 6.18 fills such a set only after it has activated the new rules, so packets
//! would meet an empty set whenever the table is replaced.

use std::collections::BTreeSet;
use std::fmt::{Display, Write as _};

use serde_json::Value;

use crate::netlink::family::Family;
use crate::netlink::protocol::port_ranges;

/// Length from which a range of ports is compared by its ends, which keeps the listing of the rules short.
const LONG_RANGE_PORTS: usize = 256;
/// One rule may compare all long ranges, and the kernel limits the length of a rule.
const LONG_RANGES_MAX: usize = 16;

/// Name and elements of a set of ports.
pub(super) type PortSet = (String, BTreeSet<u16>);

/// Parts of a table that are compared with the kernel's.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) sets: Vec<PortSet>,
    /// Chain name and comment of each rule, in order.
    pub(super) rules: Vec<(String, String)>,
}

impl Family {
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
    items(&set["elem"]).filter_map(port).collect()
}

fn declaration((name, ports): &PortSet) -> String {
    let elements = (!ports.is_empty()).then(|| format!(" elements = {};", set_of(ports)));
    format!("  set {name} {{ type inet_service;{} }}\n", elements.unwrap_or_default())
}

/// Returns the values that together match some ports: each long range, and one set for the rest.
pub(super) fn port_values(ports: &BTreeSet<u16>) -> Vec<String> {
    let mut values = Vec::new();
    let mut rest = Vec::new();
    for (first, last) in port_ranges(ports) {
        if (first..=last).len() >= LONG_RANGE_PORTS && values.len() < LONG_RANGES_MAX {
            values.push(format!("{first}-{last}"));
        } else {
            rest.extend(first..=last);
        }
    }
    values.extend((!rest.is_empty()).then(|| set_of(rest)));
    values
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

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::process::Command;

    use nix::sched::{CloneFlags, unshare};

    use super::*;

    #[test]
    fn only_long_ranges_stay_ranges() {
        let ports = [80, 8080, 8081].into_iter().chain(10_000..=20_000).collect();
        assert_eq!(port_values(&ports), ["10000-20000", "{ 80, 8080, 8081 }"]);
    }

    #[test]
    #[ignore = "needs root; run by make test"]
    #[expect(clippy::disallowed_methods, reason = "the test runs nft in its own namespace")]
    fn sets_match_while_the_table_is_replaced() {
        let ports = BTreeSet::from([80, 8080, 8081]);
        let rules = vec![
            "udp dport != @ports drop".to_owned(),
            format!("udp dport != {} drop", port_values(&ports)[0]),
        ];
        let table = Table {
            family: Family::Ipv4,
            name: "replaced",
            sets: vec![("ports".to_owned(), ports)],
            chains: vec![Chain { name: "sent", hook: "type filter hook output priority 0", rules }],
        };
        let count_drops = move || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            assert!(
                Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success()
            );
            let socket = UdpSocket::bind("127.0.0.1:8080").unwrap();
            let repeat = r#"for _ in $(seq 100); do echo "$0" | nft -f - || exit; done"#;
            let mut writer =
                Command::new("sh").args(["-c", repeat, &table.script()]).spawn().unwrap();
            let mut drops = 0;
            while writer.try_wait().unwrap().is_none() {
                drops += usize::from(socket.send_to(b"x", "127.0.0.1:8080").is_err());
            }
            assert!(writer.wait().unwrap().success());
            drops
        };
        assert_eq!(std::thread::spawn(count_drops).join().unwrap(), 0);
    }
}
