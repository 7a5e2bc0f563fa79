//! `swarmnet debug client`.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::ensure;
use swarmnet_agent::debug::{is_client6_alias, table};
use swarmnet_model::diagnostics::query::{ClientAnswer, Ipv6Client, Question};
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::short_list;

use crate::cli::output::stdout;
use crate::cli::{ClientArgs, Output};
use crate::command::api::ask_json;

struct ClientTable<'a>(&'a [(String, Ipv6Client)]);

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

impl fmt::Display for ClientTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |(host, client6): &(String, Ipv6Client)| {
            let last = client6.seconds_ago.map(|seconds| {
                format!("{} ago", duration_text(Duration::from_secs(seconds.into())))
            });
            let [alias, address] = [client6.alias.to_string(), client6.address.to_string()];
            vec![alias, address, host.clone(), last.unwrap_or_default()]
        };
        let rows: Vec<_> = self.0.iter().map(row).collect();
        table::write(f, &["ALIAS", "CLIENT", "NODE", "LAST CONNECTION"], &rows)
    }
}
