//! The manager that receives a volume command leads it, and carries the bytes between the nodes.

mod arrival;
mod backup;
mod choice;
mod error;
mod frames;
mod list;
mod mover;
mod operation;
mod pass;
mod plan;
mod progress;
mod prune;
mod swarm;
mod transfer;
mod users;

pub use backup::{check_no_writer, export, export_source, import, import_target};
pub use choice::choose;
pub use error::MoveError;
pub use frames::Frame;
pub use list::{list, listed};
pub use mover::move_volumes;
pub use pass::BUFFER_BYTES;
pub use plan::{MovePlan, plan};
pub use prune::{list_stale, prune};
pub use swarm::{ByteStream, Manager, NodeError, Nodes, Swarm};
