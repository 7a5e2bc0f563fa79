//! `swarmnet debug raft`.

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
    let RaftFacts { leader, term, last, applied, snapshot, members } = facts;
    writeln!(out, "leader: {}, in term {term}", leader.as_deref().unwrap_or("none"))?;
    writeln!(out, "this manager: {last} entries, {applied} applied, {snapshot} in its snapshot")?;
    for (name, reached) in members {
        match reached {
            Some(reached) => {
                writeln!(out, "{name}: has {reached}, lacks {}", last.saturating_sub(reached))?;
            }
            None => writeln!(out, "{name}: only the leader knows its progress")?,
        }
    }
    Ok(())
}
