//! Pure: the selection and the table of `swarmnet debug flows`.

use std::collections::BTreeMap;

use swarmnet_model::diagnostics::query::{Party, Traffic};

use crate::text::table;

/// Table of flows, in the order of [`since`].
pub struct Flows(pub Vec<Traffic>);

/// Returns the traffic since the last output, without idle flows. Flows with the most dropped packets come first,
/// then those with the most bytes.
pub fn since(before: &BTreeMap<String, Traffic>, now: &[Traffic]) -> Vec<Traffic> {
    let new = now.iter().map(|flow| {
        let Some(old) = before.get(&flow.counted_by) else {
            return flow.clone();
        };
        Traffic {
            connections: flow.connections.saturating_sub(old.connections),
            bytes: flow.bytes.saturating_sub(old.bytes),
            dropped: flow.dropped.saturating_sub(old.dropped),
            ..flow.clone()
        }
    });
    let mut new: Vec<_> = new.filter(|f| f.connections + f.bytes + f.dropped > 0).collect();
    new.sort_by_key(|flow| std::cmp::Reverse((flow.dropped, flow.bytes, flow.connections)));
    new
}

impl std::fmt::Display for Flows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let row = |flow: &Traffic| {
            let why = if flow.dropped > 0 { flow.why.clone() } else { String::new() };
            let numbers = [flow.connections, flow.bytes, flow.dropped].map(|n| n.to_string());
            let to = if flow.to == Party::clients() { "clients" } else { &flow.to.name };
            let mut row = vec![flow.from.name.clone(), to.to_owned()];
            row.extend(numbers);
            row.push(why);
            row
        };
        let rows: Vec<_> = self.0.iter().map(row).collect();
        table::write(f, &["FROM", "TO", "CONNECTIONS", "BYTES", "DROPPED", "BECAUSE"], &rows)
    }
}
