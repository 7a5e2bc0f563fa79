//! Control: checks and carries out API calls on the leader, and forwards calls from followers.

mod attached;
mod call;
mod cluster;
mod egress_source;
mod file_object;
mod file_references;
mod floating;
mod image;
#[cfg(test)]
mod image_tests;
mod labels;
mod migrate;
mod network;
mod node;
mod policy;
mod preview;
mod pushed_tags;
pub(crate) mod service;
mod subnet;
mod subnet6;
mod task;
mod validate;
mod volume;
pub(crate) mod volume_consent;
mod volume_pins;

pub use attached::attached;
#[cfg(any(test, feature = "testing"))]
pub use call::changes_of;
pub use call::{call, lead};
pub use migrate::import;
pub use preview::preview;
