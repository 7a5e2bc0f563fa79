//! Reads the published ports from the maps, with real addresses in place of aliases.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use swarmnet_ebpf::abi::{self, Be32, Port, PortKey};
use swarmnet_ebpf::map::{LocalAddrs6, MapError, Maps, Ports};
use swarmnet_model::view::services;
use swarmnet_model::{NodeView, Protocol};

use super::port_addresses::is_guard_key;
use crate::firewall::write::nft_ports::ServedPort;
use crate::floating::desired::address_key;

/// Returns map `ports` without the entries for the bind guard.
///
/// # Errors
/// The map could not be read.
pub fn entries(maps: &Maps) -> Result<BTreeMap<PortKey, Port>, MapError> {
    maps.select::<Ports>(|key, _| !is_guard_key(key.addr))
}

/// Returns the ports that other machines can call.
///
/// # Errors
/// A map could not be read.
pub fn read(maps: &Maps, view: &NodeView) -> Result<BTreeSet<ServedPort>, MapError> {
    let own = maps.entries::<LocalAddrs6>()?.into_values().map(|it| IpAddr::V6(it.addr()));
    let floating = services(view).flat_map(|it| &it.publish.floating).copied();
    let real: BTreeMap<Be32, IpAddr> =
        own.chain(floating).map(|it| (address_key(it), it)).collect();
    let served = |(key, port): (&PortKey, &Port)| {
        let address = real.get(&key.addr).copied().unwrap_or(key.addr.addr().into());
        (address != abi::MESH_SELF && !address.is_loopback()).then_some(ServedPort {
            protocol: Protocol::from_number(key.proto)?,
            port: key.port.port(),
            address: Some(address).filter(|it| !it.is_unspecified()),
            translated: translated(key.port.port(), port),
            has_allow_list: port.flags & abi::PORT_ALLOWLIST != 0,
            is_of_host: port.flags & abi::PORT_OF_HOST != 0,
        })
    };
    Ok(entries(maps)?.iter().filter_map(served).collect())
}

/// Returns the entry by which the programs serve a destination, like `published_port` in `guard.h`.
pub fn find(maps: &Maps, key: PortKey) -> Option<Port> {
    let at = |addr| maps.get::<Ports>(&PortKey { addr, ..key }).ok().flatten();
    at(key.addr).or_else(|| at(Be32::ZERO)).filter(|it| it.flags & abi::PORT_OF_HOST == 0)
}

/// Returns the number of a published port after the DNAT.
pub fn translated(published: u16, port: &Port) -> u16 {
    if port.flags & abi::PORT_HOST_MODE != 0 { port.target_port.port() } else { published }
}
