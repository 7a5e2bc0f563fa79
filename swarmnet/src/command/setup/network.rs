//! The network between the nodes: finds it, tries its ports, and says what a public one exposes.

use std::io::{IsTerminal as _, stdin};
use std::net::{IpAddr, SocketAddr};

use anyhow::{Context as _, ensure};
use swarmnet_docker_client::objects::Swarm;
use swarmnet_model::Role;
use swarmnet_model::defaults::{CONTROL_PORT, DATA_PATH_PORT};
use swarmnet_model::node::host_network::is_public;

use super::apply::Setup;
use super::facts::{HostFacts, SwarmFacts};
use super::plan::Action;
use super::progress::{PARALLEL, Progress};
use super::ssh::Host;
use super::{address, paths};
use crate::cli::output::stdout;

const EXPOSED: &str = "
! These nodes would talk at public addresses. Their overlay networks and the routing mesh use VXLAN, which is neither
  encrypted nor authenticated: whoever is on the way can read and forge the packets of your containers.
  - Best: give the hosts a private network or a VPN. This command finds it; --advertise-addr names it.
  - Else: let only the nodes reach 4789/udp, create each network with --opt encrypted, and before the first service run
    docker network rm ingress; docker network create --driver overlay --ingress --opt encrypted ingress
";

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
    let (manager, at) = (&setup.hosts[setup.manager], data_path(setup).await?);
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
        let arrives = paths::try_udp(manager, host, (address, at.port()).into()).await?;
        let leaves = paths::try_udp(host, manager, at).await?;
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

/// Returns the manager's address with the swarm's VXLAN port.
async fn data_path(setup: &Setup<'_>) -> anyhow::Result<SocketAddr> {
    if let Some(address) = setup.facts[setup.manager].node_address {
        let swarm: Swarm = setup.hosts[setup.manager].get("/swarm").await?;
        let port = Some(swarm.data_path_port).filter(|port| *port != 0);
        return Ok((address, port.unwrap_or(DATA_PATH_PORT)).into());
    }
    Ok((new_addresses(setup).next().context("no host begins the swarm")?.1, DATA_PATH_PORT).into())
}

fn new_addresses(setup: &Setup<'_>) -> impl Iterator<Item = (usize, IpAddr)> {
    setup.steps.iter().filter_map(|(host, action)| match action {
        Action::Init(address) | Action::Join(address, _) => Some((*host, *address)),
        Action::Upgrade | Action::Install | Action::Promote => None,
    })
}

/// Names the new nodes with public addresses, and with `asks` lets a person at a terminal decide.
pub(super) async fn warn_of_public(
    setup: &Setup<'_>,
    asks: bool,
    progress: &Progress<'_>,
) -> anyhow::Result<()> {
    let public = Vec::from_iter(new_addresses(setup).filter(|(_, address)| is_public(*address)));
    if public.is_empty() {
        return Ok(());
    }
    public
        .iter()
        .for_each(|(host, address)| progress.print(*host, &format!("! {address} is public")));
    writeln!(stdout(), "{EXPOSED}")?;
    if asks && stdin().is_terminal() {
        writeln!(stdout(), "Continue with the public addresses? [y/N]")?;
        // A thread of its own reads, so that Ctrl-C ends the command meanwhile.
        let (answered, answer) = tokio::sync::oneshot::channel();
        std::thread::spawn(|| answered.send(stdin().lines().next()));
        let answer = answer.await?.transpose()?.unwrap_or_default();
        ensure!(
            matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"),
            "the answer was not yes"
        );
    }
    Ok(())
}
