//! Pure: the stored forms of objects. No other module knows them.
//!
//! Decoding converts every form that a release has stored. Encoding writes a form that the previous release reads,
//! because its managers refuse a log entry with an unknown field:
//!
//! ```text
//!   field                                    written as
//!   Cluster::volumes, pushed_tags            extensions
//!   Service::served, …                       extensions
//!   Service::is_spec_repeated, images        revisions of the previous spec
//!   Task::slot_facts                         labels of the service, and extensions
//!   Node::volume_uses, lost_labels           extensions
//!   NodeDescription::volumes, level, …       plugins, and extensions
//!   RegistryLogin::origin                    a member of the credentials' JSON
//!   TaskStatus::reason, NodeStatus::reason   a known text, or a code after the message
//!   TaskStatus::image_digest                 a note after the message
//! ```
//!
//! Decoding also accepts these fields under their own names, except for the origin, so that the next release can write
//! them plainly. Extensions may also be stored as labels, plugins or revisions.
//!
//! Stays true: decoding an encoded object gives the same object, or managers would have different tables.

mod cluster;
mod labels;
mod node;
mod reason;
mod registry;
mod service;
mod task;
mod versions;

pub use labels::without_reserved;
pub use reason::{fold_task_reason, unfold_task_reason};
pub use versions::{apply_new_data, with_version_records};
