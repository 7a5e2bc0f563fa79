//! Move of a living Docker swarm to swarmnet, and back.
//!
//! Owns: the stages of a move on this server, and all calls to Docker Swarm. Does not own: Docker's file formats
//! (`manager/src/migrate/swarmkit`), the conversion of objects (`engine-api/src/migrate`, `manager/src/control/migrate.rs`).
//!
//! `swarmnet move` checks, asks, and writes an order. The daemon carries the order out, so a move outlives the
//! terminal and reboots. `plan.rs` has the stages.
//!
//! ```text
//!   leading manager: pause all nodes ─► stop containers ─► stage tables, copy ─► leave ─► enter
//!   other servers:   wait for a swarmnet manager ───────────► copy ─► stop containers, leave ─► enter
//! ```
//!
//! Invariants: before the engine leaves Docker Swarm, the new membership and a copy of Docker's folder are on disk;
//! a server runs tasks of only one swarm; every step can be repeated after a crash; a node records its
//! containers (`inventory.rs`) and protects their anonymous volumes before it stops any.

pub(crate) mod advice;
mod anonymous_volumes;
mod containers;
pub(crate) mod docker_node;
mod empty_network;
pub(crate) mod firewall;
mod folder_copy;
pub(crate) mod inspector;
pub(crate) mod inventory;
pub(crate) mod liveness;
pub(crate) mod membership;
pub(crate) mod mover;
mod order_watch;
mod pause;
mod plain_containers;
pub(crate) mod plan;
pub(crate) mod record;
pub(crate) mod replicas;
mod restart;
pub(crate) mod survey;
pub(crate) mod waiting;
mod way_back;
