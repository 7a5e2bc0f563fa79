//! openraft's types, with swarmnet's entries and members.

use std::io::Cursor;

use serde::{Deserialize, Serialize};
use swarmnet_model::NodeId;

use super::ticks::PausableRuntime;
pub(super) use super::transactions::{Outcome, Transactions};
use crate::store::LeaderHint;

openraft::declare_raft_types!(
    /// openraft's type parameters: entries carry transactions, and a snapshot is the tables as a JSON document.
    pub(super) TypeConfig:
        D = Transactions,
        R = Vec<Outcome>,
        NodeId = u64,
        Node = Member,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = PausableRuntime,
);

/// Manager in Raft's membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub node_id: NodeId,
    /// `host:port` of the control port.
    pub addr: String,
}

impl Default for Member {
    /// Required by openraft, never stored.
    fn default() -> Self {
        Self { node_id: NodeId::from_text(""), addr: String::new() }
    }
}

impl From<Member> for LeaderHint {
    fn from(member: Member) -> Self {
        Self { node_id: member.node_id, addr: member.addr }
    }
}

pub(super) type Raft = openraft::Raft<TypeConfig>;
/// Returns false after Raft has ended by itself. Without this check, openraft would log an error with the whole request
/// for each later request.
pub(super) fn is_running(raft: &Raft) -> bool {
    raft.metrics().borrow().running_state.is_ok()
}

pub(super) type Entry = openraft::Entry<TypeConfig>;
pub(super) type LeaderId = openraft::LeaderId<u64>;
pub(super) type LogId = openraft::LogId<u64>;
pub(super) type Vote = openraft::Vote<u64>;
pub(super) type Membership = openraft::StoredMembership<u64, Member>;
pub(super) type SnapshotMeta = openraft::SnapshotMeta<u64, Member>;
pub(super) type Snapshot = openraft::Snapshot<TypeConfig>;
pub(super) type StorageError = openraft::StorageError<u64>;
pub(super) type Metrics = openraft::RaftMetrics<u64, Member>;
pub(super) type ServerMetrics = openraft::metrics::RaftServerMetrics<u64, Member>;

/// True if this manager leads a group without other voters or learners.
pub(super) fn leads_alone(metrics: &Metrics) -> bool {
    metrics.state.is_leader() && metrics.membership_config.nodes().all(|(id, _)| *id == metrics.id)
}
