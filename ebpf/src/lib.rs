//! The eBPF data plane of a node: C programs, the layouts they share with Rust, and a typed loader.
//!
//! ```text
//!  bpf/swarmnet.bpf.c ───────clang (build.rs)──► OBJECT ──program::Dataplane::load──► kernel
//!  bpf/abi    ═ same layouts ═ src/abi                        │ pins: <bpffs>/swarmnet/<abi>/
//!                                                             ▼
//!  the agent ── map::Maps (get, set, delete, entries) ──► maps ◄── programs on veths, vx, uplinks
//! ```
//!
//! Owns: the object, map names and layouts, attachment, pins, drop reasons. Does not own: the
//! entries of the maps (the agent writes them), devices, routes, sandboxes.
//!
//! Invariants: maps and links are pinned, so packets flow while no daemon runs; a program on a
//! device is replaced, never removed and added; a pinned map of another layout is never used; all
//! state of several daemons on one kernel is separate (own bpffs directory, own namespace cookies).
//!
//! Inspect with `bpftool map dump pinned <bpffs>/swarmnet/<abi>/maps/<name>`, `tc filter show`,
//! and `swarmnet debug`. Packet paths are in `bpf/README.md`.

pub mod abi;
pub mod alias;
mod attach;
mod clsact;
pub mod conntrack;
pub mod direct;
pub mod drops;
pub mod features;
mod fixed;
pub mod flow_stats;
pub mod foreign;
pub mod inject;
mod kernel;
pub mod map;
pub mod memory;
pub mod netns;
pub mod offload;
pub mod packet_socket;
pub mod pin;
mod plain;
pub mod probe;
pub mod process;
pub mod program;
pub mod refusal;
mod shared_memory;
pub mod shares;
pub mod sizes;
mod sys;
mod takeover;
pub mod testing;
