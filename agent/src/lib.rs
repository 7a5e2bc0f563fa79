//! Agent of a node: carries out the managers' decisions.
//!
//! Owns: the node's session with the managers, its tasks, its containers (through the engine) and
//! its data plane. Does not own: decisions about what runs where, identity, certificates.
//!
//! ```text
//!   managers ──view──► session ──► stored (disk)
//!                         │  └───► data plane: plugin, sandbox, encryption, overlay, balancer, ingress
//!                         └──────► task runner ──► engine
//!   managers ◄─reports─ session ◄─ statuses, applied generation
//! ```
//!
//! A folder uses only folders on lower floors; `tests/tidy` refuses cycles between directories:
//!
//! ```text
//!   agent: starts all parts     debug: answers `swarmnet debug`
//!   ──────────────────────────────────────────────────────────────────────────────
//!   session: with a manager     attach: standalone containers on swarm networks     withdrawal: before a stop
//!   ──────────────────────────────────────────────────────────────────────────────
//!   task: runs containers       dataplane: forwards packets     health     logs     task_streams
//!   ──────────────────────────────────────────────────────────────────────────────
//!   slot_data: anonymous volumes and directories of tasks
//!   ──────────────────────────────────────────────────────────────────────────────
//!   engine: Docker's API        plugin: Docker's calls about networks     dns
//!   ──────────────────────────────────────────────────────────────────────────────
//!   wiring: what tasks, plugin and data plane tell each other
//!   ──────────────────────────────────────────────────────────────────────────────
//!   floating: elects the holders of floating addresses
//!   ──────────────────────────────────────────────────────────────────────────────
//!   host_ports     etc_files     endpoint_journal     files     probe     relay     devices     firewall
//!   ──────────────────────────────────────────────────────────────────────────────
//!   managers: addresses, view, task reports     netlink: the kernel's network     replace_file
//! ```
//!
//! The parts that the drawing does not explain:
//!
//! - `session` also keeps the last view on disk. While no manager is reachable, a restarted daemon works from that
//!   view.
//! - `health` collects the facts about this node's faults, and `devices` finds the devices that services ask for.
//! - `relay` connects this node's API socket to a manager that asks for it.
//! - `files` keeps the secrets and configs of tasks in memory, and provides their read-only API sockets.
//! - `task_streams` opens sockets inside tasks, for captures and port forwarding.
//! - `dns` resolves names, `logs` sends log lines, and `probe` runs the connectivity test.
//! - `firewall` writes swarmnet's rules for nft and iptables. It also reads the operator's rules, to detect them and to
//!   predict their verdict for diagnosis.
//! - `host_ports` tracks the published ports that programs on the host use.
//! - `etc_files` writes the `/etc` files of containers.
//! - `endpoint_journal` records the engine's networks and endpoints.

pub mod agent;
pub mod attach;
pub mod dataplane;
pub mod debug;
pub mod devices;
pub mod dns;
pub mod endpoint_journal;
pub mod engine;
pub mod error;
pub mod etc_files;
pub mod files;
pub mod firewall;
pub mod floating;
pub mod health;
pub mod host_ports;
mod local_networks;
mod logs;
mod lookup;
pub mod managers;
pub mod metrics;
pub mod netlink;
pub mod plugin;
pub mod probe;
mod relay;
pub mod replace_file;
pub mod session;
pub mod slot_data;
pub mod task;
mod task_sockets;
pub mod task_streams;
pub mod wiring;
pub mod withdrawal;

pub use agent::{Agent, AgentConfig, LeaveError};
