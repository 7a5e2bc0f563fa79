//! Pure: defaults of the control plane, each with unit and source.

use std::time::Duration;

/// Port of the control plane, as in Docker Swarm.
pub const CONTROL_PORT: u16 = 2377;
/// UDP port of VXLAN (RFC 7348), settable at `swarm init`.
pub const DATA_PATH_PORT: u16 = 4789;
/// Address pool for overlay subnets, as in Docker Swarm.
pub const ADDRESS_POOL: &str = "10.0.0.0/8";
/// Address pool for the gateway interfaces of tasks, local to each node: inside 172.16/12, beside
/// the ranges that Docker takes by itself.
pub const GATEWAY_POOL: &str = "172.31.240.0/20";
/// Name of the bridge network through which the engine publishes the ports of standalone containers on
/// overlays.
pub const PORTS_BRIDGE: &str = "swarmnet_ports";
/// Prefix length of an overlay subnet, as in Docker Swarm.
pub const SUBNET_SIZE_BITS: u8 = 24;
/// Heartbeat period of the dispatcher, by which users set how long a node may be silent. Nodes send six
/// heartbeats in this time.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(5);
/// Missed heartbeats after which a session ends, and periods after which its node is down: by default 2.5 s and 15 s.
pub const HEARTBEATS_MISSED_MAX: u32 = 3;
/// Terminated tasks kept per slot.
pub const TASK_HISTORY_LIMIT: i64 = 5;
/// Wait before the replacement of an ended task starts.
pub const RESTART_DELAY: Duration = Duration::from_secs(5);
/// Time from stop signal to kill.
pub const STOP_GRACE_PERIOD: Duration = Duration::from_secs(10);
/// Time after a new task runs in which its failure counts against the update.
pub const UPDATE_MONITOR: Duration = Duration::from_secs(5);
/// Time in which a task of an update must run, unless a label sets another time.
pub const UPDATE_DEADLINE: Duration = Duration::from_secs(600);
/// Longest wait for the end of an old task after the grace period, before the replacement runs:
/// with the usual grace period a minute in all, as in Docker Swarm.
pub const OLD_TASK_STOP_MARGIN: Duration = Duration::from_secs(50);
/// Time after which the tasks of a node that is down become `Orphaned`.
pub const ORPHAN_AFTER: Duration = Duration::from_secs(24 * 3600);
/// Life of a node certificate.
pub const NODE_CERT_EXPIRY: Duration = Duration::from_secs(90 * 24 * 3600);
/// Entries between Raft snapshots.
pub const SNAPSHOT_INTERVAL: u64 = 10_000;
/// Name of the network that represents the routing mesh in the API.
pub const INGRESS_NETWORK: &str = "ingress";
/// Directory for the secrets and configs of a node's tasks, in memory. Not below the state
/// directory, which may be copied into a backup.
pub const TASK_FILES: &str = "/run/swarmnet/files";
