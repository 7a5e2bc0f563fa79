//! Allocator: allocates VIPs, task addresses and published ports, and moves tasks from `New` to
//! `Pending`.
//!
//! Owns: the choice of addresses, ports, VNIs and subnets. Does not own: running the plan
//! (`leader`), or the calls that need a choice at once (`control` uses [`ipam`], [`vni`] and
//! [`ports`]).
//!
//! Stays true: resources in use are read from the snapshot, never remembered; no resource is
//! allocated twice; ended tasks and services under removal hold none.
//!
//! An overlay address has one holder because this loop assigns all addresses. `store::apply` checks the address of a
//! standalone container again, and skips an allocation that arrives too late.

pub mod ipam;
pub mod own_ports;
mod plan;
pub mod ports;
mod slot_addresses;
pub mod vni;

pub use plan::{Allocator, Shortage, address, plan};
