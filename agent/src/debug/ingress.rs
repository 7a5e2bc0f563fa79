//! `swarmnet debug ingress`: published ports, the addresses at which they are served, and the
//! uplinks of this node.

use std::path::Path;

use serde::Serialize;
use swarmnet_ebpf::abi::{
    Be32, IFACE_UPLINK, LIST_PRIVATE, PORT_ALLOWLIST, PORT_OF_HOST, PORT_PRIVATE, SlotRange,
};
use swarmnet_ebpf::map::{
    AllowSrc, AllowSrc6, FloatingMap, Ifaces, LocalAddrs, LocalAddrs6, MeshLocal, Svc,
};
use swarmnet_model::PublishedPort;
use swarmnet_model::diagnostics::floating::FloatingAddress;
use swarmnet_model::view::services;

use super::DebugError;
use super::evidence::Evidence;
use crate::dataplane::ingress::plan::prefix;
use crate::dataplane::ingress::served_ports;
use crate::dataplane::ingress::{floating, ipv6};
use crate::dataplane::inputs::numbers::ServiceKey;
use crate::floating::report::describe;
use crate::floating::state::State;
use crate::host_ports::port_owners::Owner;
use crate::netlink::protocol::protocol_name;

/// Published ports in the BPF maps.
#[derive(Debug, Serialize)]
pub struct IngressView {
    pub ports: Vec<IngressPort>,
    /// Addresses of this host at which published ports are served.
    pub addresses: Vec<String>,
    /// Devices with the program for clients from outside.
    pub uplinks: Vec<String>,
    /// Tasks of this node that other nodes may send clients to.
    pub targets: Vec<IngressTarget>,
    /// Ports kept from outgoing connections of this host.
    pub reserved: Vec<u16>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub floating: Vec<FloatingAddress>,
}

#[derive(Debug, Serialize)]
pub struct IngressPort {
    /// Address of this host at which the port is served; `None`: at all addresses.
    pub address: Option<String>,
    pub published: u16,
    pub protocol: &'static str,
    pub target: u16,
    pub service: String,
    /// `ingress` or `host`.
    pub mode: &'static str,
    /// Entries of the Maglev table; 0: no backend answers.
    pub slots: u16,
    /// Clients that may reach the port; `None`: every client.
    pub clients: Option<Vec<String>>,
    /// True if a program of this host has the port.
    pub conflict: bool,
    /// Name of this program.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct IngressTarget {
    pub task: String,
    pub gateway: String,
    pub port: u16,
    pub protocol: &'static str,
}

/// Reads maps and files, and makes the view.
///
/// # Errors
/// `DebugError`.
pub fn view(bpffs: &Path, state_dir: &Path) -> Result<IngressView, DebugError> {
    of(&Evidence::read(bpffs, state_dir)?)
}

/// Makes the view.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub fn of(evidence: &Evidence) -> Result<IngressView, DebugError> {
    let addresses = evidence.maps.entries::<LocalAddrs>()?;
    let addresses6 = evidence.maps.entries::<LocalAddrs6>()?;
    let addresses6 = addresses6.values().map(|addr| addr.addr().to_string());
    let ifaces = evidence.maps.entries::<Ifaces>()?;
    let uplinks = ifaces.iter().filter(|(_, iface)| iface.flags & IFACE_UPLINK != 0);
    let (states, nodes) =
        (evidence.maps.entries::<FloatingMap>()?, floating::nodes(&evidence.view));
    let floating =
        states.values().map(State::of).map(|(address, state)| describe(address, state, &nodes));
    Ok(IngressView {
        floating: floating.collect(),
        ports: ports(evidence)?,
        addresses: addresses.keys().map(ToString::to_string).chain(addresses6).collect(),
        uplinks: uplinks.map(|(index, _)| device_name(*index)).collect(),
        targets: targets(evidence)?,
        reserved: evidence.journal.reserved_ports.iter().copied().collect(),
    })
}

fn device_name(index: u32) -> String {
    let name = nix::net::if_::if_indextoname(index);
    name.map_or_else(|_| format!("device {index}"), |name| name.to_string_lossy().into_owned())
}

