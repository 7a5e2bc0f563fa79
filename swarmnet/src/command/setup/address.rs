//! Pure: chooses the address that a new node advertises.

use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use ipnetwork::IpNetwork;
use swarmnet_model::node::host_network::is_public;

use super::facts::HostFacts;

/// Name prefixes of the interfaces that lead only to containers and machines of a host.
const LOCAL_INTERFACES: [&str; 5] = ["docker", "br-", "virbr", "lxdbr", "cni"];
/// Private addresses of a host that are tried.
const PRIVATE_MAX: usize = 8;

/// Returns the address by `--advertise-addr`, else by the route to the manager or in a shared private network, else
/// that of the SSH connection.
pub(super) fn choose(
    host: &HostFacts,
    all: &[HostFacts],
    wanted: Option<&str>,
    manager: Option<IpAddr>,
) -> anyhow::Result<IpAddr> {
    let routed = manager.map_or_else(|| shared(host, all), |it| host.sources.get(&it).copied());
    if let Some(address) = routed.filter(|it| wanted.is_none() && is_unique(all, *it)) {
        return Ok(address);
    }
    let usable = || {
        let own = host.addresses.iter().filter(|(_, it)| is_unique(all, it.ip()));
        own.filter(|(_, it)| manager.is_none_or(|manager| manager.is_ipv4() == it.is_ipv4()))
    };
    let subnet: Option<IpNetwork> = wanted.and_then(|it| it.parse().ok());
    ensure!(
        subnet.is_some() || !wanted.is_some_and(|it| it.contains('/')),
        "--advertise-addr is not a subnet such as 10.0.0.0/24"
    );
    let is_of_ssh = |address: &IpNetwork| Some(address.ip()) == host.ssh_address;
    let candidates = usable().filter_map(|(interface, address)| {
        let is_near = manager.is_some_and(|manager| address.contains(manager));
        let fits = match wanted {
            Some(wanted) => {
                interface == wanted || subnet.is_some_and(|it| it.contains(address.ip()))
            }
            None => is_near || is_of_ssh(address),
        };
        fits.then_some(((!is_near, address.is_ipv6(), !is_of_ssh(address)), address.ip()))
    });
    candidates.min_by_key(|(rank, _)| *rank).map(|(_, ip)| ip).with_context(|| {
        let listed: Vec<String> =
            usable().map(|(interface, address)| format!("{interface} {address}")).collect();
        format!(
            "{}: --advertise-addr must be one of these interfaces or subnets: [{}]",
            host.name,
            listed.join(", ")
        )
    })
}

/// True unless several hosts have the address, as virtual machines behind NAT and the engines' bridges do.
fn is_unique(all: &[HostFacts], address: IpAddr) -> bool {
    all.iter().filter(|host| host.addresses.iter().any(|(_, it)| it.ip() == address)).count() == 1
}

/// Returns the private addresses at which other hosts may reach a host, the most likely first.
pub(super) fn private(host: &HostFacts, all: &[HostFacts]) -> Vec<IpAddr> {
    let is_local = |interface: &str| LOCAL_INTERFACES.iter().any(|it| interface.starts_with(it));
    let mut found = Vec::from_iter(host.addresses.iter().filter(|(interface, it)| {
        !is_public(it.ip()) && is_unique(all, it.ip()) && !is_local(interface)
    }));
    // A private address beside a public one is often the anchor of floating addresses.
    let is_outer = |name: &String| {
        host.addresses.iter().any(|(it, address)| it == name && is_public(address.ip()))
    };
    found.sort_by_key(|(interface, it)| {
        (Some(it.ip()) != host.ssh_address, it.is_ipv6(), is_outer(interface))
    });
    found.into_iter().take(PRIVATE_MAX).map(|(_, it)| it.ip()).collect()
}

/// Returns the first host's address in a private network that all hosts share: their routes lead there and back.
fn shared(first: &HostFacts, all: &[HostFacts]) -> Option<IpAddr> {
    let others = || all.iter().filter(|it| it.name != first.name);
    let is_shared = |address: &IpAddr| {
        let back = |host: &HostFacts| first.sources.get(host.sources.get(address)?);
        others().all(|host| back(host) == Some(address))
    };
    // If none answers, the trial of the ports names the firewall.
    let is_silent = |address: &IpAddr| !others().all(|host| host.answering.contains(address));
    private(first, all).into_iter().filter(is_shared).min_by_key(is_silent)
}

/// Refuses `--advertise-addr` if a node has another address: no later command changes that.
pub(super) fn check_node(host: &HostFacts, wanted: Option<&str>) -> anyhow::Result<()> {
    let Some((wanted, address)) = wanted.zip(host.node_address) else { return Ok(()) };
    let has_address =
        |(interface, it): &(String, IpNetwork)| it.ip() == address && interface == wanted;
    ensure!(
        host.addresses.iter().any(has_address)
            || wanted.parse().is_ok_and(|it: IpNetwork| it.contains(address)),
        "{} is a node at {address}, which --advertise-addr {wanted} does not match. Omit the option. To change the \
         address, drain the node, run `docker swarm leave` there (on the last manager with --force, which deletes the swarm), \
         and run this command again",
        host.name
    );
    Ok(())
}
