//! Pure: the selection and the table of `swarmnet flows`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use ipnetwork::IpNetwork;
use swarmnet_model::diagnostics::flows::{Flow, FlowId, Flows, OTHER_CLIENTS, Verdict};
use swarmnet_model::diagnostics::open_connections::OpenConnections;
use swarmnet_model::labels::policy::STACK;
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::{closest, short_list};

use super::table;

/// Most clients of a published port that are listed by address, unless the filter names the caller.
const LISTED_CLIENTS_MAX: usize = 10;
/// Length of the id of a node, which is the slot of a global service's task.
const NODE_ID_LENGTH: usize = 25;

/// Conditions that a flow must meet to be shown.
pub struct Filter {
    /// Name of the caller: a service, with or without its stack, a stack or a standalone container. Or the
    /// address or prefix of a client.
    pub from: Option<String>,
    /// The same for the callee, or an external name, address or prefix.
    pub to: Option<String>,
    /// True to leave out the flows that policies allow.
    pub denied: bool,
    /// Longest time since a flow was last seen.
    pub since: Option<Duration>,
}

impl Filter {
    /// Checks that the filter names something, because an empty table would say that it has no traffic.
    ///
    /// # Errors
    /// The name of a task, or a name that the swarm does not know.
    pub fn check(&self, flows: &Flows) -> Result<(), String> {
        let ends = flows.flows.iter().flat_map(|flow| [&flow.id.caller, &flow.id.callee]);
        let names: BTreeSet<&str> = ends.chain(&flows.names).map(String::as_str).collect();
        for (option, wanted) in [("--from", &self.from), ("--to", &self.to)] {
            let Some(wanted) = wanted else { continue };
            let is_known = |wanted: &str| names.iter().any(|name| is_named(name, wanted));
            if is_known(wanted) || wanted == OTHER_CLIENTS || wanted.parse::<IpNetwork>().is_ok() {
                continue;
            }
            if let Some(service) = service_of_task(wanted).filter(|service| is_known(service)) {
                return Err(format!(
                    "flows are counted by service, not by task: use {option} {service}"
                ));
            }
            // Any DNS name may be called later.
            let is_looked_up = flows.flows.iter().any(|flow| flow.id.destination() == wanted);
            if option == "--to" && (is_looked_up || wanted.contains('.')) {
                continue;
            }
            let parts = names.iter().copied().flat_map(|name| name.splitn(2, ['_', '/']));
            let hint = match closest(wanted, names.iter().copied().chain(parts)) {
                Some(meant) => format!("did you mean {meant}?"),
                None => "see `docker service ls`".to_owned(),
            };
            return Err(format!("no service, stack or container is named {wanted}; {hint}"));
        }
        Ok(())
    }
}

/// Returns the service in a name such as `web.2`, with or without the id of the task.
fn service_of_task(name: &str) -> Option<&str> {
    let mut parts = name.split('.');
    let service = parts.next()?;
    let slot = parts.next()?;
    (slot.parse::<u64>().is_ok() || slot.len() == NODE_ID_LENGTH).then_some(service)
}

/// Returns the wanted flows, with only what was counted since the answer `before`.
pub fn select(filter: &Filter, before: Option<&Flows>, now: &Flows) -> Flows {
    let mut shown = before.map_or_else(|| now.clone(), |before| increase(before, now));
    shown.flows.retain(|flow| is_wanted(filter, flow));
    if filter.from.is_none() {
        shown.flows = sum_small_clients(shown.flows);
    }
    shown.names.clear();
    let pairs = BTreeSet::from_iter(shown.flows.iter().filter_map(|flow| flow.id.tcp_call()));
    shown.open.retain(|it| pairs.contains(&(&it.caller, &it.callee, it.port)));
    shown
}

/// Adds all but the largest clients of each published port to its other clients.
fn sum_small_clients(mut flows: Vec<Flow>) -> Vec<Flow> {
    flows.sort_by_key(|flow| Reverse((flow.bytes, flow.connections)));
    let mut listed = BTreeMap::<FlowId, usize>::new();
    let mut sums = BTreeMap::<FlowId, Flow>::new();
    for mut flow in flows {
        if flow.id.is_of_clients() && flow.id.caller != OTHER_CLIENTS {
            let others = FlowId { caller: OTHER_CLIENTS.to_owned(), ..flow.id.clone() };
            let count = listed.entry(others.clone()).or_default();
            *count += 1;
            if *count > LISTED_CLIENTS_MAX {
                flow.id = others;
            }
        }
        sums.entry(flow.id.clone()).and_modify(|sum| sum.absorb(&flow)).or_insert(flow);
    }
    sums.into_values().collect()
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
        names: BTreeSet::new(),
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
                id.tcp_call()
                    .and_then(|call| open.get(&call).copied())
                    .into_iter()
                    .flat_map(open_columns),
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

    fn filter(from: Option<&str>, to: Option<&str>) -> Filter {
        Filter { from: from.map(Into::into), to: to.map(Into::into), denied: false, since: None }
    }

    #[test]
    fn a_filter_that_names_nothing_is_an_error() {
        let flows = Flows { names: ["plat_worker".to_owned()].into(), ..Flows::default() };
        for known in ["worker", "plat", "plat_worker", "192.0.2.1", "fd00::/8"] {
            assert_eq!(filter(Some(known), Some(known)).check(&flows), Ok(()));
        }
        assert_eq!(filter(None, Some("worker.example.com")).check(&flows), Ok(()));
        for (from, to, end) in [
            (Some("wroker"), None, "did you mean worker?"),
            (Some("plat_worker.2"), None, "use --from plat_worker"),
            (Some("example.com"), None, "see `docker service ls`"),
            (None, Some("worker.2.abc"), "use --to worker"),
            (None, Some("nothing"), "see `docker service ls`"),
        ] {
            let error = filter(from, to).check(&flows).unwrap_err();
            assert!(error.ends_with(end), "{error}");
        }
    }

    #[test]
    fn small_clients_are_summed_unless_the_filter_names_them() {
        let client = |number: u64| {
            let id = FlowId {
                name: None,
                caller: format!("192.0.2.{number}"),
                callee: "web".into(),
                port: 80,
                protocol: "tcp".into(),
                verdict: Verdict::Allowed,
            };
            Flow { id, connections: 1, refused: 0, bytes: number, seconds_ago: 0 }
        };
        let flows = Flows { flows: (1..=13).map(client).collect(), ..Flows::default() };
        let shown = select(&filter(None, None), None, &flows).flows;
        assert_eq!(shown.len(), LISTED_CLIENTS_MAX + 1);
        let others = shown.last().unwrap();
        assert_eq!((&*others.id.caller, others.connections, others.bytes), (OTHER_CLIENTS, 3, 6));
        assert_eq!(select(&filter(Some("192.0.2.1"), None), None, &flows).flows, [client(1)]);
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
