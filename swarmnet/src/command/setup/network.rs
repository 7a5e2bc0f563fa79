//! The network between the nodes: finds it, and tries its ports.

use std::net::SocketAddr;

use anyhow::Context as _;
use swarmnet_docker_client::objects::Swarm;
use swarmnet_model::Role;
use swarmnet_model::defaults::{CONTROL_PORT, DATA_PATH_PORT};
use swarmnet_model::labels::SwarmLabels;
use swarmnet_model::labels::network_modes::EncryptionMode;
use swarmnet_model::node::host_network::is_public;

use super::apply::Setup;
use super::facts::{HostFacts, SwarmFacts};
use super::plan::Action;
use super::progress::{PARALLEL, Progress};
use super::ssh::Host;
use super::{address, paths};

/// Adds the routes between the new hosts and the leader, or the host that will be the leader.
pub(super) async fn observe(
    hosts: &[Host],
    facts: &mut [HostFacts],
    swarm: Option<&SwarmFacts>,
    progress: &Progress<'_>,
) -> anyhow::Result<()> {
    let first =
        swarm.map_or_else(|| address::private(&facts[0], facts), |it| vec![it.address.ip()]);
    let others = Vec::from_iter(facts[1..].iter().flat_map(|it| address::private(it, facts)));
    let observe = async |index: usize| {
        let (host, is_first) = (&hosts[index], index == 0 && swarm.is_none());
        let sources = paths::sources(host, if is_first { &others } else { &first }).await?;
        let private = sources
            .iter()
            .filter(|(_, source)| swarm.is_none() && !is_first && !is_public(**source));
        let private = Vec::from_iter(private.map(|(destination, _)| *destination));
        Ok((index, paths::answering(host, &private, CONTROL_PORT).await?, sources))
    };
    let new = Vec::from_iter((0..hosts.len()).filter(|it| facts[*it].node.is_none()));
    for (index, answering, sources) in progress.on_each(new, PARALLEL, observe).await? {
        (facts[index].answering, facts[index].sources) = (answering, sources);
    }
    Ok(())
}

/// Tries the swarm's ports between each host that joins and the manager.
///
/// An encrypted pair does not use the VXLAN port. The join itself tests the encryption port, which only the daemon knows.
pub(super) async fn try_ports(setup: &Setup<'_>, progress: &Progress<'_>) -> anyhow::Result<()> {
    let join = |host: usize| {
        setup.steps.iter().find_map(|step| match *step {
            (index, Action::Join(address, role)) if index == host => Some((address, role)),
            _ => None,
        })
    };
    let joining = Vec::from_iter((0..setup.hosts.len()).filter(|host| join(*host).is_some()));
    if joining.is_empty() {
        return Ok(());
    }
    let manager = &setup.hosts[setup.manager];
    let (at, encryption) = data_path(setup).await?;
    let try_host = async |index: usize| {
        let (host, (address, role)) =
            (&setup.hosts[index], join(index).context("it does not join")?);
        if !paths::can_try(host).await? || !paths::can_try(manager).await? {
            progress.print(index, "! the ports were not tested, because a host lacks bash");
            return Ok(());
        }
        paths::try_tcp(host, (at.ip(), CONTROL_PORT).into()).await?;
        if role == Role::Manager {
            paths::try_tcp(manager, (address, CONTROL_PORT).into()).await?;
        }
        let uses_vxlan_port = !encryption.applies_between(address, at.ip());
        let arrives =
            uses_vxlan_port && paths::try_udp(manager, host, (address, at.port()).into()).await?;
        let leaves = uses_vxlan_port && paths::try_udp(host, manager, at).await?;
        let udp = match (arrives, leaves) {
            (true, true) => format!(" and {}/udp", at.port()),
            (true, false) => format!(", and {}/udp to this host,", at.port()),
            (false, _) => String::new(),
        };
        progress.print(
            index,
            &format!(
                "✓ no firewall blocks {CONTROL_PORT}/tcp{udp} between {address} and {}",
                at.ip()
            ),
        );
        Ok(())
    };
    progress.on_each(joining, PARALLEL, try_host).await.map(drop)
}

/// Returns the manager's address with the swarm's VXLAN port, and the setting `network.encryption`.
async fn data_path(setup: &Setup<'_>) -> anyhow::Result<(SocketAddr, EncryptionMode)> {
    if let Some(address) = setup.facts[setup.manager].node_address {
        let swarm: Swarm = setup.hosts[setup.manager].get("/swarm").await?;
        let port = Some(swarm.data_path_port).filter(|port| *port != 0);
        let labels = SwarmLabels::from(swarm.spec.labels.clone());
        let encryption = labels.options().encryption_mode();
        return Ok(((address, port.unwrap_or(DATA_PATH_PORT)).into(), encryption));
    }
    let first = setup.steps.iter().find_map(|(_, action)| match action {
        Action::Init(address) | Action::Join(address, _) => Some(*address),
        Action::Upgrade | Action::Install | Action::Promote => None,
    });
    Ok(((first.context("no host begins the swarm")?, DATA_PATH_PORT).into(), EncryptionMode::Auto))
}
