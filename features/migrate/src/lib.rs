//! Migration of a running Docker swarm to swarmnet, and back.
//!
//! Owns: the command, the stages of a migration on this node, all calls to Docker Swarm, and its file formats. Does not own
//! what needs the inside of other crates: the conversion of objects (`engine-api/src/migrate`), and their import
//! (`manager/src/control/migrate.rs`). The binary provides the node's identity, files and checks (`host.rs`).
//!
//! `swarmnet migrate` checks, asks, and writes a command. The daemon carries the command out, so a migration outlives the
//! terminal and reboots. `plan.rs` has the stages.
//!
//! ```text
//!   leading manager: pause all nodes ─► stop containers ─► stage tables, copy ─► leave ─► enter
//!   other nodes:   wait for a swarmnet manager ───────────► copy ─► stop containers, leave ─► enter
//! ```
//!
//! Invariants: before the engine leaves Docker Swarm, the new membership and a copy of Docker's folder are on disk;
//! a node runs tasks of only one swarm; every step can be repeated after a crash; a node records its
//! containers (`inventory.rs`) and protects their anonymous volumes before it stops any.
//!
//! Containers are restarted on purpose. To keep them running, the engine would have to restart and give each container
//! a second interface. Names, VIPs and ports would be unavailable for longer, and engine 28.5 refused the interfaces.

mod advice;
mod anonymous_volumes;
pub mod command;
mod command_watch;
mod containers;
mod databases;
mod docker_node;
mod earlier_ports;
mod empty_network;
mod firewall;
mod folder_copy;
mod host;
pub mod inspector;
mod inventory;
mod liveness;
mod membership;
mod migrator;
mod pause;
mod plan;
mod query;
mod record;
pub mod replicas;
mod restart;
mod restrictions;
mod standalone_containers;
mod survey;
mod swarmkit;
mod waiting;
mod way_back;

pub use host::{Addresses, Host, MigrationOptions, RunningNode, Settings, StateFiles};
pub use inventory::{Inventory, Verdict};
pub use migrator::Migrator;
