//! Transfer of a snapshot to another manager, in pieces. The receiver stores the whole snapshot on disk before Raft
//! gets it.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use openraft::raft::SnapshotResponse;
use serde::{Deserialize, Serialize};
use swarmnet_proto::document;
use tokio::sync::Mutex;
use tokio::time::sleep;
use tonic::Status;

use super::messages::{Addressed, Answer, PeerError, PieceError, PiecePosition};
use super::snapshot::{NamedMeta, SnapshotError, SnapshotFile, StoredSnapshot};
use super::threads::spawn_blocking;
use super::types::{Raft, TypeConfig, Vote};

/// Delay before a refusal is answered, because a sender repeats a refused piece of 4 MiB at once. Shorter than the
/// sender's timeout.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);

/// Part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Piece {
    pub(super) vote: Vote,
    pub(super) meta: NamedMeta,
    pub(super) offset: u64,
    pub(super) data: Vec<u8>,
    /// Whether this is the last piece.
    pub(super) done: bool,
}

/// Header of a snapshot piece. On the wire: `length of the header (4, LE) | header | bytes`.
#[derive(Serialize, Deserialize)]
struct PieceHeader {
    /// Receiver's Raft id.
    to: u64,
    vote: Vote,
    meta: NamedMeta,
    offset: u64,
    done: bool,
}

/// Encodes a piece for the manager `to`.
pub(super) fn pack(to: u64, piece: &Piece) -> Vec<u8> {
    let Piece { vote, ref meta, offset, ref data, done } = *piece;
    let head = document::encode(&PieceHeader { to, vote, meta: meta.clone(), offset, done });
    let length = u32::try_from(head.len()).expect("a membership has far less than 4 GiB");
    let mut packed = Vec::with_capacity(4 + head.len() + data.len());
    packed.extend(length.to_le_bytes());
    packed.extend(head);
    packed.extend(data);
    packed
}

/// Decodes a piece, with the Raft id of its receiver.
pub(super) fn unpack(payload: &[u8]) -> Result<Addressed<Piece>, Status> {
    let short = || Status::invalid_argument("the snapshot piece is truncated");
    let (length, rest) = payload.split_first_chunk::<4>().ok_or_else(short)?;
    let length = usize::try_from(u32::from_le_bytes(*length)).map_err(|_| short())?;
    let (head, data) = rest.split_at_checked(length).ok_or_else(short)?;
    let PieceHeader { to, vote, meta, offset, done } = document::decode("payload", head)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    Ok(Addressed { to, message: Piece { vote, meta, offset, done, data: data.to_vec() } })
}

/// Joined pieces of a snapshot.
#[derive(Default)]
struct SnapshotPieces {
    /// Leader's vote and metadata of the snapshot. The last entry alone does not identify the bytes: two managers may
    /// encode the same tables differently.
    source: Option<(Vote, NamedMeta)>,
    bytes: Vec<u8>,
}

impl SnapshotPieces {
    /// Appends a piece. A sender without an answer repeats the piece; a piece at offset 0 starts a new snapshot.
    ///
    /// # Errors
    /// `SnapshotMismatch` if the piece belongs to another snapshot, or an earlier piece is missing; the sender starts
    /// again at offset 0.
    fn add(&mut self, piece: Piece) -> Result<(), PieceError> {
        let (id, offset) = (piece.meta.snapshot_id.clone(), piece.offset);
        let source = Some((piece.vote, piece.meta));
        if offset == 0 {
            *self = Self { source: source.clone(), bytes: Vec::new() };
        }
        let begin = usize::try_from(offset).unwrap_or(usize::MAX);
        if self.source != source || begin > self.bytes.len() {
            let at = |offset| PiecePosition { id: id.clone(), offset };
            return Err(PieceError::SnapshotMismatch { expect: at(0), got: at(offset) });
        }
        self.bytes.truncate(begin);
        self.bytes.extend(piece.data);
        Ok(())
    }
}

/// Receiver of snapshots from the leader; clones share the state.
#[derive(Clone)]
pub(super) struct SnapshotReceiver {
    file: SnapshotFile,
    state: Arc<Mutex<ReceiverState>>,
}

#[derive(Default)]
struct ReceiverState {
    pieces: SnapshotPieces,
    /// Snapshot that only a newer version can read, with the error. The sender tries the same snapshot again and again.
    refused: Option<((Vote, NamedMeta), Arc<SnapshotError>)>,
}

type PieceAnswer = Answer<SnapshotResponse<TypeConfig>>;

impl SnapshotReceiver {
    pub(super) fn new(file: SnapshotFile) -> Self {
        Self { file, state: Arc::default() }
    }

