//! `swarmnet ban`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use swarmnet_model::limits::BAN_LIST_BYTES_MAX;
use swarmnet_model::network::bans::{Ban, BanAction, BanOrder};

use super::api::ask_json;
use crate::cli::output::print_rows;
use crate::cli::{BanCommand, DaemonSocket};

pub(super) fn run(command: &BanCommand) -> anyhow::Result<()> {
    match command {
        BanCommand::Add { prefixes, new } => {
            send(&new.daemon, BanAction::Add, lines(prefixes)?, new.time)
        }
        BanCommand::Rm { prefixes, daemon } => {
            send(daemon, BanAction::Remove, lines(prefixes)?, None)
        }
        BanCommand::Replace { file, new } => {
            send(&new.daemon, BanAction::Replace, read(file)?, new.time)
        }
        BanCommand::Ls(query) => {
            let bans = send(&query.daemon, BanAction::List, String::new(), None)?;
            let end =
                |ban: &Ban| ban.seconds_left.map_or("never".into(), |it| format!("in {it} s"));
            return print_rows(query.output, &bans, &["PREFIX", "ENDS"], |it| {
                vec![it.prefix.to_string(), end(it)]
            });
        }
    }?;
    Ok(())
}

fn send(
    daemon: &DaemonSocket,
    action: BanAction,
    prefixes: String,
    time: Option<Duration>,
) -> anyhow::Result<Vec<Ban>> {
    let seconds = time.map(|it| it.as_secs());
    ensure!(seconds != Some(0), "--for must be at least 1s; leave it out for a ban without an end");
    ask_json(&daemon.socket, "POST /swarm/bans", &BanOrder { action, prefixes, seconds })
}

fn lines(prefixes: &[String]) -> anyhow::Result<String> {
    ensure!(prefixes.iter().all(|it| !it.trim().is_empty()), "PREFIX is empty");
    Ok(prefixes.join("\n"))
}

fn read(file: &Path) -> anyhow::Result<String> {
    let (is_stdin, mut bytes) = (file == Path::new("-"), Vec::new());
    let mut take =
        |from: &mut dyn Read| from.take(BAN_LIST_BYTES_MAX as u64).read_to_end(&mut bytes);
    let read = if is_stdin {
        take(&mut io::stdin())
    } else {
        File::open(file).and_then(|mut it| take(&mut it))
    };
    let length = read.with_context(|| format!("reading {}", file.display()))?;
    ensure!(length < BAN_LIST_BYTES_MAX, "a list has less than {BAN_LIST_BYTES_MAX} bytes");
    // A download that has failed must not end all bans.
    ensure!(
        length > 0 || file == Path::new("/dev/null"),
        "the list is empty; to end all bans: swarmnet ban replace /dev/null"
    );
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
