//! `swarmnet debug verify`.

use anyhow::ensure;
use swarmnet_model::diagnostics::health::Difference;

use crate::cli::output::stdout;
use crate::cli::{DaemonQuery, Output};
use crate::command::api::ask;

pub(super) fn run(args: &DaemonQuery) -> anyhow::Result<()> {
    let differences: Vec<Difference> = ask(&args.daemon.socket, "POST /swarm/verify", &[])?;
    let mut out = stdout();
    match args.output.format {
        Output::Json => writeln!(out, "{}", serde_json::to_string_pretty(&differences)?)?,
        Output::Table => {
            for Difference { between, what } in &differences {
                writeln!(out, "✗ {}: {what}", between.as_str())?;
            }
            if differences.is_empty() {
                writeln!(out, "✓ managers, node, kernel and containers agree")?;
            }
        }
    }
    ensure!(differences.is_empty(), "{} difference(s)", differences.len());
    Ok(())
}
