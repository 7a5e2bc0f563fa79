//! Raft group of a single manager, made from existing data: from the manager's own files after a permanent loss of the
//! majority, or from a backup after the loss of all managers.
//!
//! All entries in the manager's log count, also unconfirmed ones, because an acknowledged write may be among them. The
//! same entry turns the other managers into workers, which learn of their new role when they reconnect.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader};
use swarmnet_model::node::ManagerMember;
use swarmnet_model::{
    Cluster, ClusterId, Node, NodeReason, NodeState, NodeStatus, Role, Tables, Timestamp,
};
use swarmnet_proto::document;

use super::log::LogStore;
use super::opening::{Opened, has_log, open};
use super::start_error::StartError;
use super::types::{Entry, LeaderId, LogId, Member, Membership, SnapshotMeta, Vote};
use crate::encryption::autolock::Autolock;
use crate::store::{Change, Transaction, apply};
use crate::volumes::volume_memory::records_after_restore;

/// Encoded bytes of entries per read.
const READ_BYTES_MAX: usize = 8 << 20;

/// Changes the files of a stopped manager, so that it leads alone after the next start.
///
/// # Errors
/// `StartError` if the files cannot be used or hold no swarm. The log keeps its entries, and the call can be repeated.
pub async fn force_new_cluster(
    state_dir: PathBuf,
    cluster: ClusterId,
    raft_id: u64,
    member: Member,
    now: Timestamp,
    lock: Autolock,
) -> Result<(), StartError> {
    // Opening a missing log would create an empty one: the manager would then vote without the entries that it has
    // confirmed.
    if !has_log(&state_dir) {
        return Err(StartError::NoSwarm);
    }
    let opened = open(&state_dir, cluster, member.node_id.clone(), lock).await?;
    let Opened { mut log, closed, mut machine, tables, .. } = opened;
    let snapshot = Tables::clone(&tables.borrow());
    let (applied, _) = machine.applied_state().await.map_err(failed)?;
    // The new entries must follow the snapshot, which may be ahead of the log.
    log.catch_up_with(applied).await.map_err(failed)?;
    let tables = replay(&log, snapshot, applied).await?;
    let written = write(&mut log, &tables, raft_id, &member, now).await;
    drop((log, machine));
    // An error means that the file is closed.
    let _ = closed.await;
    written
}

/// Creates the files of a manager that leads a restored cluster alone after the next start. `node` is this manager's
/// new node object.
///
/// # Errors
/// `StartError` if the tables hold no swarm or the files cannot be written.
pub async fn restore(
    state_dir: PathBuf,
    tables: Tables,
    node: Node,
    now: Timestamp,
    lock: Autolock,
) -> Result<(), StartError> {
    let (Some(cluster), Some(manager)) = (tables.cluster.clone(), node.manager.clone()) else {
        return Err(StartError::NoSwarm);
    };
    let own = Member { node_id: node.id.clone(), addr: manager.addr };
    let raft_id = manager.raft_id;
    let mut changes = alone_in(&tables, raft_id, &own);
    changes.extend(tables.nodes.values().filter(|it| it.status.state != NodeState::Down).map(
        |it| Change::SetNodeStatus {
            id: it.id.clone(),
            status: NodeStatus::with_reason(
                NodeState::Unknown,
                NodeReason::Restored,
                it.status.addr,
            ),
        },
    ));
    let volumes = records_after_restore(&tables);
    changes.push(Change::CreateNode(Box::new(node)));
    let next = Cluster { next_raft_id: raft_id + 1, volumes, ..Cluster::clone(&cluster) };
    changes.push(Change::PutCluster { cluster: Box::new(next), expected: Some(cluster.version) });
    let index = tables.version.0 + 1;
    let (tables, accepted) = apply(&tables, index, &Transaction::new(now, changes));
    accepted.map_err(failed)?;
    lead_alone(state_dir, &tables, lock).await
}

