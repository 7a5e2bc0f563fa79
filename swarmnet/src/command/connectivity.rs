//! `swarmnet connectivity test`: asks the managers, through this node's API socket, to test the
//! paths between all nodes.

use anyhow::ensure;
use swarmnet_diagnostics::text::connectivity::{ConnectivityText, problems};
use swarmnet_model::Connectivity;

use super::api::ask;
use crate::cli::output::stdout;
use crate::cli::{DaemonQuery, Output};

pub(super) fn run(args: &DaemonQuery) -> anyhow::Result<()> {
    eprintln!("sending frames between every pair of nodes, which takes up to 16 s …");
    let result: Connectivity = ask(&args.daemon.socket, "POST /swarm/connectivity", &[])?;
    let text = match args.output.format {
        Output::Table => ConnectivityText(&result).to_string(),
        Output::Json => serde_json::to_string_pretty(&result)?,
    };
    writeln!(stdout(), "{}", text.trim_end())?;
    let problems = problems(&result).count();
    ensure!(result.is_good(), "{problems} problem(s) found");
    Ok(())
}
