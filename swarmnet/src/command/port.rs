//! `swarmnet port`.

use serde_json::Value;

use crate::cli::PortAction;
use crate::command::api::ask_json;

pub(super) fn run(action: &PortAction) -> anyhow::Result<()> {
    let PortAction::Take { port, daemon } = action;
    let _: Value = ask_json(&daemon.socket, "POST /swarm/port/take", port)?;
    println!("This node keeps port {port} for no program any more.");
    Ok(())
}
