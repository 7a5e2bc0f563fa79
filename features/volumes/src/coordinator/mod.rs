//! The manager that receives a volume command leads it, and carries the bytes between the nodes.

mod arrival;
mod backup;
mod choice;
mod error;
mod export;
mod frames;
mod import;
mod import_plan;
mod list;
mod mover;
mod operation;
mod pass;
mod plan;
mod progress;
mod prune;
mod swarm;
mod transfer;
mod turn;
mod users;
mod writers;

pub use choice::choose;
pub use error::MoveError;
pub use export::{export, export_source};
pub use frames::Frame;
pub use import::import;
pub use import_plan::{ImportPlan, import_target, plan_import};
pub use list::{list, listed};
pub use mover::move_volumes;
pub use pass::BUFFER_BYTES;
pub use plan::{MovePlan, plan};
pub use prune::{list_stale, prune};
pub use swarm::{ByteStream, Manager, NodeError, Nodes, Swarm};
