//! Files of the ban lists: `bans.json` for the default list, and `bans.d/NAME.json`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use swarmnet_model::network::bans::{BanList, BanLists, DEFAULT_LIST};

use crate::replace_file::replace_synced;

const SUFFIX: &str = ".json";

#[derive(Debug, thiserror::Error)]
#[error("{path} cannot be read; swarmnet ban replace --list {list} rewrites it")]
pub struct DamagedList {
    pub(super) list: String,
    pub(super) path: PathBuf,
    source: io::Error,
}

/// Returns the file of a list, given that of the default list.
pub(super) fn path_of(default_file: &Path, list: &str) -> PathBuf {
    if list == DEFAULT_LIST {
        default_file.to_owned()
    } else {
        directory(default_file).join(format!("{list}{SUFFIX}"))
    }
}

fn directory(default_file: &Path) -> PathBuf {
    default_file.with_extension("d")
}

/// Returns the lists that can be read, and the others.
pub(super) fn read(default_file: &Path) -> (BanLists, Vec<DamagedList>) {
    let files = fs::read_dir(directory(default_file)).into_iter().flatten().flatten();
    let names =
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(SUFFIX)?.to_owned()));
    let mut lists = BanLists::new();
    let mut damaged = Vec::new();
    for list in names.chain([DEFAULT_LIST.to_owned()]) {
        let path = path_of(default_file, &list);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(bans) => drop(lists.insert(list, bans)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(source) => damaged.push(DamagedList { list, path, source }),
        }
    }
    (lists, damaged)
}

/// Writes a list. A named list exists only while it has bans.
pub(super) fn write(default_file: &Path, list: &str, bans: &BanList) -> io::Result<()> {
    let path = path_of(default_file, list);
    let is_named = list != DEFAULT_LIST;
    if is_named {
        let directory = directory(default_file);
        fs::create_dir_all(&directory)?;
        // The directory's own entry must survive a power cut, too.
        fs::File::open(directory.join(".."))?.sync_all()?;
    }
    // An empty list is written first, so that a power cut cannot bring its bans back.
    replace_synced(&path, &serde_json::to_vec(bans)?, 0o600)?;
    if is_named && bans.is_empty() {
        fs::remove_file(path)?;
    }
    Ok(())
}
