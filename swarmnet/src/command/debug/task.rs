//! `swarmnet debug task`.

use swarmnet_diagnostics::text::debug::task::text;
use swarmnet_model::diagnostics::query::{Question, TaskHistory};

use crate::cli::output::stdout;
use crate::cli::{Output, TaskArgs};
use crate::command::api::ask_json;

pub(super) fn run(args: &TaskArgs) -> anyhow::Result<()> {
    let question = Question::TaskHistory { task: args.task.clone() };
    let history: TaskHistory = ask_json(&args.query.daemon.socket, "POST /swarm/look", &question)?;
    let mut out = stdout();
    match args.query.output.format {
        Output::Json => writeln!(out, "{}", serde_json::to_string_pretty(&history)?)?,
        Output::Table => write!(out, "{}", text(&history))?,
    }
    Ok(())
}
