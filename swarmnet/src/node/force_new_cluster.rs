//! `docker swarm init --force-new-cluster`: a manager continues alone after the loss of the other
//! managers.

use anyhow::Context;
use swarmnet_manager::raft;
use swarmnet_model::{Clock, Code};
use swarmnet_proto::transport::TlsContext;

use super::advertise::NodeAddresses;
use super::agent_role::Agents;
use super::file::NodeFile;
use super::identity::IdentityFiles;
use super::interfaces;
use super::member::Member;
use crate::clock::SystemClock;

/// Returns whether a majority of several managers answers; continuing alone would then lose the
/// data of the rest.
///
/// Raft notices a loss only after seconds of silence, so the check is a read that needs a majority.
/// Without a majority, the check takes as long as a read waits for a leader.
pub(crate) async fn has_majority(member: &Member) -> bool {
    let Some(role) = member.manager() else { return false };
    let manager = role.manager();
    if manager.raft_view().managers.len() < 2 {
        return false;
    }
    match manager.read().await {
        // Slow managers may have confirmed this leader in the meantime.
        Err(error) if error.code == Code::NoLeader => {
            manager.raft_view().leader == Some(member.tls.node_id())
        }
        Ok(_) | Err(_) => true,
    }
}

/// Makes this manager the only manager of its swarm, with all its data, at the chosen address if
/// given. The member is stopped meanwhile; containers are not affected.
///
/// Returns the restarted member, and whether the change succeeded.
///
/// # Errors
/// The member cannot be started again.
pub(crate) async fn continue_alone(
    member: Member,
    files: &IdentityFiles,
    chosen: Option<NodeAddresses>,
    agents: &dyn Agents,
) -> anyhow::Result<(Member, anyhow::Result<()>)> {
    let (tls, mut file) = (member.tls.clone(), member.file.clone());
    member.stop().await;
    let changed = change_files(files, &tls, &mut file, chosen.as_ref()).await;
    let member = Member::start(files.clone(), tls, file, agents, None).await?;
    Ok((member, changed))
}

async fn change_files(
    files: &IdentityFiles,
    tls: &TlsContext,
    file: &mut NodeFile,
    chosen: Option<&NodeAddresses>,
) -> anyhow::Result<()> {
    let mut changed = file.clone();
    if let Some(addresses) = chosen {
        let new = NodeFile::new(addresses, vec![], &interfaces::list()?);
        // A data path address that was the node's address has gone with it.
        let own = changed.own_addr();
        let data_path = new.data_path.or(changed.data_path.filter(|addr| Some(*addr) != own));
        let kept = changed.data_place.filter(|place| data_path == Some(place.addr.into()));
        let data_place = new.data_place.or(kept);
        changed = NodeFile { raft_id: changed.raft_id, data_path, data_place, ..new };
    }
    let raft_id = changed.raft_id.context("this node has no manager")?;
    let addr = changed.own_control_addr().context("no advertise address is known")?;
    let member = raft::Member { node_id: tls.node_id(), addr: addr.to_string() };
    let (state_dir, cluster) = (files.state_dir(), tls.cluster_id());
    let (directory, now) = (state_dir.to_owned(), SystemClock.now());
    raft::force_new_cluster(directory, cluster, raft_id, member, now, files.lock()).await?;
    changed.managers = vec![addr.to_string()];
    changed.save(state_dir)?;
    *file = changed;
    Ok(())
}
