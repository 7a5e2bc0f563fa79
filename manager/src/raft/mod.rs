//! Raft: replicates transactions to all managers in the same order, and stores them on disk.
//!
//! Owns: openraft (used in this folder only), the log and snapshot on disk, Raft's messages between managers, and the
//! voters. Does not own: the effect of a transaction (`store::apply`).
//!
//! ```text
//!   proposer ─► openraft ─► log (memory + disk, sealed by record) ─► other managers (network)
//!                  └─► state_machine: store::apply ─► tables ─► watch
//! ```
//!
//! Files in the state directory's `raft/`: `dek` (data key), `log.redb`, `journal` (while the manager runs, and after a
//! crash), `snapshot`, `incomplete/` (a log that was set aside because entries were missing).
//!
//! Invariants: the log is purged only up to a snapshot that is on disk; all data on disk are sealed; a damaged or moved
//! record stops the start and is named in the error, unless the record may be a last write that a crash has cut off; an
//! acknowledged write is on the disks of a majority; Raft ids are never reused.
//!
//! While a failed leader is replaced, commands take up to a second longer. A manager with a damaged record is repaired
//! from the snapshot of a healthy one. If a manager's disk is restored from an older image, the leader notices the
//! missing entries and sends them again. An acknowledged write can be lost if the leader fails within those
//! milliseconds.

mod activity_file;
mod commit_announcer;
mod compaction;
mod config;
mod election;
mod facts;
mod force_new_cluster;
mod group;
mod log;
mod membership;
mod messages;
#[cfg(test)]
mod messages_tests;
mod metrics;
mod network;
mod opening;
mod peer_contact;
mod proposer;
mod replication_stream;
mod service;
#[cfg(test)]
pub(crate) mod simulated_disk;
mod snapshot;
mod snapshot_pieces;
mod start_error;
mod state_machine;
#[cfg(test)]
pub(crate) mod storage_tests;
#[cfg(test)]
mod stored_changes;
#[cfg(test)]
mod stored_forms_tests;
#[cfg(test)]
mod stored_objects;
mod threads;
mod transactions;
mod types;
#[cfg(test)]
mod versions_tests;

pub(crate) use activity_file::ActivityFile;
pub use facts::{RaftView, Reachability};
pub use force_new_cluster::{force_new_cluster, lead_alone, restore};
pub use group::{Leader, RaftConfig, RaftGroup, ReadError};
pub use log::{DamagedRecord, DataKeyError, LogError, RecordKind, relock};
pub use opening::has_log;
pub use proposer::RaftProposer;
pub use service::RaftService;
pub(crate) use service::certified_manager;
pub use snapshot::SnapshotError;
pub use start_error::StartError;
pub use types::Member;
