//! `swarmnet volume`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io::{IsTerminal as _, stdin};
use std::path::Path;

use anyhow::bail;
use swarmnet_diagnostics::text::table;
use swarmnet_model::NodeId;
use swarmnet_model::volume_move::{
    Acceptance, CopyReference, CopyState, ExportRequest, ImportRequest, ListedVolume, MoveProgress,
    MoveRequest, OtherCopy, size_text,
};

use super::api::{ask, ask_in_turn, ask_json, follow};
use super::{volume_backup, volume_prune};
use crate::cli::confirm::confirm;
use crate::cli::output::{print_json_lines, print_names, stdout};
use crate::cli::{ListFormat, VolumeAction, VolumeMoveArgs};

pub(super) fn run(action: &VolumeAction) -> anyhow::Result<()> {
    match action {
        VolumeAction::Ls(query) => {
            let volumes: Vec<ListedVolume> = ask(&query.daemon.socket, "GET /swarm/volumes", &[])?;
            match query.format() {
                ListFormat::JsonLines => print_json_lines(&volumes)?,
                ListFormat::Names => print_names(volumes.iter().map(|volume| &volume.name))?,
                ListFormat::Table => write!(stdout(), "{}", VolumeTable(&volumes))?,
                ListFormat::Json => {
                    writeln!(stdout(), "{}", serde_json::to_string_pretty(&volumes)?)?
                }
            }
        }
        VolumeAction::Move(args) => move_volumes(args)?,
        VolumeAction::Prune { volume, yes, daemon } => {
            volume_prune::run(&daemon.socket, volume.as_deref(), *yes)?
        }
        VolumeAction::Export { volume, stop, no_spool, force, from, daemon } => {
            let request = ExportRequest {
                volume: volume.clone(),
                from: from.clone(),
                stop: *stop,
                no_spool: *no_spool,
                force: *force,
            };
            volume_backup::export(&daemon.socket, &request)?;
        }
        VolumeAction::Import {
            volume,
            node,
            replace,
            strip_components,
            allow_missing_files,
            daemon,
        } => {
            let request = ImportRequest {
                volume: volume.clone(),
                node: node.clone(),
                replace: *replace,
                strip_components: *strip_components,
                allow_missing_files: *allow_missing_files,
            };
            volume_backup::import(&daemon.socket, &request)?;
            writeln!(stdout(), "The current copy of volume {volume} is on {node}.")?;
        }
        VolumeAction::Accept { volume, node: Some(node), daemon } => {
            let copy = CopyReference { volume: volume.clone(), node: node.clone() };
            print_warnings(ask_in_turn(&daemon.socket, "POST /swarm/volumes/choose", &copy)?);
            writeln!(stdout(), "The current copy of volume {volume} is on {node}.")?;
        }
        VolumeAction::Accept { volume, node: None, daemon } => {
            print_warnings(ask_json(&daemon.socket, "POST /swarm/volumes/accept", volume)?);
            writeln!(stdout(), "The loss of the data of {volume} is accepted.")?;
        }
    }
    Ok(())
}

fn print_warnings(acceptance: Acceptance) {
    for warning in acceptance.warnings {
        eprintln!("WARNING: {warning}");
    }
}

fn move_volumes(args: &VolumeMoveArgs) -> anyhow::Result<()> {
    let (volume, to) = match (&args.from, &args.node) {
        (Some(_), None) => (None, args.volume.clone()),
        _ => (args.volume.clone(), args.node.clone()),
    };
    let mut request = MoveRequest {
        volume,
        from: args.from.clone(),
        to,
        targets: BTreeMap::new(),
        update_constraint: args.update_constraint,
        dry_run: args.dry_run,
        discard_anonymous_volumes: args.discard_anonymous_volumes,
    };
    if request.to.is_none() && !args.dry_run && !args.yes && stdin().is_terminal() {
        request.targets =
            follow_move(&args.daemon.socket, &MoveRequest { dry_run: true, ..request.clone() })?;
        if request.targets.is_empty() {
            return Ok(());
        }
        confirm("Continue?", false)?;
    }
    follow_move(&args.daemon.socket, &request).map(drop)
}

/// Prints the progress of a move. Returns the targets of a dry run, by volume.
fn follow_move(socket: &Path, request: &MoveRequest) -> anyhow::Result<BTreeMap<String, NodeId>> {
    let mut targets = BTreeMap::new();
    for line in follow(socket, "POST /swarm/volumes/move", request)? {
        // A closed output must not end the move.
        let _written = match line? {
            MoveProgress::Done => return Ok(targets),
            MoveProgress::Planned { volume, to } => {
                targets.insert(volume, to);
                continue;
            }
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
