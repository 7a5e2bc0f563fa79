//! Traffic between tasks and services: connections that tasks of this node have made, and calls of
//! its published ports.

use swarmnet_ebpf::abi::{DROP_POLICY, MESH_SELF, VNI_HOST, VNI_MESH_FWD};
use swarmnet_ebpf::drops::reason_of;
use swarmnet_ebpf::map::TrafficMap;
use swarmnet_model::diagnostics::query::{Party, Traffic};

use super::DebugError;
use super::evidence::Evidence;
use super::parties::Parties;
use crate::dataplane::inputs::numbers::ServiceKey;

/// Returns the traffic since the node joined; if the table is full, newer traffic replaces older
/// entries.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub(super) fn of(evidence: &Evidence) -> Result<Vec<Traffic>, DebugError> {
    let parties = Parties::of(evidence);
    let mut found = Vec::new();
    // The refusals of private ports have no parties.
    for (key, counted) in evidence.maps.select::<TrafficMap>(|key, _| key.vni != VNI_MESH_FWD)? {
        let to = match key.dst.addr() {
            MESH_SELF => Party::clients(),
            addr if key.vni == VNI_HOST && addr.is_unspecified() => Party::outside(),
            addr => parties.get(key.vni, addr),
        };
        found.push(Traffic {
            counted_by: format!("{} {} {}", key.vni, key.src, key.dst),
            from: parties.get(key.vni, key.src.addr()),
            to,
            connections: counted.flows,
            bytes: counted.bytes,
            dropped: counted.dropped,
            is_denied: counted.reason == DROP_POLICY,
            why: reason_of(counted.reason).map_or("", |reason| reason.cause).to_owned(),
        });
    }
    found.extend(visits(evidence)?);
    Ok(found)
}

fn visits(evidence: &Evidence) -> Result<Vec<Traffic>, DebugError> {
    let mut found = Vec::new();
    for (index, key) in evidence.service_keys() {
        let to = match key {
            ServiceKey::Vip(..) => continue,
            ServiceKey::Mesh(service) | ServiceKey::Version(service, _) => {
                let name = evidence.service_name(service);
                Party { name: name.clone(), service: Some(name) }
            }
            ServiceKey::Host(task) => {
                let backend = evidence.backend(task);
                let service = backend.and_then(|backend| backend.service_id.as_ref());
                let service = service.map(|id| evidence.service_name(id));
                Party { name: evidence.task_name(task), service }
            }
        };
        let stat = evidence.maps.svc_stat(index)?;
        let why = if stat.refused > 0 { "no container is available for the port" } else { "" };
        found.push(Traffic {
            counted_by: format!("service {index}"),
            from: Party::outside(),
            to,
            connections: stat.flows,
            bytes: stat.bytes,
            dropped: stat.refused,
            is_denied: false,
            why: why.to_owned(),
        });
    }
    Ok(found)
}