    /// Receives a piece. Raft gets the snapshot when all pieces are there, this version knows all fields, and the
    /// snapshot is on disk: Raft purges the log at once, and would stop at a snapshot that cannot be stored. The work
    /// continues even if the sender stops waiting for the answer.
    ///
    /// # Errors
    /// `Undecodable` if a newer version has written the snapshot, `Io` if writing to disk fails. The sender tries
    /// again.
    pub(super) async fn take(
        &self,
        raft: &Raft,
        piece: Piece,
    ) -> Result<PieceAnswer, Arc<SnapshotError>> {
        let own = match raft.with_raft_state(|state| *state.vote_ref()).await {
            Ok(own) => own,
            Err(stopped) => return Ok(Err(stopped.into())),
        };
        // Pieces from a deposed leader would disturb the transfer of the new leader.
        if piece.vote < own {
            return Ok(Ok(SnapshotResponse { vote: own }));
        }
        let (receiver, raft) = (self.clone(), raft.clone());
        #[expect(clippy::disallowed_methods, reason = "the call that begins it may end before it")]
        let taking = tokio::spawn(async move {
            receiver.state.lock().await.take(&raft, &receiver.file, piece, own).await
        });
        let taken = taking.await.unwrap_or_else(|_| Err(Arc::new(SnapshotError::Stopped)));
        if taken.is_err() {
            sleep(REFUSAL_PAUSE).await;
        }
        taken
    }
}

impl ReceiverState {
    async fn take(
        &mut self,
        raft: &Raft,
        file: &SnapshotFile,
        piece: Piece,
        own: Vote,
    ) -> Result<PieceAnswer, Arc<SnapshotError>> {
        let (vote, meta, done) = (piece.vote, piece.meta.clone(), piece.done);
        if let Some((source, error)) = &self.refused
            && *source == (vote, meta.clone())
        {
            return Err(Arc::clone(error));
        }
        if let Err(mismatch) = self.pieces.add(piece) {
            return Ok(Err(PeerError::Piece(mismatch)));
        }
        if !done {
            return Ok(Ok(SnapshotResponse { vote: own }));
        }
        let stored =
            StoredSnapshot { meta: meta.clone().into(), tables: mem::take(&mut self.pieces.bytes) };
        let (stored, saved) = save(file.clone(), stored).await?;
        if let Err(error) = saved {
            let error = Arc::new(error);
            if matches!(*error, SnapshotError::Undecodable(_)) {
                self.refused = Some(((vote, meta), Arc::clone(&error)));
            } else {
                // Kept, because the sender repeats the last piece.
                self.pieces.bytes = stored.tables;
            }
            return Err(error);
        }
        self.pieces = SnapshotPieces::default();
        let installed = raft.install_full_snapshot(vote, stored.into_snapshot()).await;
        Ok(installed.map_err(Into::into))
    }
}

/// Writes the snapshot to disk if this version knows all its fields.
async fn save(
    file: SnapshotFile,
    stored: StoredSnapshot,
) -> Result<(StoredSnapshot, Result<(), SnapshotError>), Arc<SnapshotError>> {
    let saving = spawn_blocking(move || {
        let saved = stored.tables().and_then(|_| file.save(&stored));
        (stored, saved)
    });
    saving.await.map_err(|_| Arc::new(SnapshotError::Stopped))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_piece_survives_the_wire() {
        let rpc = Piece {
            vote: Vote::new(3, 1),
            meta: NamedMeta::default(),
            offset: 7,
            data: vec![0, 1, 255],
            done: true,
        };
        let packed = pack(2, &rpc);
        let Addressed { to, message } = unpack(&packed).unwrap();
        assert_eq!((to, &message), (2, &rpc));
        for length in 0..packed.len() - rpc.data.len() {
            assert!(unpack(&packed[..length]).is_err());
        }
    }

    fn piece(term: u64, offset: u64, text: &str) -> Piece {
        let (meta, data) = (NamedMeta::default(), text.as_bytes().to_vec());
        Piece { vote: Vote::new_committed(term, 1), meta, offset, data, done: false }
    }

    #[test]
    fn snapshots_of_two_leaders_do_not_mix() {
        let mut pieces = SnapshotPieces::default();
        for (offset, text) in [(0, "old"), (3, "old"), (3, "OLD")] {
            pieces.add(piece(1, offset, text)).unwrap();
        }
        assert_eq!(pieces.bytes, b"oldOLD", "a repeated piece counts once");
        assert!(pieces.add(piece(2, 3, "new")).is_err(), "it continues another leader's");
        pieces.add(piece(2, 0, "new")).unwrap();
        assert!(pieces.add(piece(2, 4, "new")).is_err(), "a piece is missing");
        assert_eq!(pieces.bytes, b"new", "nothing of the longer one is left");
    }
}
