//! `swarmnet ban`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use swarmnet_model::limits::BAN_LIST_BYTES_MAX;
use swarmnet_model::moment::duration_text;
use swarmnet_model::network::bans::{Ban, BanAction, BanRequest, EMPTY_LIST};

use super::api::ask_json;
use crate::cli::output::{print_rows, stdout};
use crate::cli::{BanCommand, DaemonSocket, NewBans};
use crate::encoding;

pub(super) fn run(command: &BanCommand) -> anyhow::Result<()> {
    match command {
        BanCommand::Add { prefixes, new } => {
            ban(BanAction::Add, lines(prefixes)?, new)?;
            let host = nix::unistd::gethostname()?;
            writeln!(
                stdout(),
                "The ban applies on {} only: at its published ports, and for its tasks through any node.",
                host.display()
            )?;
            writeln!(
                stdout(),
                "For all nodes, add the address to publish.deny in `swarmnet settings`."
            )?;
            Ok(())
        }
        BanCommand::Replace { file, new } => ban(BanAction::Replace, read(file)?, new),
        BanCommand::Rm { prefixes, target } => {
            let request = BanRequest {
                action: BanAction::Remove,
                prefixes: lines(prefixes)?,
                list: target.list.clone(),
                ..BanRequest::default()
            };
            send(&target.daemon, &request).map(drop)
        }
        BanCommand::Ls { list, query } => {
            let bans =
                send(&query.daemon, &BanRequest { list: list.clone(), ..BanRequest::default() })?;
            print_rows(query.format(), &bans, &["PREFIX", "ENDS", "LIST"], row)
        }
    }
}

fn row(ban: &Ban) -> Vec<String> {
    let end = ban.seconds_left.map_or("never".into(), |seconds| {
        format!("in {}", duration_text(Duration::from_secs(seconds)))
    });
    vec![ban.prefix.to_string(), end, ban.list.clone()]
}

fn ban(action: BanAction, prefixes: String, new: &NewBans) -> anyhow::Result<()> {
    let seconds = new.time.map(|time| time.as_secs());
    ensure!(seconds != Some(0), "--for must be at least 1s; omit it for a permanent ban");
    let list = new.target.list.clone();
    let request = BanRequest { action, prefixes, seconds, list, skip_private: new.skip_private };
    send(&new.target.daemon, &request).map(drop)
}

fn send(daemon: &DaemonSocket, request: &BanRequest) -> anyhow::Result<Vec<Ban>> {
    ask_json(&daemon.socket, "POST /swarm/bans", request)
}

fn lines(prefixes: &[String]) -> anyhow::Result<String> {
    ensure!(prefixes.iter().all(|prefix| !prefix.trim().is_empty()), "PREFIX is empty");
    Ok(prefixes.join("\n"))
}

fn read(file: &Path) -> anyhow::Result<String> {
    let is_stdin = file == Path::new("-");
    let mut bytes = Vec::new();
    let mut take =
        |from: &mut dyn Read| from.take(BAN_LIST_BYTES_MAX as u64).read_to_end(&mut bytes);
    let read = if is_stdin {
        take(&mut io::stdin())
    } else {
        File::open(file).and_then(|mut file| take(&mut file))
    };
    let length = read.with_context(|| format!("reading {}", file.display()))?;
    ensure!(length < BAN_LIST_BYTES_MAX, "a list must be smaller than {BAN_LIST_BYTES_MAX} bytes");
    let text = encoding::decode(&bytes)?;
    // An empty text removes all bans, and a file with only a byte order mark gives one too. The daemon refuses
    // any other text without entries.
    ensure!(!text.is_empty() || file == Path::new("/dev/null"), EMPTY_LIST);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use swarmnet_model::network::bans::BanLists;
    use swarmnet_model::spelling::{INVALID_CHARACTER, ZERO_BYTE};

    use super::*;
    use crate::encoding::DAMAGED_UTF_16;

    const LIST: &str = "; Büro – 5 €\r\n192.0.2.1 # Süd\r\n192.0.2.2\r\n";

    fn read_bytes(bytes: &[u8]) -> anyhow::Result<String> {
        let list = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&list, bytes).unwrap();
        read(list.path())
    }

    /// Returns the prefixes that the daemon would ban, or the error.
    fn banned(bytes: &[u8]) -> Result<String, String> {
        let prefixes = read_bytes(bytes).map_err(|error| error.to_string())?;
        let request = BanRequest { action: BanAction::Replace, prefixes, ..BanRequest::default() };
        let bans = request.apply(&BanLists::new(), &BTreeMap::new(), 0);
        let bans = bans.map_err(|error| error.message)?;
        Ok(Vec::from_iter(bans.keys().map(ToString::to_string)).join(" "))
    }

    fn utf16(to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{LIST}").encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn lists_from_windows_programs_are_read() {
        for bytes in [
            LIST.as_bytes().to_vec(),
            format!("\u{feff}{LIST}").into_bytes(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
            b"; B\xfcro \x96 5 \x80\n192.0.2.1 # caf\xe9\n192.0.2.2 ; caf\xe9".to_vec(),
        ] {
            assert_eq!(banned(&bytes).unwrap(), "192.0.2.1/32 192.0.2.2/32", "{bytes:?}");
        }
    }

    #[test]
    fn an_unreadable_list_is_refused_with_the_line_and_the_cause() {
        let little = utf16(u16::to_le_bytes);
        let big = utf16(u16::to_be_bytes);
        for (bytes, line, cause) in [
            (&little[2..], 1, ZERO_BYTE),
            (&big[2..], 1, ZERO_BYTE),
            (b"\xff\xfe\0\0#\0\0\0", 1, ZERO_BYTE),
            (b"192.0.2.1\n# appended\0 \0", 2, ZERO_BYTE),
            (&little[..little.len() - 5], 3, DAMAGED_UTF_16),
            (&little[..9], 1, DAMAGED_UTF_16),
            (b"192.0.2.1\n192.0.2.0\x96192.0.2.9\n", 2, INVALID_CHARACTER),
            (b"\xff\xfe:\0:\x001\0\n\0#\0\n192.0.2.1\n", 2, DAMAGED_UTF_16),
        ] {
            assert_eq!(banned(bytes), Err(format!("line {line}: {cause}")), "{bytes:?}");
        }
    }

    #[test]
    fn a_byte_order_mark_alone_removes_no_bans() {
        for bytes in [b"\xff\xfe".as_slice(), b"\xef\xbb\xbf"] {
            assert_eq!(read_bytes(bytes).unwrap_err().to_string(), EMPTY_LIST);
        }
    }
}
