//! Errors that keep Raft from starting, with advice for the administrator.

use std::io;
use std::path::PathBuf;

use super::{DataKeyError, LogError, SnapshotError};

/// Error that keeps Raft from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the Raft directory {path} cannot be created")]
    Directory { path: PathBuf, source: io::Error },
    #[error(transparent)]
    DataKey(#[from] DataKeyError),
    #[error(transparent)]
    Log(LogError),
    #[error(transparent)]
    Snapshot(SnapshotError),
    #[error(
        "this manager's Raft files are unusable. Restore them from a backup; or, if other managers \
         still have a quorum, run `docker swarm leave --force` here and join again"
    )]
    Unusable(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error(
        "a newer version of swarmnet has written this manager's Raft files. Install that version again; or, if \
         other managers still have a quorum, run `docker swarm leave --force` here and join again"
    )]
    Newer(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error(
        "this manager lacks the entries {from} to {to} of its Raft log: a crash truncated the snapshot that \
         held them. It will rejoin the other managers; if they are lost, restore a backup"
    )]
    Incomplete { from: u64, to: u64 },
    #[error("Raft could not start from its log")]
    Raft(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("startup was interrupted")]
    CutOff,
    #[error("this manager has no swarm state: use another manager, or restore a backup")]
    NoSwarm,
}

impl From<LogError> for StartError {
    fn from(error: LogError) -> Self {
        match error {
            // The seal is intact, so the record was written by a manager, of a newer version.
            LogError::Undecodable { .. } => Self::Newer(Box::new(error)),
            LogError::Damaged(_) | LogError::Gap { .. } | LogError::Contradiction { .. } => {
                Self::Unusable(Box::new(error))
            }
            LogError::DataKey(error) => Self::DataKey(error),
            LogError::Open { ref source, .. } if matches!(**source, redb::Error::Corrupted(_)) => {
                Self::Unusable(Box::new(error))
            }
            LogError::Journal { ref source, .. } if source.kind() == io::ErrorKind::NotFound => {
                Self::Unusable(Box::new(error))
            }
            LogError::Open { .. }
            | LogError::Journal { .. }
            | LogError::Database(_)
            | LogError::Stopped => Self::Log(error),
        }
    }
}

impl From<SnapshotError> for StartError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Undecodable(_) => Self::Newer(Box::new(error)),
            SnapshotError::Damaged(_) => Self::Unusable(Box::new(error)),
            SnapshotError::Io { .. } | SnapshotError::Stopped => Self::Snapshot(error),
        }
    }
}
