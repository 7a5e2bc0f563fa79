//! `swarmnet debug trace`.

use anyhow::ensure;
use swarmnet_diagnostics::text::debug::trace::text;
use swarmnet_model::diagnostics::query::{Trace, TraceRequest};

use crate::cli::output::stdout;
use crate::cli::{Output, TraceArgs};
use crate::command::api::ask_json;

pub(super) fn run(args: &TraceArgs) -> anyhow::Result<()> {
    let TraceArgs { from, to, live, query } = args;
    let request = TraceRequest { from: from.clone(), to: to.clone(), live: *live };
    let trace: Trace = ask_json(&query.daemon.socket, "POST /swarm/trace", &request)?;
    let mut out = stdout();
    match query.output.format {
        Output::Json => writeln!(out, "{}", serde_json::to_string_pretty(&trace)?)?,
        Output::Table => write!(out, "{}", text(&trace))?,
    }
    ensure!(trace.lost.is_none(), "the connection would fail");
    Ok(())
}
