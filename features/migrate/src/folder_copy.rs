//! Copy of the engine's folder `swarm`, for the way back.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::host::StateFiles;

pub(super) const ROOT: &str = "certificates/swarm-root-ca.crt";
pub(super) const CERTIFICATE: &str = "certificates/swarm-node.crt";
pub(super) const KEY: &str = "certificates/swarm-node.key";
/// File by which a starting engine knows that it is in a swarm.
pub(super) const SETTINGS: &str = "docker-state.json";
/// Directory and extension of a manager's files.
pub(super) const LOGS: (&str, &str) = ("raft/wal-v3-encrypted", "wal");
pub(super) const SNAPSHOTS: (&str, &str) = ("raft/snap-v3-encrypted", "snap");

/// Size of the pieces of a copy. Pieces of zeros are skipped: log files are 64 MB, mostly empty.
const PIECE_BYTES: usize = 1 << 20;
/// Mode of the copies, which include keys.
const PRIVATE: u32 = 0o600;

/// Open files of Docker's folder, by relative path. They stay readable when the engine deletes them.
/// The task database is left out: the engine makes a new one.
pub(super) struct OpenFolder(Vec<(PathBuf, File)>);

impl OpenFolder {
    pub(super) fn open(folder: &Path) -> anyhow::Result<Self> {
        // `SETTINGS` is the last, so that an engine never starts with a part of the files.
        let small = [KEY, CERTIFICATE, ROOT, "state.json", SETTINGS].map(PathBuf::from).to_vec();
        let names = [files_in(folder, LOGS)?, files_in(folder, SNAPSHOTS)?, small].concat();
        let open = |name: PathBuf| {
            let path = folder.join(&name);
            Ok((name, File::open(&path).with_context(|| format!("opening {}", path.display()))?))
        };
        names.into_iter().map(open).collect::<anyhow::Result<_>>().map(Self)
    }

    /// Replaces the directory `copy` whole by the present content of the files.
    pub(super) fn save_as(&self, files: &dyn StateFiles, copy: &Path) -> anyhow::Result<()> {
        let draft = files.empty_draft(copy)?;
        self.write_into(files, &draft)?;
        files.replace_directory(&draft, copy)
    }

    /// Writes the files into a directory, one after the other, each to the disk.
    pub(super) fn write_into(&self, files: &dyn StateFiles, folder: &Path) -> anyhow::Result<()> {
        for (name, source) in &self.0 {
            let path = folder.join(name);
            let draft = path.with_extension("draft");
            files.ensure_directory(path.parent().unwrap_or(folder))?;
            copy_sparse(source, &draft).with_context(|| format!("writing {}", draft.display()))?;
            files.rename(&draft, &path)?;
        }
        Ok(())
    }
}

/// Returns the relative paths of log files or snapshots, by name; none on a worker.
pub(super) fn files_in(
    folder: &Path,
    (directory, extension): (&str, &str),
) -> anyhow::Result<Vec<PathBuf>> {
    let path = folder.join(directory);
    let entries = match fs::read_dir(&path).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed.with_context(|| format!("reading {}", path.display()))?,
    };
    let names = entries.iter().map(|entry| Path::new(directory).join(entry.file_name()));
    let mut names: Vec<_> =
        names.filter(|name| name.extension() == Some(extension.as_ref())).collect();
    names.sort();
    Ok(names)
}

fn copy_sparse(source: &File, target: &Path) -> io::Result<()> {
    let target =
        OpenOptions::new().write(true).create(true).truncate(true).mode(PRIVATE).open(target)?;
    let (mut buffer, mut offset) = (vec![0; PIECE_BYTES], 0);
    loop {
        let read = source.read_at(&mut buffer, offset)?;
        let Some(piece) = buffer.get(..read).filter(|piece| !piece.is_empty()) else { break };
        if piece.iter().any(|byte| *byte != 0) {
            target.write_all_at(piece, offset)?;
        }
        offset += piece.len() as u64;
    }
    target.set_len(offset)?;
    target.sync_all()
}

#[cfg(test)]
mod tests {
    use futures::stream::BoxStream;

    use super::*;

    /// Files without protection from crashes or other users.
    struct PlainFiles;

    impl StateFiles for PlainFiles {
        fn read(&self, path: &Path) -> anyhow::Result<Option<String>> {
            Ok(fs::read_to_string(path).ok())
        }

        fn write(&self, path: &Path, text: &str) -> anyhow::Result<()> {
            Ok(fs::write(path, text)?)
        }

        fn rename(&self, from: &Path, to: &Path) -> anyhow::Result<()> {
            Ok(fs::rename(from, to)?)
        }

        fn remove(&self, path: &Path) -> anyhow::Result<()> {
            if path.exists() {
                fs::remove_dir_all(path)?;
            }
            Ok(())
        }

        fn ensure_directory(&self, path: &Path) -> anyhow::Result<()> {
            Ok(fs::create_dir_all(path)?)
        }

        fn sync_directory(&self, _: &Path) -> anyhow::Result<()> {
            Ok(())
        }

        fn empty_draft(&self, directory: &Path) -> anyhow::Result<PathBuf> {
            Ok(directory.with_extension("draft"))
        }

        fn replace_directory(&self, draft: &Path, directory: &Path) -> anyhow::Result<()> {
            self.remove(directory)?;
            self.rename(draft, directory)
        }

        fn watch(&self, _: &Path) -> io::Result<BoxStream<'static, io::Result<()>>> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    #[test]
    fn a_copy_has_the_last_writes_to_files_that_are_deleted_since() {
        let root = tempfile::tempdir().unwrap();
        let (folder, copy) = (root.path().join("swarm"), root.path().join("copy"));
        let log = "raft/wal-v3-encrypted/0-0.wal";
        for name in [log, KEY, CERTIFICATE, ROOT, "state.json", SETTINGS] {
            fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
            fs::write(folder.join(name), name).unwrap();
        }
        let open = OpenFolder::open(&folder).unwrap();
        open.save_as(&PlainFiles, &copy).unwrap();
        let written =
            [vec![1; 9], vec![0; 2 * PIECE_BYTES], vec![2], vec![0; PIECE_BYTES]].concat();
        fs::write(folder.join(log), &written).unwrap();
        fs::remove_dir_all(&folder).unwrap();
        open.save_as(&PlainFiles, &copy).unwrap();
        assert!(fs::read(copy.join(log)).unwrap() == written);
        assert_eq!(fs::read_to_string(copy.join(KEY)).unwrap(), KEY);
        assert!(OpenFolder::open(&folder).is_err(), "an emptied folder never replaces the copy");
    }
}
