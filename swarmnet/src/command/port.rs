//! `swarmnet port`.

use anyhow::Context as _;
use serde_json::Value;

use crate::cli::PortAction;
use crate::command::api::{ask, ask_json, ping};

pub(super) fn run(action: &PortAction) -> anyhow::Result<()> {
    match action {
        PortAction::Forward(args) => super::port_forward::run(args)?,
        PortAction::Take { port, daemon } => {
            let _: Value = ask_json(&daemon.socket, "POST /swarm/port/take", port)?;
            println!("Port {port} is no longer reserved for a process on this node.");
        }
        PortAction::HandOver { shutdown, engine_only, daemon } => {
            // systemd keeps the socket of a stopped daemon open, and a shutdown must not wait for it.
            ping(&daemon.socket).context("the swarmnet daemon does not respond")?;
            let query = if *shutdown || *engine_only {
                format!("?engine={engine_only}")
            } else {
                String::new()
            };
            let _: Value = ask(&daemon.socket, &format!("POST /swarm/port/hand-over{query}"), &[])?;
        }
    }
    Ok(())
}
