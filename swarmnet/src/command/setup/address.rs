//! Pure: chooses the address that a new node advertises.

use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use ipnetwork::IpNetwork;

use super::facts::HostFacts;

/// Returns the address by `--advertise-addr`, else by the subnet of a manager, else that of the SSH connection.
pub(super) fn choose(
    host: &HostFacts,
    all: &[HostFacts],
    wanted: Option<&str>,
    manager: Option<IpAddr>,
) -> anyhow::Result<IpAddr> {
    // Virtual machines behind NAT often have one address in common.
    let is_unique = |ip: IpAddr| {
        all.iter().filter(|host| host.addresses.iter().any(|(_, it)| it.ip() == ip)).count() == 1
    };
    let usable = || {
        let own = host.addresses.iter().filter(|(_, it)| is_unique(it.ip()));
        own.filter(|(_, it)| manager.is_none_or(|manager| manager.is_ipv4() == it.is_ipv4()))
    };
    let subnet: Option<IpNetwork> = wanted.and_then(|it| it.parse().ok());
    ensure!(
        subnet.is_some() || !wanted.is_some_and(|it| it.contains('/')),
        "--advertise-addr is no subnet such as 10.0.0.0/24"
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
            "{}: --advertise-addr must name an interface or a subnet of these: [{}]",
            host.name,
            listed.join(", ")
        )
    })
}

/// True unless the address is of a private network, or of the shared range that VPNs use.
pub(super) fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(ip) => !ip.is_private() && !matches!(ip.octets(), [100, 64..128, ..]),
        IpAddr::V6(ip) => !ip.is_unique_local(),
    }
}
