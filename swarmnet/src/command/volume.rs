//! `swarmnet volume`.

use std::fmt::{self, Display};

use anyhow::bail;
use serde::de::IgnoredAny;
use swarmnet_agent::debug::table;
use swarmnet_model::volume_move::{
    CopyState, ListedVolume, MoveProgress, MoveRequest, OtherCopy, size_text,
};

use super::api::{ask, ask_json, follow};
use crate::cli::output::stdout;
use crate::cli::{Output, VolumeAction, VolumeMoveArgs};

pub(super) fn run(action: &VolumeAction) -> anyhow::Result<()> {
    match action {
        VolumeAction::Ls(query) => {
            let volumes: Vec<ListedVolume> = ask(&query.daemon.socket, "GET /swarm/volumes", &[])?;
            match query.output {
                Output::Table => write!(stdout(), "{}", VolumeTable(&volumes))?,
                Output::Json => writeln!(stdout(), "{}", serde_json::to_string_pretty(&volumes)?)?,
            }
        }
        VolumeAction::Move(args) => move_volumes(args)?,
        VolumeAction::Accept { volume, daemon } => {
            ask_json::<IgnoredAny>(&daemon.socket, "POST /swarm/volumes/accept", volume)?;
            writeln!(stdout(), "The loss of volume {volume} is accepted.")?;
        }
    }
    Ok(())
}

fn move_volumes(args: &VolumeMoveArgs) -> anyhow::Result<()> {
    let (volume, to) = match (&args.from, &args.node) {
        (Some(_), None) => (None, args.volume.clone()),
        _ => (args.volume.clone(), args.node.clone()),
    };
    let request = MoveRequest { volume, from: args.from.clone(), to };
    for line in follow(&args.daemon.socket, "POST /swarm/volumes/move", &request)? {
        // A closed output must not end the move.
        let _written = match line? {
            MoveProgress::Done => return Ok(()),
            MoveProgress::Failed(why) => bail!("{why}"),
            MoveProgress::Step(step) => writeln!(stdout(), "{step}"),
            MoveProgress::Sent { bytes, total } => {
                let share = u128::from(bytes) * 100 / u128::from(total.max(1));
                writeln!(stdout(), "  {} of {} ({share} %)", size_text(bytes), size_text(total))
            }
        };
    }
    bail!("the daemon has stopped during the move; `swarmnet volume ls` shows where each volume is")
}

struct VolumeTable<'v>(&'v [ListedVolume]);

impl Display for VolumeTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        table::write(
            f,
            &["VOLUME", "NODE", "SIZE", "WRITER", "OTHER COPIES"],
            &Vec::from_iter(self.0.iter().map(row)),
        )
    }
}

fn row(volume: &ListedVolume) -> Vec<String> {
    let target =
        volume.moving_to.as_ref().map(|to| format!(" (moving to {to})")).unwrap_or_default();
    let copies: Vec<_> =
        volume.other_copies.iter().map(|copy| copy_text(copy, &volume.name)).collect();
    let size = volume.bytes.map_or("?".to_owned(), size_text);
    vec![
        volume.name.clone(),
        format!("{}{target}", volume.node),
        size,
        list(&volume.writers),
        list(&copies),
    ]
}

fn copy_text(copy: &OtherCopy, volume: &str) -> String {
    let state = match copy.state {
        CopyState::Outdated => "outdated",
        CopyState::Incomplete => "incomplete",
        CopyState::Unused => "unused",
    };
    let name = if copy.name == volume { String::new() } else { format!(", as {}", copy.name) };
    format!("{} ({state}{name})", copy.node)
}

fn list(items: &[String]) -> String {
    if items.is_empty() { "-".to_owned() } else { items.join(", ") }
}
