//! `swarmnet debug raft`.

use swarmnet_diagnostics::text::debug::raft::RaftText;
use swarmnet_model::diagnostics::query::{Question, RaftFacts};

use crate::cli::output::stdout;
use crate::cli::{DaemonQuery, Output};
use crate::command::api::ask_json;

pub(super) fn run(args: &DaemonQuery) -> anyhow::Result<()> {
    let facts: RaftFacts = ask_json(&args.daemon.socket, "POST /swarm/look", &Question::Raft)?;
    let mut out = stdout();
    if let Output::Json = args.output.format {
        writeln!(out, "{}", serde_json::to_string_pretty(&facts)?)?;
        return Ok(());
    }
    write!(out, "{}", RaftText(&facts))?;
    Ok(())
}