/// Creates the files with which the only Raft member in the tables leads after its next start.
///
/// # Errors
/// `StartError` if the tables hold no swarm or the files cannot be written.
pub async fn lead_alone(
    state_dir: PathBuf,
    tables: &Tables,
    lock: Autolock,
) -> Result<(), StartError> {
    let member = tables.nodes.values().find_map(|node| Some((&node.id, node.manager.as_ref()?)));
    let (Some(cluster), Some((node_id, manager))) = (&tables.cluster, member) else {
        return Err(StartError::NoSwarm);
    };
    let own = Member { node_id: node_id.clone(), addr: manager.addr.clone() };
    let (raft_id, index) = (manager.raft_id, tables.version.0);
    let last = LogId::new(LeaderId { term: 1, node_id: raft_id }, index);
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: Membership::new(Some(last), only(raft_id, &own)),
    };
    let opened = open(&state_dir, cluster.id.clone(), own.node_id, lock).await?;
    let Opened { log, closed, mut machine, .. } = opened;
    let text = document::encode(tables);
    let written = machine.install_snapshot(&meta, text).await.map_err(failed);
    drop((log, machine));
    // An error means that the file is closed.
    let _ = closed.await;
    written
}

fn only(raft_id: u64, member: &Member) -> openraft::Membership<u64, Member> {
    openraft::Membership::new(
        vec![BTreeSet::from([raft_id])],
        BTreeMap::from([(raft_id, member.clone())]),
    )
    .expect("the only voter is a member")
}

/// Applies the log entries that follow the snapshot.
async fn replay(
    log: &LogStore,
    mut tables: Tables,
    applied: Option<LogId>,
) -> Result<Tables, StartError> {
    let mut next = applied.map_or(0, |log_id| log_id.index + 1);
    loop {
        let entries = log.read(next, u64::MAX, READ_BYTES_MAX).await?;
        let Some(last) = entries.last() else { return Ok(tables) };
        next = last.log_id.index + 1;
        for entry in &entries {
            if let EntryPayload::Normal(transactions) = &entry.payload {
                // Refusals are part of the result: every manager that applies the entry refuses the same transactions.
                (tables, _) = transactions.apply(&tables, entry.log_id.index);
            }
        }
    }
}

/// Appends two entries in one atomic write: a membership with this manager as the only voter, and the new roles of all
/// nodes.
async fn write(
    log: &mut LogStore,
    tables: &Tables,
    raft_id: u64,
    member: &Member,
    now: Timestamp,
) -> Result<(), StartError> {
    let last = log.get_log_state().await.map_err(failed)?.last_log_id;
    let (Some(last), true) = (last, tables.cluster.is_some()) else {
        return Err(StartError::NoSwarm);
    };
    let vote = log.read_vote().await.map_err(failed)?;
    // Higher than every term in which another manager may have written.
    let term = vote.map_or(0, |vote| vote.leader_id.term).max(last.leader_id.term) + 1;
    let log_id = |index| LogId::new(LeaderId { term, node_id: raft_id }, index);
    let changes = alone_in(tables, raft_id, member);
    let transaction = Transaction::new(now, changes);
    let (_, accepted) = apply(tables, last.index + 2, &transaction);
    accepted.map_err(|refused| StartError::Raft(Box::new(refused)))?;
    log.save_vote(&Vote::new(term, raft_id)).await.map_err(failed)?;
    let entries = [
        Entry {
            log_id: log_id(last.index + 1),
            payload: EntryPayload::Membership(only(raft_id, member)),
        },
        Entry { log_id: log_id(last.index + 2), payload: EntryPayload::Normal(transaction.into()) },
    ];
    log.blocking_append(entries).await.map_err(failed)?;
    // A single voter has committed all entries on its disk. With this mark, the next start applies the new roles before
    // other managers connect: their leader would otherwise replace this log.
    log.save_committed(Some(log_id(last.index + 2))).await.map_err(failed)
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> StartError {
    StartError::Raft(Box::new(error))
}

/// Returns the changes that make this node the only manager. The other nodes reconnect with the keys in these tables,
/// or with a valid certificate that has a newer key.
fn alone_in(tables: &Tables, raft_id: u64, own: &Member) -> Vec<Change> {
    let mut changes = Vec::new();
    for node in tables.nodes.values() {
        let manager =
            (node.id == own.node_id).then(|| ManagerMember { raft_id, addr: own.addr.clone() });
        let role = if manager.is_some() { Role::Manager } else { Role::Worker };
        if node.spec.role != role {
            changes.push(with_role(node, role));
        }
        if node.id != own.node_id && !node.keys.is_empty() {
            let (id, role, keys) = (node.id.clone(), node.role, node.keys_and_unknown());
            changes.push(Change::SetNodeIdentity { id, role, keys });
        }
        if node.manager != manager {
            changes.push(Change::SetManager { id: node.id.clone(), member: manager });
        }
    }
    changes
}

fn with_role(node: &Arc<Node>, role: Role) -> Change {
    let mut node = Node::clone(node);
    node.spec.role = role;
    Change::update_node(node)
}
