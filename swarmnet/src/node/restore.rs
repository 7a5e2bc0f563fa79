//! `swarmnet restore`: creates the swarm of a backup on this node, after the loss of its managers.

use std::time::Duration;

use anyhow::{Context, bail};
use swarmnet_manager::ids::OsIds;
use swarmnet_manager::raft;
use swarmnet_model::{Availability, Clock, NodeId, Tables};
use swarmnet_proto::transport::TlsContext;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::advertise::NodeAddresses;
use super::agent_role::Agents;
use super::file::NodeFile;
use super::identity::IdentityFiles;
use super::locking::set_key;
use super::member::Member;
use super::new_cluster::{identity, node};
use crate::clock::SystemClock;
use crate::files::ensure_directory;

/// Longest wait for an answer of the old managers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the first old manager that accepts a connection. A restored manager beside it would take
/// over its nodes.
async fn answering(tables: &Tables) -> Option<String> {
    let mut asked = JoinSet::new();
    for manager in tables.nodes.values().filter_map(|node| node.manager.as_ref()) {
        let addr = manager.addr.clone();
        asked.spawn(async move { TcpStream::connect(&addr).await.ok().map(|_| addr) });
    }
    let first = async {
        while let Some(answer) = asked.join_next().await {
            if let Ok(Some(addr)) = answer {
                return Some(addr);
            }
        }
        None
    };
    timeout(ANSWER_TIMEOUT, first).await.ok().flatten()
}

/// Writes the files of a new manager with all objects of the backup, and starts the manager.
///
/// # Errors
/// The backup has no swarm, an old manager still answers, or disk or manager fail.
pub(crate) async fn restore_swarm(
    files: IdentityFiles,
    tables: Tables,
    addrs: &NodeAddresses,
    agents: &dyn Agents,
) -> anyhow::Result<Member> {
    let cluster = tables.cluster.clone().context("the backup has no swarm")?;
    if let Some(manager) = answering(&tables).await {
        bail!("a manager of this swarm still responds at {manager}: join it, or stop it first");
    }
    let (id, now) = (NodeId::generate(&mut OsIds), SystemClock.now());
    let raft_id = cluster.next_raft_id;
    let identity = identity(&cluster, &id, now)?;
    let tls = TlsContext::new(&identity)?;
    let (file, advertise) = NodeFile::of_only_manager(addrs, raft_id)?;

    let state_dir = files.state_dir().to_owned();
    ensure_directory(&state_dir)?;
    let own = node(&identity, Availability::Active, raft_id, advertise)?;
    // Written first, as in a new swarm, so that the keys of a locked manager are never on disk
    // unencrypted.
    set_key(&files, cluster.unlock_key.clone()).await?;
    raft::restore(state_dir.clone(), tables, own, now, files.lock()).await?;
    files.save(&identity)?;
    file.save(&state_dir)?;
    let member = Member::start(files, tls, file, agents, None).await?;
    if let Some(error) = member.manager_error.clone() {
        member.stop().await;
        bail!(error);
    }
    Ok(member)
}
