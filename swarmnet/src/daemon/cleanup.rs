//! `daemon --cleanup`: removes all that swarmnet has created on this machine, and nothing else.
//!
//! Failure contract: every step is tried; remaining parts keep their labels and names, and the next
//! call removes them. The state directory stays: `swarm leave` empties the directory, removing it
//! is up to the user.

use std::{fs, io};

use anyhow::{Context, bail};
use swarmnet_agent::dns;
use swarmnet_model::NodeId;

use crate::config::Config;
use crate::daemon::agents::{remove_from_engine, remove_task_files};
use crate::daemon::{exec_records, start_plane};
use crate::docker_socket::DockerSocket;
use crate::network_managers;
use crate::node::IdentityFiles;
use crate::sockets::take_over_plugin;

/// Removes task containers, networks, devices, programs, pins and rules.
///
/// # Errors
/// The parts that could not be removed.
pub(crate) async fn run(config: Config) -> anyhow::Result<()> {
    // The plugin must answer, because the engine calls it when removing networks.
    let plugin = take_over_plugin(&config)?;
    let plane = start_plane(&config, plugin, dns::Sockets::open()?).await?;
    let docker_socket = DockerSocket::new(&config);
    docker_socket.start();
    let engine = remove_from_engine(&config.engine, own_id(&config).as_ref()).await;
    let files = remove_task_files();
    let removed = plane.remove_all().await;
    plane.shutdown().await;
    let manager_files = network_managers::remove_files();
    let released = docker_socket.remove();
    for socket in [&config.socket, &config.plugin_socket] {
        crate::files::remove(socket)?;
    }
    let records = exec_records(&config);
    if let Err(error) = fs::remove_dir_all(&records)
        && error.kind() != io::ErrorKind::NotFound
    {
        bail!("{} cannot be removed: {error}", records.display());
    }
    removed.context("the data plane could not be removed entirely")?;
    files?;
    manager_files.context("the files for network managers in /run could not be removed")?;
    released.context("the Docker Engine's socket could not be restored")?;
    if let Err(error) = engine {
        bail!(
            "the data plane is removed, but not everything in the Docker Engine: {error}. Start \
             the engine and run this again."
        );
    }
    tracing::info!("the data plane of this node is removed");
    Ok(())
}

/// Returns the node's id; `None` after the node has left its swarm, when no containers are left
/// either.
fn own_id(config: &Config) -> Option<NodeId> {
    IdentityFiles::new(config.state_dir.clone()).node_id()
}
