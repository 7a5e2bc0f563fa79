//! `swarmnet status --since`.

use std::time::Duration;

use swarmnet_diagnostics::text::history::{HEADER, row};
use swarmnet_model::diagnostics::activity::HistoryEntry;

use super::api::ask;
use crate::cli::output::{print_names, print_rows};
use crate::cli::{ListFormat, ListQuery};

pub(super) fn run(query: &ListQuery, period: Duration) -> anyhow::Result<()> {
    let request = format!("GET /swarm/history?seconds={}", period.as_secs());
    let entries: Vec<HistoryEntry> = ask(&query.daemon.socket, &request, &[])?;
    if query.format() == ListFormat::Names {
        return Ok(print_names(entries.iter().map(|entry| &entry.subject))?);
    }
    print_rows(query.format(), &entries, &HEADER, row)
}
