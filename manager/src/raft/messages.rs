//! Raft's messages between managers, as JSON documents. The forms are defined here, so that a change of openraft's
//! types does not break a swarm during its upgrade. `snapshot_pieces` has the form of a snapshot piece.

use openraft::errors::Fatal;
use openraft::raft::{AppendError, AppendResult};
use serde::{Deserialize, Serialize};

use super::types::{LogId, TypeConfig, Vote};

/// A message with the Raft id of its receiver. Another manager may have the address by now, and must not answer.
#[derive(Serialize, Deserialize)]
pub(super) struct Addressed<T> {
    pub(super) to: u64,
    pub(super) message: T,
}

/// Payload of the gRPC call `Vote`.
#[derive(Serialize, Deserialize)]
pub(super) enum VoteMessage {
    /// Pre-vote request, answered by a boolean. `own` is the sender's Raft id, `last` the last entry in the sender's
    /// log.
    #[serde(rename = "Ask")]
    PreVote { own: u64, last: Option<LogId> },
    /// The leader is alive, although its last message takes long.
    #[serde(rename = "Lead")]
    LeaderAlive(Vote),
    /// Vote request, answered by openraft's `VoteResponse`.
    Vote(Candidacy),
}

/// Request for a vote.
#[derive(Serialize, Deserialize)]
pub(super) struct Candidacy {
    pub(super) vote: Vote,
    pub(super) last_log_id: Option<LogId>,
}

/// Answer to entries, a vote request or a snapshot piece.
pub(super) type Answer<T> = Result<T, PeerError>;

/// Answer to entries or a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AppendAnswer {
    /// The receiver has all entries of the request on disk.
    Success,
    /// The receiver lacks the entry before the first one of the request.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<TypeConfig>> for AppendAnswer {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl AppendAnswer {
    /// Returns the result of a request with the entries after `previous`, up to `last`; `None` for a conflict with the
    /// start of the log, which cannot exist.
    pub(super) fn result(
        self,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// Error of the receiver's Raft.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(super) enum PeerError {
    #[error("the other manager lacks the earlier pieces of the snapshot")]
    #[serde(rename = "APIError")]
    Piece(PieceError),
    #[error("Raft has stopped on the other manager: {0}")]
    Fatal(String),
}

impl From<Fatal<TypeConfig>> for PeerError {
    fn from(fatal: Fatal<TypeConfig>) -> Self {
        Self::Fatal(fatal.to_string())
    }
}

/// Reason why a snapshot piece is not taken.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum PieceError {
    /// The piece does not continue the earlier ones; the sender starts again at offset 0.
    SnapshotMismatch { expect: PiecePosition, got: PiecePosition },
}

/// Offset in the snapshot with this id.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PiecePosition {
    pub(super) id: String,
    pub(super) offset: u64,
}
