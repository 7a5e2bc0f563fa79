//! Pure: the selection and the table of `swarmnet flows`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use ipnetwork::IpNetwork;
use swarmnet_model::diagnostics::flows::{Flow, FlowId, Flows, Verdict};
use swarmnet_model::diagnostics::open_connections::OpenConnections;
use swarmnet_model::labels::policy::STACK;
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::short_list;

use super::table;

/// Conditions that a flow must meet to be shown.
pub struct Filter {
    /// Name of the caller: a service, with or without its stack, a stack or a standalone container.
    pub from: Option<String>,
    /// The same for the callee, or an external name, address or prefix.
    pub to: Option<String>,
    /// True to leave out the flows that policies allow.
    pub denied: bool,
    /// Longest time since a flow was last seen.
    pub since: Option<Duration>,
}

/// Returns the wanted flows, with only what was counted since the answer `before`.
pub fn select(filter: &Filter, before: Option<&Flows>, now: &Flows) -> Flows {
    let mut shown = before.map_or_else(|| now.clone(), |before| increase(before, now));
    shown.flows.retain(|flow| is_wanted(filter, flow));
    let pairs = BTreeSet::from_iter(shown.flows.iter().filter_map(|it| pair(&it.id)));
    shown.open.retain(|it| pairs.contains(&(&it.caller, &it.callee, it.port)));
    shown
}

/// Returns what was counted between two answers.
fn increase(before: &Flows, now: &Flows) -> Flows {
    let old: BTreeMap<&FlowId, &Flow> = before.flows.iter().map(|flow| (&flow.id, flow)).collect();
    let flows = now.flows.iter().filter_map(|flow| {
        let Some(old) = old.get(&flow.id) else { return Some(flow.clone()) };
        let (connections, bytes) = (
            flow.connections.saturating_sub(old.connections),
            flow.bytes.saturating_sub(old.bytes),
        );
        let refused = flow.refused.saturating_sub(old.refused);
        (connections > 0 || bytes > 0).then(|| Flow { connections, refused, bytes, ..flow.clone() })
    });
    Flows {
        flows: flows.collect(),
        lost: now.lost.saturating_sub(before.lost),
        silent: now.silent.clone(),
        counted_seconds: now.counted_seconds.clone(),
        open: now.open.clone(),
    }
}

fn is_wanted(filter: &Filter, flow: &Flow) -> bool {
    filter.from.as_ref().is_none_or(|wanted| is_named(&flow.id.caller, wanted))
        && filter.to.as_ref().is_none_or(|wanted| {
            is_named(&flow.id.callee, wanted) || flow.id.destination() == wanted
        })
        && !(filter.denied && flow.id.verdict == Verdict::Allowed)
        && filter.since.is_none_or(|since| u64::from(flow.seconds_ago) <= since.as_secs())
}

fn is_named(name: &str, wanted: &str) -> bool {
    if let (Ok(address), Ok(prefix)) = (name.parse(), wanted.parse::<IpNetwork>()) {
        return prefix.contains(address);
    }
    name.strip_suffix(wanted)
        .is_some_and(|before| before.is_empty() || before.ends_with(['_', '/']))
        || name
            .strip_prefix(wanted.trim_start_matches(STACK))
            .is_some_and(|rest| rest.starts_with('_'))
}

/// Returns caller, callee and port of a flow that can have open connections.
fn pair(id: &FlowId) -> Option<(&String, &String, u16)> {
    (id.protocol == "tcp" && id.verdict != Verdict::Denied)
        .then_some((&id.caller, &id.callee, id.port))
}

fn open_columns(open: &OpenConnections) -> [String; 3] {
    let rtt = format!("{:.2} ms", f64::from(open.rtt_us) / 1e3);
    [open.connections.to_string(), rtt, format!("{} of {}", open.retransmissions, open.segments)]
}

/// Table of flows, with notes about those that are missing.
pub struct FlowTable<'a>(pub &'a Flows);

impl fmt::Display for FlowTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let open = BTreeMap::from_iter(
            self.0.open.iter().map(|it| ((&it.caller, &it.callee, it.port), it)),
        );
        let row = |Flow { id, connections, bytes, seconds_ago, .. }: &Flow| {
            let mut row = vec![
                id.caller.clone(),
                id.callee.clone(),
                id.port_text(),
                id.verdict.as_str().to_owned(),
                connections.to_string(),
                bytes.to_string(),
                format!("{} ago", duration_text(Duration::from_secs((*seconds_ago).into()))),
            ];
            row.extend(
                pair(id).and_then(|it| open.get(&it).copied()).into_iter().flat_map(open_columns),
            );
            row
        };
        let rows: Vec<_> = self.0.by_name().iter().map(row).collect();
        let mut head =
            vec!["CALLER", "CALLEE", "PORT", "VERDICT", "CONNECTIONS", "BYTES", "LAST SEEN"];
        if !open.is_empty() {
            head.extend(["OPEN", "RTT", "RETRANSMISSIONS"]);
        }
        table::write(f, &head, &rows)?;
        if self.0.lost > 0 {
            writeln!(f, "! {} connections are missing: the counters were full", self.0.lost)?;
        }
        if !self.0.silent.is_empty() {
            writeln!(
                f,
                "! the flows of {} are missing: down, or no response; see `swarmnet status`",
                short_list(&self.0.silent)
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_names_whole_parts() {
        let names = ["shop_db", "shopping_mongodb", "container/db", "10.1.2.3"];
        for (wanted, found) in [
            ("db", "shop_db container/db"),
            ("shop", "shop_db"),
            ("stack/shop", "shop_db"),
            ("10.1.0.0/16", "10.1.2.3"),
            ("10.1.2.30", ""),
        ] {
            assert_eq!(
                names
                    .into_iter()
                    .filter(|name| is_named(name, wanted))
                    .collect::<Vec<_>>()
                    .join(" "),
                found
            );
        }
    }

    #[test]
    fn follow_prints_only_what_is_new() {
        let flows = |counts: &[(u16, u64)], lost| {
            let id = |port| FlowId {
                name: None,
                caller: "a".into(),
                callee: "b".into(),
                port,
                protocol: "tcp".into(),
                verdict: Verdict::Denied,
            };
            let flows = counts.iter().map(|&(port, connections)| Flow {
                refused: 0,
                id: id(port),
                connections,
                bytes: 0,
                seconds_ago: 0,
            });
            Flows { flows: flows.collect(), lost, ..Flows::default() }
        };
        assert_eq!(
            increase(&flows(&[(1, 5), (2, 5)], 1), &flows(&[(1, 5), (2, 7), (3, 1)], 4)),
            flows(&[(2, 2), (3, 1)], 3)
        );
    }
}
