//! Pure: counters of this node for metrics.

use swarmnet_model::diagnostics::floating::FloatingAddress;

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
}
