//! Planted bugs. Some run must find each of them.

use std::fs;
use std::path::Path;

/// Folder with a copy of the host's Raft files.
const OLD: &str = "old";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// A disk reports a write that is lost when the power fails.
    LosesWhatItWrote,
    /// A manager votes with its old Raft id after it has lost its log.
    VotesWithoutItsLog,
    /// A manager reports an entry as flushed before its disk has it.
    AnswersBeforeItsDisk,
    /// A manager reads its own tables without asking the leader whether they are current.
    ReadsWithoutTheLeader,
}

impl Bug {
    pub(super) const ALL: [Self; 4] = [
        Self::LosesWhatItWrote,
        Self::VotesWithoutItsLog,
        Self::AnswersBeforeItsDisk,
        Self::ReadsWithoutTheLeader,
    ];

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bug| format!("{bug:?}") == name)
    }

    /// Copies the Raft files of a host, for a later [`Self::spoil`].
    pub(super) fn note(self, state_dir: &Path) {
        if self == Self::LosesWhatItWrote {
            let (now, old) = (state_dir.join("raft"), state_dir.join(OLD));
            let _ = fs::remove_dir_all(&old);
            fs::create_dir(&old).unwrap();
            // Before the first start, there are no files.
            for file in fs::read_dir(now).into_iter().flatten().map(Result::unwrap) {
                fs::copy(file.path(), old.join(file.file_name())).unwrap();
            }
        }
    }

    /// Changes the files of a killed host as the bug would.
    pub(super) fn spoil(self, state_dir: &Path) {
        match self {
            Self::LosesWhatItWrote => {
                let (now, old) = (state_dir.join("raft"), state_dir.join(OLD));
                if old.join("log.redb").exists() {
                    fs::remove_dir_all(&now).unwrap();
                    fs::rename(old, now).unwrap();
                }
            }
            Self::VotesWithoutItsLog => {
                let _ = fs::remove_dir_all(state_dir.join("raft"));
            }
            Self::AnswersBeforeItsDisk | Self::ReadsWithoutTheLeader => {}
        }
    }
}
