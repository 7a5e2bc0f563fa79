//! Pure: output of `nft --json list ruleset` → tables. Each version of nft adds expressions, so
//! whatever is not known here becomes [`Test::Unknown`] or [`Action::Unknown`], and no error.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::slice;

use serde_json::Value;

use super::ruleset::{
    Action, Hook, Match, NameField, NumberField, Rule, Table, Test, protocol_named, range_of,
};
use crate::netlink::family::Family;

/// Parts of the JSON of expressions that read the outgoing interface or the destination address.
const DESTINATION_FIELDS: [&str; 2] = [r#""key":"oif"#, r#""field":"daddr""#];
const IN_INTERFACE_FIELD: &str = r#""key":"iif"#;

/// Reads the tables of the families that see routed packets.
pub fn tables(listing: &Value) -> Vec<Table> {
    let mut tables = BTreeMap::new();
    for (kind, item) in list(&listing["nftables"]).iter().filter_map(tagged) {
        let family = text(&item["family"]);
        let name = text(&item["table"]);
        if !matches!((kind, family), ("chain" | "rule", "ip" | "ip6" | "inet" | "netdev")) {
            continue;
        }
        let table = tables.entry((family, name)).or_insert_with(|| empty_table(family, name));
        let chain = text(&item[if kind == "chain" { "name" } else { "chain" }]);
        let chain = table.chains.entry(chain.to_owned()).or_default();
        if kind == "chain" {
            chain.hook = Hook::named(text(&item["hook"]));
            chain.is_nat = item["type"] == "nat";
            chain.drops = item["policy"] == "drop";
        } else {
            chain.rules.extend(rules(item));
        }
    }
    for (kind, item) in list(&listing["nftables"]).iter().filter_map(tagged) {
        let is_dormant = list(&item["flags"]).iter().any(|flag| flag == "dormant");
        if kind == "table" && is_dormant {
            tables.remove(&(text(&item["family"]), text(&item["name"])));
        }
    }
    tables.into_values().collect()
}

fn empty_table(family: &str, name: &str) -> Table {
    Table {
        family: Family::BOTH.into_iter().find(|known| known.name() == family),
        name: name.to_owned(),
        title: format!("nft table {family} {name}"),
        is_of_iptables: false,
        chains: BTreeMap::new(),
    }
}

/// Reads a rule; a verdict map becomes a rule for each element.
fn rules(item: &Value) -> Vec<Rule> {
    let text = format!("handle {}", item["handle"]);
    // Older versions do not list the interface of a chain.
    let matches = Vec::from_iter((item["family"] == "netdev").then(|| Test::Unknown.into()));
    let mut rule = Rule { matches, action: Action::Continue, text };
    for statement in list(&item["expr"]) {
        match tagged(statement) {
            Some(("counter" | "log" | "mangle" | "flow" | "ct helper", _)) => {}
            Some(("ct count" | "meter" | "set", _))
                if statement.to_string().contains("ct count") =>
            {
                rule.matches.push(Test::ConnectionLimit.into());
            }
            Some(("limit" | "quota" | "meter" | "set", _)) => {
                rule.matches.push(Test::Unknown.into());
            }
            Some(("match", operand)) => {
                rule.matches.extend(matches_of(
                    &operand["left"],
                    &operand["op"],
                    &operand["right"],
                ));
            }
            Some(("vmap", operand)) if operand["data"]["set"].is_array() => {
                let of_element = |element: &Value| {
                    let key = matches_of(&operand["key"], &"==".into(), &element[0]);
                    let matches = [rule.matches.clone(), key].concat();
                    Rule { matches, action: action(&element[1]), text: rule.text.clone() }
                };
                return list(&operand["data"]["set"]).iter().map(of_element).collect();
            }
            Some(("vmap", operand)) => {
                rule.matches.push(unknown_test(&operand["key"]).into());
                return vec![Rule { action: Action::Unknown, ..rule }];
            }
            _ => return vec![Rule { action: action(statement), ..rule }],
        }
    }
    vec![rule]
}

fn action(statement: &Value) -> Action {
    match tagged(statement) {
        Some(("accept", _)) => Action::Accept,
        Some(("drop" | "reject", _)) => Action::Drop,
        Some(("return", _)) => Action::Return,
        Some(("continue", _)) => Action::Continue,
        Some(("notrack", _)) => Action::Notrack,
        Some(("jump", operand)) => Action::Jump(text(&operand["target"]).to_owned()),
        Some(("goto", operand)) => Action::Goto(text(&operand["target"]).to_owned()),
        _ => Action::Unknown,
    }
}

/// Reads a comparison. A field of a header also demands that the packet has this header.
fn matches_of(left: &Value, operator: &Value, right: &Value) -> Vec<Match> {
    let header =
        match text(&left.get("&").map_or(left, |operands| &operands[0])["payload"]["protocol"]) {
            "ip" => Some((NameField::Family, "ipv4")),
            "ip6" => Some((NameField::Family, "ipv6")),
            name @ ("tcp" | "udp" | "sctp" | "icmp" | "icmpv6") => {
                Some((NameField::Protocol, name))
            }
            _ => None,
        };
    let header = header.map(|(field, name)| Test::Name(field, vec![name.to_owned()]).into());
    let test = test(left, right).filter(|_| matches!(text(operator), "==" | "!=" | "in"));
    let own =
        Match { test: test.unwrap_or_else(|| unknown_test(left)), is_negated: operator == "!=" };
    header.into_iter().chain([own]).collect()
}

/// Returns the test for an expression, possibly a concatenation, whose result is not known.
fn unknown_test(expression: &Value) -> Test {
    let written = expression.to_string();
    if DESTINATION_FIELDS.iter().any(|field| written.contains(field)) {
        Test::UnknownDestination
    } else if written.contains(IN_INTERFACE_FIELD) {
        Test::UnknownInInterface
    } else {
        Test::Unknown
    }
}

fn test(left: &Value, right: &Value) -> Option<Test> {
    let elements = list(right.get("set").unwrap_or(right));
    let named = |field| Some(Test::Name(field, names(elements)?));
    let numbered =
        |field| Some(Test::Number(field, elements.iter().map(range).collect::<Option<_>>()?));
    let (kind, operand) = tagged(left)?;
    match (kind, text(operand.get("key").or(operand.get("field")).unwrap_or(&operand["result"]))) {
        ("meta", "iif" | "iifname") => named(NameField::InInterface),
        ("meta", "oif" | "oifname") => named(NameField::OutInterface),
        ("meta", "nfproto") => named(NameField::Family),
        ("meta", "l4proto") | ("payload", "protocol" | "nexthdr") => {
            let names = names(elements)?.iter().map(|name| protocol_named(name)).collect();
            Some(Test::Name(NameField::Protocol, names))
        }
        ("ct", "state") => named(NameField::State),
        ("ct", "status") if right == "dnat" => named(NameField::State),
        ("ct", "direction") => named(NameField::Direction),
        ("ct", "proto-dst") if operand["dir"] == "original" => numbered(NumberField::OriginalPort),
        ("fib", "type") if list(&operand["flags"]) == ["daddr"] => {
            named(NameField::DestinationType)
        }
        ("fib", "oif" | "check")
            if right.as_bool() == Some(false)
                && list(&operand["flags"]).contains(&"saddr".into()) =>
        {
            Some(Test::Abnormal)
        }
        ("payload", "saddr") => numbered(NumberField::Source),
        ("payload", "daddr") => numbered(NumberField::Destination),
        ("payload", "sport") => numbered(NumberField::SourcePort),
        ("payload", "dport") => numbered(NumberField::DestinationPort),
        _ => None,
    }
}

/// Reads names; `None` for a named set, whose elements are not listed.
fn names(elements: &[Value]) -> Option<Vec<String>> {
    let name = |element: &Value| {
        element.as_u64().map(|number| number.to_string()).or(element.as_str().map(str::to_owned))
    };
    elements.iter().map(|element| name(element).filter(|name| !name.starts_with('@'))).collect()
}

fn range(element: &Value) -> Option<RangeInclusive<u128>> {
    match tagged(element) {
        Some(("range", ends)) => Some(*range(&ends[0])?.start()..=*range(&ends[1])?.end()),
        Some(("prefix", operand)) => {
            range_of(&format!("{}/{}", text(&operand["addr"]), operand["len"]))
        }
        _ => range_of(element.to_string().trim_matches('"')),
    }
}

/// Returns the only key of an object, with its value.
fn tagged(value: &Value) -> Option<(&str, &Value)> {
    value.as_object()?.iter().next().map(|(key, value)| (key.as_str(), value))
}

/// Returns the elements of an array; nft prints a single element without brackets.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(slice::from_ref(value), Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
