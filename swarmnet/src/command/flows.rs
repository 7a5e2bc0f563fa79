//! `swarmnet flows`.

use std::net::IpAddr;
use std::thread::sleep;
use std::time::Duration;

use anyhow::anyhow;
use swarmnet_diagnostics::text::flows::{Filter, FlowTable, select};
use swarmnet_diagnostics::text::untrusted::plain;
use swarmnet_model::diagnostics::flows::{Flows, OTHER_CLIENTS};
use swarmnet_model::name::short_list;

use super::api::ask;
use crate::cli::output::{print_json_lines, print_names, stdout};
use crate::cli::{ListFormat, SwarmFlowsArgs};

const EVERY: Duration = Duration::from_secs(2);

pub(super) fn run(args: &SwarmFlowsArgs) -> anyhow::Result<()> {
    let filter = Filter {
        from: args.from.clone(),
        to: args.to.clone(),
        denied: args.denied,
        since: args.since,
    };
    let mut before: Option<Flows> = None;
    loop {
        let now: Flows = ask(&args.query.daemon.socket, "GET /swarm/flows", &[])?;
        let shown = select(&filter, before.as_ref(), &now);
        if before.is_none() {
            filter.check(&now).map_err(|error| anyhow!("{}", plain(&error)))?;
            let is_client = args.from.as_ref().is_some_and(|from| from.parse::<IpAddr>().is_ok());
            if is_client && now.flows.iter().any(|flow| flow.id.caller == OTHER_CLIENTS) {
                eprintln!(
                    "! some clients are only counted as a sum: see `swarmnet flows --from {OTHER_CLIENTS}`"
                );
            }
        }
        if before.is_none_or(|before| before.silent != now.silent)
            || !shown.flows.is_empty()
            || shown.lost > 0
        {
            match args.query.format() {
                ListFormat::JsonLines => print_json_lines(&shown.flows)?,
                ListFormat::Names => print_names(shown.flows.iter().map(|flow| &flow.id.caller))?,
                ListFormat::Json => writeln!(stdout(), "{}", serde_json::to_string(&shown)?)?,
                ListFormat::Table => write!(stdout(), "{}", FlowTable(&shown))?,
            }
            // The other formats name these nodes themselves.
            let is_list = matches!(args.query.format(), ListFormat::JsonLines | ListFormat::Names);
            if is_list && !shown.silent.is_empty() {
                eprintln!("! the flows of {} are missing", plain(&short_list(&shown.silent)));
            }
        }
        if !args.follow {
            return Ok(());
        }
        before = Some(now);
        sleep(EVERY);
    }
}
