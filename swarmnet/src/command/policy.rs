//! `swarmnet policy`.

use std::collections::BTreeMap;

use serde_json::json;
use swarmnet_model::labels::POLICY_PREFIX;

use super::api::ask_json;
use crate::cli::output::stdout;
use crate::cli::{DaemonSocket, PolicyAction};

pub(super) fn run(action: &PolicyAction) -> anyhow::Result<()> {
    match action {
        PolicyAction::Set { network, labels, daemon } => {
            change(daemon, network, labels.iter().map(|(label, value)| (label, Some(value))))
        }
        PolicyAction::Unset { network, labels, daemon } => {
            change(daemon, network, labels.iter().map(|label| (label, None)))
        }
        PolicyAction::Suggest { stack, daemon } => {
            let text: String =
                ask_json(&daemon.socket, "POST /swarm/policy/suggest", &json!({"stack": stack}))?;
            Ok(write!(stdout(), "{text}")?)
        }
    }
}

fn change<'a>(
    daemon: &DaemonSocket,
    network: &str,
    labels: impl Iterator<Item = (&'a String, Option<&'a String>)>,
) -> anyhow::Result<()> {
    let prefix = format!("{POLICY_PREFIX}.");
    let labels: BTreeMap<_, _> = labels
        .map(|(label, value)| (format!("{prefix}{}", label.trim_start_matches(&prefix)), value))
        .collect();
    ask_json(
        &daemon.socket,
        "POST /swarm/policy/set",
        &json!({"network": network, "labels": labels}),
    )
}
