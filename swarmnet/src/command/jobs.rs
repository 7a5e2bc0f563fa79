//! `swarmnet jobs`.

use swarmnet_diagnostics::text::jobs::{HEADER, row};
use swarmnet_model::Clock as _;
use swarmnet_model::diagnostics::activity::ListedJob;

use super::api::ask;
use crate::cli::ListQuery;
use crate::cli::output::print_rows;
use crate::clock::SystemClock;

pub(super) fn run(query: &ListQuery) -> anyhow::Result<()> {
    let jobs: Vec<ListedJob> = ask(&query.daemon.socket, "GET /swarm/jobs", &[])?;
    let now = SystemClock.now();
    print_rows(query.format(), &jobs, &HEADER, |job| row(job, now))
}
