//! `swarmnet volume`: lists, moves, exports, imports and prunes the local volumes of services.
//!
//! Owns: the steps of these commands, and the files of volumes. Does not own: where a task with a volume runs
//! (`model/src/rules`, `manager/src/scheduler`), HTTP (`engine-api`), or the command line (`swarmnet`).
//!
//! ```text
//!   command ─► coordinator, on any manager ─┬─ Manager ─► the leader's records about volumes
//!                                           └─ Nodes ───► node, on each host ─► Engine, files
//! ```
//!
//! Invariants: a command may be interrupted at any step. Only a complete copy gets the name of a volume, and
//! only a record of the leader sends the tasks to another node's copy. An import sets aside the data that it
//! replaces. Only a prune deletes data.

pub mod coordinator;
pub mod node;
