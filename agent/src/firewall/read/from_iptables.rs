//! Pure: output of `iptables-save` → tables. `nft --json` hides most matches of such rules.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::ruleset::{
    Action, Chain, Hook, Match, NameField, NumberField, Rule, Table, Test, protocol_named, range_of,
};
use crate::netlink::family::Family;

/// Targets after which the next rule follows.
const NO_VERDICTS: [&str; 13] = [
    "LOG", "NFLOG", "MARK", "CONNMARK", "TCPMSS", "CHECKSUM", "TOS", "DSCP", "TTL", "HL", "SET",
    "TRACE", "CT",
];
/// Modules that match only by their options.
const PLAIN_MODULES: [&str; 9] =
    ["tcp", "udp", "sctp", "multiport", "iprange", "conntrack", "state", "addrtype", "comment"];

/// Reads the tables; `program` is the name under which users know them.
pub fn tables(program: &str, family: Family, listing: &str) -> Vec<Table> {
    let mut tables: Vec<Table> = Vec::new();
    for line in listing.lines() {
        if let Some(name) = line.strip_prefix('*') {
            tables.push(Table {
                family: Some(family),
                name: name.to_owned(),
                title: if name == "filter" {
                    program.into()
                } else {
                    format!("{program} -t {name}")
                },
                is_of_iptables: true,
                chains: BTreeMap::new(),
            });
        } else if let Some(table) = tables.last_mut() {
            add_line(table, line);
        }
    }
    tables
}

fn add_line(table: &mut Table, line: &str) {
    if let Some((name, policy)) = line.strip_prefix(':').and_then(|rest| rest.split_once(' ')) {
        let chain = Chain {
            hook: Hook::named(name).filter(|_| !policy.starts_with('-')),
            is_nat: table.name == "nat",
            drops: policy.starts_with("DROP"),
            rules: Vec::new(),
        };
        table.chains.insert(name.to_owned(), chain);
    } else if let Some((name, text)) =
        line.strip_prefix("-A ").and_then(|rest| rest.split_once(' '))
    {
        let rule = rule(table, text);
        table.chains.entry(name.to_owned()).or_default().rules.push(rule);
    }
}

fn rule(table: &Table, text: &str) -> Rule {
    let words = words(text);
    let mut rule = Rule { matches: Vec::new(), action: Action::Continue, text: text.to_owned() };
    let mut is_negated = false;
    for option in words.chunk_by(|_, next| !next.starts_with(['-', '!'])) {
        match *option {
            ["!"] | ["--comment", ..] => {}
            ["-m", module] if PLAIN_MODULES.contains(&module) => {}
            ["-g", chain] => return Rule { action: Action::Goto(chain.to_owned()), ..rule },
            ["-j", "CT"] if words.contains(&"--notrack") => {
                return Rule { action: Action::Notrack, ..rule };
            }
            ["-j", target] => return Rule { action: action(table, target), ..rule },
            _ => {
                rule.matches.push(Match { test: test(option).unwrap_or(Test::Unknown), is_negated })
            }
        }
        is_negated = option == ["!"];
    }
    rule
}

/// Splits a rule at the spaces outside of quotes.
fn words(text: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let is_gap = |letter: char| {
        is_quoted ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        letter == ' ' && !is_quoted
    };
    text.split(is_gap).filter(|word| !word.is_empty()).collect()
}

fn action(table: &Table, target: &str) -> Action {
    match target {
        "ACCEPT" => Action::Accept,
        "DROP" | "REJECT" => Action::Drop,
        "RETURN" => Action::Return,
        "NOTRACK" => Action::Notrack,
        _ if table.chains.contains_key(target) => Action::Jump(target.to_owned()),
        _ if NO_VERDICTS.contains(&target) => Action::Continue,
        _ => Action::Unknown,
    }
}

fn test(option: &[&str]) -> Option<Test> {
    let names = |list: &str| list.split(',').map(str::to_ascii_lowercase).collect();
    let numbers = |field, list: &str, dash| {
        Some(Test::Number(
            field,
            list.split(',').map(|item| range(item, dash)).collect::<Option<_>>()?,
        ))
    };
    Some(match *option {
        ["-i", name] => Test::Name(NameField::InInterface, vec![name.replace('+', "*")]),
        ["-o", name] => Test::Name(NameField::OutInterface, vec![name.replace('+', "*")]),
        ["-p", name] => Test::Name(NameField::Protocol, vec![protocol_named(name)]),
        ["--ctstate" | "--state", list] => Test::Name(NameField::State, names(list)),
        ["--ctdir", name] => Test::Name(NameField::Direction, names(name)),
        ["--dst-type", list] => Test::Name(NameField::DestinationType, names(list)),
        ["-s" | "--src-range", list] => numbers(NumberField::Source, list, '-')?,
        ["-d" | "--dst-range", list] => numbers(NumberField::Destination, list, '-')?,
        ["--sport" | "--sports", list] => numbers(NumberField::SourcePort, list, ':')?,
        ["--dport" | "--dports", list] => numbers(NumberField::DestinationPort, list, ':')?,
        ["--ctorigdstport", list] => numbers(NumberField::OriginalPort, list, ':')?,
        ["--tcp-flags", mask, set] => Test::TcpFlags { mask: names(mask), set: names(set) },
        ["-m", "rt"] => Test::Abnormal,
        ["-m", "connlimit"] => Test::ConnectionLimit,
        ["--match-set", _, directions] if directions.contains("dst") => Test::UnknownDestination,
        ["--dst-group" | "--physdev-out" | "--ctreplsrc", ..] => Test::UnknownDestination,
        _ => return None,
    })
}

fn range(text: &str, dash: char) -> Option<RangeInclusive<u128>> {
    let (first, last) = text.split_once(dash).unwrap_or((text, text));
    Some(*range_of(first)?.start()..=*range_of(last)?.end())
}
