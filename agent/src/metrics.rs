//! Pure: counters of this node for metrics.

use std::time::Duration;

use swarmnet_model::diagnostics::floating::FloatingAddress;
use swarmnet_model::labels::bandwidth::{Direction, Rate};

/// Counters and states of a node. Counters grow from the start of the node (packets) or of the
/// daemon (names).
#[derive(Clone, Debug, Default)]
pub struct AgentMetrics {
    /// Dropped packets by reason.
    pub drops: Vec<(&'static str, u64)>,
    /// DNS queries of containers by outcome.
    pub names: Vec<(&'static str, u64)>,
    /// Generation of the managers' view that both the kernel and the DNS names hold.
    pub applied: u64,
    /// Generation of the latest view from the managers.
    pub received: u64,
    pub engine_answers: bool,
    pub has_session: bool,
    pub floating: Vec<FloatingAddress>,
    pub queues: Vec<QueueMetrics>,
    pub peers: Vec<PeerMetrics>,
}

/// Counters of the probes that new connections and datagrams to another node cause.
#[derive(Clone, Debug, Default)]
pub struct PeerMetrics {
    pub hostname: String,
    pub answered: u64,
    /// Probes without an answer, except for those of an outage.
    pub lost: u64,
    /// Sum over the answered probes.
    pub round_trips: Duration,
}

/// Counters of the queue that limits one direction of a task. They grow from the moment the task gets that limit.
#[derive(Clone, Debug)]
pub struct QueueMetrics {
    pub service: String,
    /// Name of the task's container.
    pub task: String,
    pub direction: Direction,
    pub limit: Rate,
    /// Bytes that have passed.
    pub bytes: u64,
    /// Bytes that are waiting now.
    pub queued_bytes: u64,
    pub dropped_packets: u64,
    /// Number of times that a packet had to wait.
    pub delays: u64,
}
