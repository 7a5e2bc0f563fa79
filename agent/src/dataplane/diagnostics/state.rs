//! State of the data plane for the node's health report.

use std::path::Path;

use swarmnet_ebpf::abi::{PORT_ALLOWLIST, PORT_OF_HOST, SlotRange};
use swarmnet_ebpf::alias::is_host_alias;
use swarmnet_ebpf::drops::counts;
use swarmnet_ebpf::map::{Maps, Ports, Svc};

use crate::dataplane::error::DataPlaneError;
use crate::error::chain;
use crate::host_ports::owners_file;
use crate::host_ports::port_owners::Owner;
use crate::netlink::diag_message::TCP;
use crate::wiring::commands::PendingChange;
use crate::wiring::plane_state::{Dropped, OwnedPort, PlaneState};

/// Drop reasons of a service without a running task.
const UNSERVED: [&str; 2] = ["VIP_NO_BACKEND", "PORT_NO_BACKEND"];
/// Drop reason that the leader reports, with the caller and the address.
const STALE_ADDRESS: &str = "ENDPOINT_GONE";

/// Reads the drop counters and the files in `directory`; `pending` are the changes that a pass
/// would make now.
pub(crate) fn inspect(
    pending: Result<Vec<PendingChange>, DataPlaneError>,
    maps: Option<&Maps>,
    directory: &Path,
) -> PlaneState {
    let counted = maps.and_then(|maps| counts(maps).ok()).unwrap_or_default();
    let (unserved, counted): (Vec<_>, Vec<_>) =
        counted.into_iter().partition(|drop| UNSERVED.contains(&drop.reason.name));
    let unexpected =
        counted.iter().filter(|drop| !drop.reason.quiet && drop.reason.name != STALE_ADDRESS);
    let drops = unexpected.map(|drop| Dropped {
        packets: drop.count.packets,
        cause: drop.reason.cause,
        fix: drop.reason.fix,
    });
    let differences = match pending {
        Ok(pending) => pending.into_iter().filter(|it| !it.is_harmless).map(|it| it.what).collect(),
        Err(error) => vec![chain(&error)],
    };
    let owned_ports = owners_file::read(directory);
    // A program at a loopback address does not hide the service from clients, nor does one for IPv6 only from all.
    let hides = |owner: &&Owner| {
        owner.is_published && !owner.address.is_loopback() && !is_host_alias(owner.address)
    };
    let owned_ports = owned_ports.iter().filter(hides).map(owned_port).collect();
    PlaneState {
        differences,
        owned_ports,
        open_ports: maps.map(open_ports).unwrap_or_default(),
        drops: drops.collect(),
        unserved_packets: unserved.iter().map(|drop| drop.count.packets).sum(),
    }
}

fn open_ports(maps: &Maps) -> Vec<u16> {
    // Maps that cannot be read are among the differences.
    let ports = maps.entries::<Ports>().unwrap_or_default();
    let open = ports.iter().filter(|(key, port)| {
        key.proto == TCP
            && key.addr.addr().is_unspecified()
            && port.flags & (PORT_OF_HOST | PORT_ALLOWLIST) == 0
            && matches!(maps.get::<Svc>(&port.service_index), Ok(Some(service)) if SlotRange::unpack(service.mesh_slots).count > 0)
    });
    open.map(|(key, _)| key.port.port()).collect()
}

/// Returns the number of dropped packets by reason.
pub(crate) fn drops(maps: &Maps) -> Vec<(&'static str, u64)> {
    let counted = counts(maps).unwrap_or_default();
    counted.iter().map(|drop| (drop.reason.name, drop.count.packets)).collect()
}

fn owned_port(owner: &Owner) -> OwnedPort {
    OwnedPort {
        port: owner.port_name(),
        address: (!owner.address.is_unspecified()).then_some(owner.address),
        program: owner.program.name.clone(),
        listens: owner.listens,
    }
}
