//! Pure: the stored forms of fields that managers of 0.1 and 0.2 do not know.
//!
//! These managers refuse a log entry with an unknown field. So that they can follow a newer leader,
//! and a manager can go back, serialization folds later fields into fields that every version keeps.
//! No other module knows these forms.
//!
//! ```text
//!   Cluster::volumes, pushed_tags, …      labels of the swarm
//!   Service::is_spec_repeated, images     revisions of the previous spec
//!   Service::served, extensions, …        revisions of the previous spec
//!   Task::slot_facts, extensions          labels of the service
//!   Node::volume_uses, lost_labels, …     labels of the node
//!   NodeDescription::volumes, level, …    plugins
//!   RegistryLogin::origin                 a member of the credentials' JSON
//!   TaskStatus::reason, NodeStatus::reason   the texts of 0.2, or a code after the message
//!   TaskStatus::image_digest              a note after the message
//! ```
//!
//! A new fact is an entry of its object's `extensions`, and gets no form of its own. Decoding also accepts
//! `extensions` as a real field, so that the release after 0.5 can write it and still be downgraded.
//!
//! Stays true: decoding an encoded object gives the same object, or managers would have different tables.

mod cluster;
mod labels;
mod node;
mod reason;
mod registry;
mod service;
mod task;

pub use labels::without_reserved;
pub use reason::{fold_task_reason, unfold_task_reason};
