//! Pure: the facts that a node collects about itself for `swarmnet status`.
//!
//! The program that starts the agent provides the [`Judge`], from `features/diagnostics`.

use std::net::IpAddr;

use swarmnet_model::diagnostics::health::Finding;

use super::DiskSpace;
use crate::wiring::plane_state::PlaneState;

/// Pure functions that turn a node's facts into findings.
#[derive(Clone, Copy)]
pub struct Judge {
    pub node: fn(&NodeObservations<'_>) -> Vec<Finding>,
    /// Adds the reason why the leader has not answered to the node's own findings.
    pub without_leader: fn(Vec<Finding>, &NoAnswer<'_>) -> Vec<Finding>,
}

/// Result of one check of this host.
pub struct NodeObservations<'a> {
    pub hostname: &'a str,
    pub engine_answers: bool,
    /// False if the [`DaemonChecks`](super::DaemonChecks) did not end in time.
    pub is_daemon_checked: bool,
    /// Seconds by which this node's clock is ahead of the leader's.
    pub clock_ahead_s: i64,
    pub disks: Vec<DiskSpace>,
    /// Age in seconds of the copy that a migration from Docker Swarm has left.
    pub old_swarm_age_s: Option<i64>,
    /// All name servers of the host, if none answers.
    pub silent_name_servers: Vec<IpAddr>,
    /// Published TCP ports that the host itself does not reach, each with the reason.
    pub unreachable_ports: Vec<(u16, String)>,
    /// Percentage of retransmissions, with the task.
    pub retransmitting: Option<(u64, String)>,
    pub before: PlaneState,
    pub now: PlaneState,
}

/// Reason why the leader has not sent the health of the swarm.
pub enum NoAnswer<'a> {
    /// The leader runs a connectivity test.
    Busy,
    NoLeader(MissingLeader<'a>),
}

/// What a node knows while it reaches no leader.
pub struct MissingLeader<'a> {
    pub hostname: &'a str,
    /// Addresses of the managers that accept no connection.
    pub silent_managers: &'a [String],
    /// Reason why no session with a manager is open.
    pub problem: Option<&'a str>,
    /// True if that reason is an expired certificate.
    pub has_expired_certificate: bool,
    /// Sentence about the disk of the state directory, if that is full.
    pub full_disk: Option<String>,
}
