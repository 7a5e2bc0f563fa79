//! Cluster state: read a snapshot, watch for changes, propose changes.
//!
//! Owns: the kinds of change (`change.rs`), `apply` (tables + transaction → tables) and the handle to the state. Does
//! not own: the replication of transactions to other managers (`raft`, behind [`Proposer`]).
//!
//! ```text
//!   propose(changes) ─► Proposer (Raft, or memory in tests) ─► apply ─► watch ─► snapshot
//! ```
//!
//! Invariants: `apply` is the only writer; snapshots never change; `watch` is level-triggered (a slow reader misses
//! intermediate states, never the last); when `propose` returns, this store's snapshot contains the change.

mod apply;
mod change;
mod error;
mod handle;
mod memory;
mod task_order;

pub use apply::{apply, apply_in_place};
pub use change::{CarriedOut, Change, Refused, Transaction};
pub use error::{LeaderHint, ProposeError};
pub use handle::{Proposer, Store};
pub use memory::MemoryProposer;
