//! `swarmnet debug verify`.

use anyhow::ensure;
use swarmnet_diagnostics::text::debug::verify::DifferenceText;
use swarmnet_model::diagnostics::health::Difference;

use crate::cli::output::stdout;
use crate::cli::{DaemonQuery, Output};
use crate::command::api::ask;

pub(super) fn run(args: &DaemonQuery) -> anyhow::Result<()> {
    let differences: Vec<Difference> = ask(&args.daemon.socket, "POST /swarm/verify", &[])?;
    let mut out = stdout();
    match args.output.format {
        Output::Json => writeln!(out, "{}", serde_json::to_string_pretty(&differences)?)?,
        Output::Table => write!(out, "{}", DifferenceText(&differences))?,
    }
    ensure!(differences.is_empty(), "{} difference(s)", differences.len());
    Ok(())
}
