//! `swarmnet debug dns`.

use anyhow::{bail, ensure};
use swarmnet_diagnostics::text::debug::dns::NameText;
use swarmnet_model::diagnostics::query::{NameAnswer, Question};

use crate::cli::output::stdout;
use crate::cli::{DnsArgs, Output};
use crate::command::api::ask_json;

pub(super) fn run(args: &DnsArgs) -> anyhow::Result<()> {
    let DnsArgs { name, from, query } = args;
    let question = Question::Name { task: from.clone(), name: name.clone() };
    let answer: NameAnswer = ask_json(&query.daemon.socket, "POST /swarm/look", &question)?;
    let mut out = stdout();
    if let Output::Json = query.output.format {
        writeln!(out, "{}", serde_json::to_string_pretty(&answer)?)?;
        return Ok(());
    }
    write!(out, "{}", NameText { answer: &answer, from })?;
    if let Some(policy) = &answer.refused_by {
        bail!("the network policy of {from} does not allow the name {name}: egress={policy}");
    }
    ensure!(!answer.addresses.is_empty(), "the name {name} does not exist on these networks");
    Ok(())
}
