//! `docker swarm leave`: checks whether a node may leave without force, demotes a leaving manager,
//! and removes the files of the membership.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use swarmnet_manager::raft::Reachability;
use swarmnet_model::{Call, CallError, CertificateCommand, Node, NodeSpec, Role};
use tokio::time::timeout;

use super::file::NodeFile;
use super::identity::IdentityFiles;
use super::member::Member;
use super::pending_join::PendingJoin;
use super::texts::{self, ManagerCounts};
use crate::files::{self, StateError};

/// Allows workers to leave; refuses managers with the consequences for the swarm.
///
/// # Errors
/// Docker's text for managers.
pub(crate) fn may_leave(member: &Member) -> Result<(), CallError> {
    let Some(role) = member.manager() else {
        return match member.lacks_manager() {
            true => Err(texts::leaving_manager(ManagerCounts::NoQuorum)),
            false => Ok(()),
        };
    };
    let view = role.manager().raft_view();
    let managers = match view.leader {
        None => ManagerCounts::NoQuorum,
        Some(_) => {
            let lost = view.managers.values().filter(|is| **is == Reachability::Unreachable);
            let all = view.managers.len();
            ManagerCounts::Known { reachable: all - lost.count(), all }
        }
    };
    Err(texts::leaving_manager(managers))
}

/// Longest wait for the demotion.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(10);

/// Demotes a leaving manager, if the swarm has further managers: a manager that just vanishes would
/// count as a voter for ever.
///
/// # Errors
/// The swarm needs this manager for a majority, or has no majority now: the node then leaves as a
/// manager.
pub(crate) async fn resign(member: &Member) -> anyhow::Result<()> {
    let Some(role) = member.manager() else { return Ok(()) };
    let resigning = async {
        let manager = role.manager();
        let (tables, id) = (manager.read().await?, member.tls.node_id());
        let manages = |node: &&Arc<Node>| node.spec.role == Role::Manager;
        let is_last = tables.nodes.values().filter(manages).count() < 2;
        let Some(node) = tables.nodes.get(&id).filter(manages) else { return Ok(()) };
        if is_last {
            return Ok(());
        }
        let spec = NodeSpec { role: Role::Worker, ..node.spec.clone() };
        manager.call(Call::UpdateNode { id, version: node.version, spec }).await?;
        // The command arrives after Raft has confirmed the removal.
        let mut certificate_command = member.agent().certificate_command();
        let is_worker = |command: &CertificateCommand| command.role == Role::Worker;
        certificate_command.wait_for(|command| command.as_ref().is_some_and(is_worker)).await?;
        anyhow::Ok(())
    };
    timeout(RESIGN_TIMEOUT, resigning).await.context("the other managers did not confirm it")?
}

/// Removes all files of a membership.
///
/// # Errors
/// The first file that cannot be removed; later files are then left, too.
pub(crate) fn remove_files(identity: &IdentityFiles) -> Result<(), StateError> {
    let state_dir = identity.state_dir();
    NodeFile::remove(state_dir)?;
    PendingJoin::remove(state_dir)?;
    identity.remove()?;
    files::remove(&state_dir.join("raft"))?;
    files::remove(&state_dir.join("agent/view.json"))?;
    files::remove(&state_dir.join("agent/statuses.json"))
}
