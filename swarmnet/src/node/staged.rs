//! Staged membership: the files of a member, written into a directory aside while the engine is still in Docker Swarm,
//! and moved into the state directory when the engine has left.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use swarmnet_manager::raft;
use swarmnet_model::node::ManagerMember;
use swarmnet_model::{Clock, Node, NodeId, SecretText, Tables};
use swarmnet_proto::transport::{NodeIdentity, TlsContext};

use super::advertise::{self, UserAddresses};
use super::file::NodeFile;
use super::identity::IdentityFiles;
use super::interfaces;
use super::locking::set_key;
use super::new_cluster::{FIRST_RAFT_ID, identity};
use crate::clock::SystemClock;
use crate::files::{self, StateError};

/// Files of a membership. `node.json` is the last, because a membership begins with this file.
const FILES: [&str; 3] = ["certificates", "raft", "node.json"];

/// Stages a node that will enter an existing swarm; a manager then asks for its place in Raft.
///
/// # Errors
/// The addresses or the identity cannot be used, or the disk fails. Earlier staged files then stay.
pub(crate) async fn stage_member(
    directory: &Path,
    (identity, unlock_key): (&NodeIdentity, Option<SecretText>),
    addresses: UserAddresses<'_>,
    managers: Vec<String>,
) -> anyhow::Result<()> {
    let addresses = advertise::for_join(addresses, &interfaces::known()?)?;
    let file = NodeFile::new(&addresses, managers, &interfaces::list()?);
    let draft = write_draft(directory, (identity, unlock_key), &file).await?;
    Ok(files::replace_directory(draft.state_dir(), directory)?)
}

/// True for the files of [`stage_member`], which has no place in Raft yet.
pub(crate) fn is_staged_member(directory: &Path) -> bool {
    NodeFile::load(directory).ok().flatten().is_some_and(|file| file.raft_id.is_none())
}

/// Stages the first manager of a swarm with these tables, which have its node.
///
/// # Errors
/// As [`stage_member`].
pub(crate) async fn stage_first_manager(
    directory: &Path,
    (mut tables, id): (Tables, &NodeId),
    addresses: UserAddresses<'_>,
) -> anyhow::Result<()> {
    let cluster = tables.cluster.clone().context("the tables have no swarm")?;
    let addresses = advertise::for_init(addresses, &interfaces::known()?)?;
    let (file, advertise) = NodeFile::of_only_manager(&addresses, FIRST_RAFT_ID)?;
    let old = tables.nodes.get(id).context("this host is not a node of the swarm")?;
    let manager = Some(ManagerMember { raft_id: FIRST_RAFT_ID, addr: advertise.to_string() });
    let node = Node { manager, ..Node::clone(old) };
    tables.nodes.insert(id.clone(), Arc::new(node));
    let identity = identity(&cluster, id, SystemClock.now())?;
    let draft = write_draft(directory, (&identity, cluster.unlock_key.clone()), &file).await?;
    raft::lead_alone(draft.state_dir().to_owned(), &tables, draft.lock()).await?;
    Ok(files::replace_directory(draft.state_dir(), directory)?)
}

async fn write_draft(
    directory: &Path,
    (identity, unlock_key): (&NodeIdentity, Option<SecretText>),
    file: &NodeFile,
) -> anyhow::Result<IdentityFiles> {
    TlsContext::new(identity)?;
    let draft = IdentityFiles::new(files::empty_draft(directory)?);
    // Written first, so that the keys of a locked manager are never on disk unencrypted.
    set_key(&draft, unlock_key).await?;
    draft.save(identity)?;
    file.save(draft.state_dir())?;
    Ok(draft)
}

/// Moves staged files into the state directory. After a crash, the next call moves the rest.
pub(super) fn move_in(directory: &Path, state_dir: &Path) -> Result<(), StateError> {
    for name in FILES.into_iter().filter(|name| directory.join(name).exists()) {
        files::remove(&state_dir.join(name))?;
        files::rename(&directory.join(name), &state_dir.join(name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_manager_is_no_staged_member() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!is_staged_member(folder.path()));
        for (raft_id, expected) in [(None, true), (Some(FIRST_RAFT_ID), false)] {
            let text = r#"{"listen": "0.0.0.0:2377", "managers": []}"#;
            let file = NodeFile { raft_id, ..serde_json::from_str(text).unwrap() };
            file.save(folder.path()).unwrap();
            assert_eq!(is_staged_member(folder.path()), expected);
        }
    }
}
