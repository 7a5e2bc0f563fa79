//! `swarmnet volume prune`.

use std::path::Path;

use anyhow::ensure;
use swarmnet_model::volume_move::{CopyReference, PrunableCopy, size_text};

use super::api::{ask, ask_in_turn};
use crate::cli::confirm::confirm;
use crate::cli::output::stdout;

pub(super) fn run(socket: &Path, volume: Option<&str>, yes: bool) -> anyhow::Result<()> {
    let mut copies: Vec<PrunableCopy> = ask(socket, "GET /swarm/volumes/prune", &[])?;
    copies.retain(|copy| volume.is_none_or(|volume| copy.volume == volume));
    for PrunableCopy { name, node, current_node, .. } in &copies {
        match current_node {
            Some(current) => writeln!(
                stdout(),
                "{name} on {node} is outdated; the current copy is on {current}"
            )?,
            None => writeln!(
                stdout(),
                "{name} on {node} is kept: it may have data that the current copy lacks. \
                 If you do not need it, run `docker volume rm {name}` there"
            )?,
        }
    }
    copies.retain(|copy| copy.current_node.is_some());
    if copies.is_empty() {
        return Ok(writeln!(stdout(), "There is no copy to remove.")?);
    }
    confirm("Remove the outdated copies?", yes)?;
    let mut is_complete = true;
    for PrunableCopy { name, node, node_id, .. } in copies {
        let copy = CopyReference { volume: name.clone(), node: node_id.to_string() };
        match ask_in_turn(socket, "POST /swarm/volumes/prune", &copy) {
            Ok(bytes) => writeln!(stdout(), "removed {name} on {node} ({})", size_text(bytes))?,
            Err(error) => {
                is_complete = false;
                writeln!(stdout(), "{name} on {node} is kept: {error:#}")?;
            }
        }
    }
    ensure!(is_complete, "not all copies were removed");
    Ok(())
}
