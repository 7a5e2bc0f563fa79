//! Encryption of what a manager stores: its keys, its Raft log and its backups.

pub mod autolock;
pub mod backup;
pub(crate) mod seal;
