//! Raft log of a manager: memory, journal, database, and the seal of all records on disk.
//!
//! An entry on its way to disk:
//!
//! ```text
//!   openraft ─ append ─► LogStore ─ queue ─► writer thread ─► JournaledDisk
//!                │                                             │ an append: one sealed record, one fsync
//!                │                                             ├──────────► journal
//!                │                                             │ journal full, or a vote, truncate or purge
//!                │                                             └──────────► LogDatabase (log.redb)
//!                └─ recent entries in memory, for readers
//! ```
//!
//! After a crash, the next start moves the journal's entries to the database. The data key (`dek`) opens all records.

mod data_key;
mod database;
#[cfg(test)]
mod flush_tests;
mod journal;
#[cfg(test)]
mod journal_tests;
mod journaled_disk;
mod record;
mod store;

pub use data_key::{DataKeyError, relock};
pub(super) use data_key::{load as load_data_key, write_file};
pub use database::LogError;
pub use record::{DamagedRecord, RecordKind};
pub(super) use record::{RecordPosition, Sealer};
pub(super) use store::{LogEnd, LogStore};
