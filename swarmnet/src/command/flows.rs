//! `swarmnet flows`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::thread::sleep;
use std::time::Duration;

use ipnetwork::IpNetwork;
use swarmnet_agent::debug::table;
use swarmnet_model::diagnostics::flows::{Flow, FlowId, Flows, Verdict};
use swarmnet_model::diagnostics::open_connections::OpenConnections;
use swarmnet_model::labels::policy::STACK;
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::short_list;

use super::api::ask;
use crate::cli::output::{plain, print_json_lines, print_names, stdout};
use crate::cli::{ListFormat, SwarmFlowsArgs};

const EVERY: Duration = Duration::from_secs(2);

pub(super) fn run(args: &SwarmFlowsArgs) -> anyhow::Result<()> {
    let mut before: Option<Flows> = None;
    loop {
        let now: Flows = ask(&args.query.daemon.socket, "GET /swarm/flows", &[])?;
        let mut shown =
            before.as_ref().map_or_else(|| now.clone(), |before| increase(before, &now));
        shown.flows.retain(|flow| is_wanted(args, flow));
        let pairs = BTreeSet::from_iter(shown.flows.iter().filter_map(|it| pair(&it.id)));
        shown.open.retain(|it| pairs.contains(&(&it.caller, &it.callee, it.port)));
        if before.is_none_or(|before| before.silent != now.silent)
            || !shown.flows.is_empty()
            || shown.lost > 0
        {
            match args.query.format() {
                ListFormat::JsonLines => print_json_lines(&shown.flows)?,
                ListFormat::Names => print_names(shown.flows.iter().map(|flow| &flow.id.caller))?,
                ListFormat::Json => writeln!(stdout(), "{}", serde_json::to_string(&shown)?)?,
                ListFormat::Table => write!(stdout(), "{}", FlowTable(&shown))?,
            }
            // The other formats name these nodes themselves.
            let is_list = matches!(args.query.format(), ListFormat::JsonLines | ListFormat::Names);
            if is_list && !shown.silent.is_empty() {
                eprintln!("! the flows of {} are missing", plain(&short_list(&shown.silent)));
            }
        }
        if !args.follow {
            return Ok(());
        }
        before = Some(now);
        sleep(EVERY);
    }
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

fn is_wanted(args: &SwarmFlowsArgs, flow: &Flow) -> bool {
    args.from.as_ref().is_none_or(|wanted| is_named(&flow.id.caller, wanted))
        && args.to.as_ref().is_none_or(|wanted| {
            is_named(&flow.id.callee, wanted) || flow.id.destination() == wanted
        })
        && !(args.denied && flow.id.verdict == Verdict::Allowed)
        && args.since.is_none_or(|since| u64::from(flow.seconds_ago) <= since.as_secs())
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

struct FlowTable<'a>(&'a Flows);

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
