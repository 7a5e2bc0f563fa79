//! `swarmnet debug client`.

use std::net::IpAddr;

use anyhow::ensure;
use swarmnet_agent::debug::is_client6_alias;
use swarmnet_diagnostics::text::debug::client::ClientTable;
use swarmnet_model::diagnostics::query::{ClientAnswer, Question};
use swarmnet_model::name::short_list;

use crate::cli::output::stdout;
use crate::cli::{ClientArgs, Output};
use crate::command::api::ask_json;

pub(super) fn run(ClientArgs { address, query }: &ClientArgs) -> anyhow::Result<()> {
    let address = address.to_canonical();
    if let IpAddr::V4(address) = address {
        ensure!(
            is_client6_alias(address),
            "{address} is not an IPv6 client alias: aliases begin with 248 to 255"
        );
    }
    let question = Question::Client(address);
    let answer: ClientAnswer = ask_json(&query.daemon.socket, "POST /swarm/look", &question)?;
    match query.output.format {
        Output::Json => writeln!(stdout(), "{}", serde_json::to_string_pretty(&answer)?)?,
        Output::Table if answer.seen.is_empty() => {}
        Output::Table => write!(stdout(), "{}", ClientTable(&answer.seen))?,
    }
    if !answer.silent.is_empty() {
        eprintln!("no response from {}", short_list(&answer.silent));
    }
    ensure!(!answer.seen.is_empty(), "no node has a record of the client {address}");
    Ok(())
}