fn ports(evidence: &Evidence) -> Result<Vec<IngressPort>, DebugError> {
    let keys = evidence.service_keys();
    let allowed = evidence.maps.entries::<AllowSrc>()?;
    let allowed6 = evidence.maps.entries::<AllowSrc6>()?;
    let clients = |service_index| {
        let six = allowed6.keys().filter(|key| key.owner == service_index).map(ipv6::prefix);
        allowed
            .keys()
            .filter(|key| key.service_index == service_index)
            .map(prefix)
            .chain(six)
            .collect()
    };
    let mut addresses6 = evidence.maps.entries::<LocalAddrs6>()?;
    addresses6
        .extend(evidence.maps.entries::<FloatingMap>()?.iter().map(|(key, it)| (*key, it.addr)));
    let address = |addr: Be32| match addresses6.get(&addr) {
        Some(real) => real.addr().to_canonical().to_string(),
        None => addr.to_string(),
    };
    let mut found = Vec::new();
    let entries = served_ports::entries(&evidence.maps)?;
    for (key, port) in entries.into_iter().filter(|(_, port)| port.flags & PORT_OF_HOST == 0) {
        let service = evidence.maps.get::<Svc>(&port.service_index)?.unwrap_or_default();
        let (name, mode) = match keys.get(&port.service_index) {
            Some(ServiceKey::Vip(id, _) | ServiceKey::Mesh(id) | ServiceKey::Version(id, _)) => {
                (evidence.service_name(id), "ingress")
            }
            Some(ServiceKey::Host(task)) => (evidence.task_name(task), "host"),
            None => (format!("service {}", port.service_index), "unknown"),
        };
        let list = if port.flags & PORT_PRIVATE == 0 { port.service_index } else { LIST_PRIVATE };
        found.push(IngressPort {
            address: (key.addr != Be32::ZERO).then(|| address(key.addr)),
            published: key.port.port(),
            protocol: protocol_name(key.proto),
            target: port.target_port.port(),
            service: name,
            mode,
            slots: SlotRange::unpack(service.mesh_slots).count,
            clients: (port.flags & PORT_ALLOWLIST != 0).then(|| clients(list)),
            conflict: false,
            owner: None,
        });
    }
    let owners = evidence.owners.iter().filter(|owner| owner.is_published);
    found.extend(owners.map(|owner| owned(evidence, owner)));
    found.sort_by_key(|port| (port.published, port.protocol));
    Ok(found)
}

/// Returns the entry of a port that a program of the host has.
fn owned(evidence: &Evidence, owner: &Owner) -> IngressPort {
    let is_it = |port: &&PublishedPort| {
        (port.protocol.number(), port.published_port) == (owner.protocol, owner.port)
    };
    let mut of_services = services(&evidence.view).flat_map(|service| {
        let port = service.mesh_ports().map(|(_, port)| port).find(is_it);
        port.map(|port| (service.name.clone(), port.target_port))
    });
    let (service, target) = of_services.next().unwrap_or_default();
    IngressPort {
        address: (!owner.address.is_unspecified()).then(|| owner.address.to_string()),
        published: owner.port,
        protocol: protocol_name(owner.protocol),
        target,
        service,
        mode: "ingress",
        slots: 0,
        clients: None,
        conflict: true,
        owner: Some(match owner.listens {
            true => owner.program.name.clone(),
            false => format!("{}, which is not running", owner.program.name),
        }),
    }
}

fn targets(evidence: &Evidence) -> Result<Vec<IngressTarget>, DebugError> {
    let mut found = Vec::new();
    for key in evidence.maps.entries::<MeshLocal>()?.keys() {
        let mut gateways = evidence.journal.joined().filter(|(_, e)| e.is_gateway());
        let owner = gateways.find(|(_, e)| e.address.ip() == key.gw_addr.addr());
        let task = owner.map_or_else(String::new, |(_, e)| evidence.task_name(&e.task));
        found.push(IngressTarget {
            task,
            gateway: key.gw_addr.to_string(),
            port: key.port.port(),
            protocol: protocol_name(key.proto),
        });
    }
    Ok(found)
}
