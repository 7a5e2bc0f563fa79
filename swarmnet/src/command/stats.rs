//! `swarmnet stats`.

use std::io::IsTerminal as _;

use anyhow::ensure;
use swarmnet_diagnostics::text::stats::{NODE_HEADER, header, node_row, row};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::diagnostics::usage::SwarmUsage;
use swarmnet_model::name::short_list;

use super::api::ask;

use crate::cli::output::{print_rows, stdout};
use crate::cli::{ListFormat, StatsArgs};

pub(super) fn run(args: &StatsArgs) -> anyhow::Result<()> {
    let service = args.service.as_deref().unwrap_or_default();
    let request = format!("GET /swarm/stats?service={}", escaped(service));
    let SwarmUsage { usage, nodes, silent } = ask(&args.query.daemon.socket, &request, &[])?;
    let format = args.query.format();
    if !args.nodes {
        let has_limits = usage.iter().any(|service| !service.bandwidth.is_empty());
        print_rows(format, &usage, &header(has_limits), |service| row(service, has_limits))?;
    }
    // Scripts read the table of services line by line, so only a terminal gets both tables.
    let shows_both = !args.nodes
        && !nodes.is_empty()
        && matches!(format, ListFormat::Table)
        && std::io::stdout().is_terminal();
    if shows_both {
        writeln!(stdout())?;
    }
    if args.nodes || shows_both {
        print_rows(format, &nodes, &NODE_HEADER, node_row)?;
    }
    ensure!(silent.is_empty(), "no response from {}: see `swarmnet status`", short_list(&silent));
    Ok(())
}
