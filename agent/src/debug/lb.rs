//! `swarmnet debug lb`: VIPs and published ports → backends, with their share of new flows.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use swarmnet_ebpf::abi::{BE_ACTIVE, BE_DOWN, BE_DRAINING};
use swarmnet_ebpf::conntrack;
use swarmnet_ebpf::map::Backends;
use swarmnet_model::diagnostics::task_ports::Failure;

use super::DebugError;
use super::evidence::Evidence;
use crate::dataplane::balancer::observe::services;
use crate::dataplane::balancer::{ServiceEntry, maglev, rendezvous};
use crate::dataplane::ejection;
use crate::dataplane::ingress::served_ports;
use crate::dataplane::inputs::numbers::ServiceKey;
use crate::netlink::protocol::protocol_name;

/// Services in the BPF maps.
#[derive(Debug, Serialize)]
pub struct LbView {
    pub services: Vec<LbService>,
}

/// VIP of a service on one network, or the published ports of a service.
#[derive(Debug, Serialize)]
pub struct LbService {
    pub service: String,
    /// `10.0.1.2 (front)`, or `30000->80/tcp`.
    pub frontend: String,
    /// Entries of the slot range or Maglev table.
    pub slots: usize,
    /// Slots that the service would have if there was room for all; with fewer slots, new
    /// connections spread less evenly.
    pub slots_wanted: usize,
    pub packets: u64,
    pub bytes: u64,
    pub new_flows: u64,
    pub refused: u64,
    pub backends: Vec<LbBackend>,
}

#[derive(Debug, Serialize)]
pub struct LbBackend {
    pub task: String,
    pub node: String,
    pub address: String,
    pub state: &'static str,
    /// Ports at which this node has ejected the backend, with the reasons.
    pub ejected: BTreeMap<u16, Failure>,
    /// Share of the service's slots that lead to this backend, without the slots of ejected backends.
    pub share_percent: f64,
    /// Flows in the table now, without connections of socket load balancing.
    pub flows: usize,
}

/// Reads maps and files, and makes the view.
///
/// # Errors
/// `DebugError`.
pub fn view(bpffs: &Path, state_dir: &Path) -> Result<LbView, DebugError> {
    of(&Evidence::read(bpffs, state_dir)?)
}

/// Makes the view.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub fn of(evidence: &Evidence) -> Result<LbView, DebugError> {
    let keys = evidence.service_keys();
    let flows = flows(evidence)?;
    let mut found = Vec::new();
    for (index, entry) in services(&evidence.maps, evidence.numbers.highest_service())? {
        let stat = evidence.maps.svc_stat(index)?;
        let slots = if entry.vip_slots.is_empty() { &entry.mesh_slots } else { &entry.vip_slots };
        let slots = &rendezvous::backend_ids(slots);
        let backends = backends(evidence, keys.get(&index).copied(), &entry, slots, &flows)?;
        found.push(LbService {
            service: name(evidence, index, keys.get(&index).copied()),
            frontend: frontend(evidence, index, &entry)?,
            slots: slots.len(),
            slots_wanted: slots_wanted(&entry, &backends),
            packets: stat.packets,
            bytes: stat.bytes,
            new_flows: stat.flows,
            refused: stat.refused,
            backends,
        });
    }
    found.sort_by(|a, b| (&a.service, &a.frontend).cmp(&(&b.service, &b.frontend)));
    Ok(LbView { services: found })
}

fn slots_wanted(entry: &ServiceEntry, backends: &[LbBackend]) -> usize {
    let active = backends.iter().filter(|backend| backend.state == state(BE_ACTIVE)).count();
    if entry.vni != 0 || rendezvous::backend_ids(&entry.mesh_slots) != entry.mesh_slots {
        return active;
    }
    maglev::size_for(active).and_then(|size| usize::try_from(size).ok()).unwrap_or_default()
}

fn name(evidence: &Evidence, index: u32, key: Option<&ServiceKey>) -> String {
    match key {
        Some(
            ServiceKey::Vip(service, _)
            | ServiceKey::Mesh(service)
            | ServiceKey::Version(service, _),
        ) => evidence.service_name(service),
        Some(ServiceKey::Host(task)) => evidence.task_name(task),
        None => format!("service {index}"),
    }
}

fn frontend(evidence: &Evidence, index: u32, entry: &ServiceEntry) -> Result<String, DebugError> {
    if entry.vni != 0 {
        return Ok(format!("{} ({})", entry.vip, evidence.network_name(entry.vni)));
    }
    let ports = served_ports::entries(&evidence.maps)?;
    // A port has an entry for each of its addresses.
    let ports: BTreeMap<_, _> = ports
        .into_iter()
        .filter(|(_, port)| port.service_index == index)
        .map(|(key, port)| ((key.port.port(), key.proto), port.target_port))
        .collect();
    let texts: Vec<_> = ports
        .iter()
        .map(|((port, protocol), target)| format!("{port}->{target}/{}", protocol_name(*protocol)))
        .collect();
    Ok(if texts.is_empty() { "no port".to_owned() } else { texts.join(",") })
}

/// Returns the backends of a service: active backends with slots, and draining backends without
/// slots.
fn backends(
    evidence: &Evidence,
    key: Option<&ServiceKey>,
    entry: &ServiceEntry,
    slots: &[u32],
    flows: &BTreeMap<u32, usize>,
) -> Result<Vec<LbBackend>, DebugError> {
    let keys = evidence.backend_keys();
    let mut ejections: BTreeMap<u32, BTreeMap<u16, Failure>> = BTreeMap::new();
    for (key, reason) in ejection::in_force(&evidence.maps)? {
        ejections.entry(key.backend_id).or_default().insert(key.port.port(), reason);
    }
    let slots: Vec<u32> = slots.iter().copied().filter(|id| !ejections.contains_key(id)).collect();
    let mut found = Vec::new();
    for (id, backend) in evidence.maps.entries::<Backends>()? {
        let share = slots.iter().filter(|slot| **slot == id).count();
        let task = keys.get(&id).map(|key| &key.task);
        let ours = match key {
            Some(ServiceKey::Vip(service, _) | ServiceKey::Mesh(service)) => task
                .and_then(|task| evidence.backend(task))
                .is_some_and(|known| known.service_id.as_ref() == Some(service)),
            Some(ServiceKey::Version(..) | ServiceKey::Host(_)) | None => false,
        };
        if share == 0 && !(ours && backend.vni == entry.vni) {
            continue;
        }
        let (share, all) = (u32::try_from(share), u32::try_from(slots.len().max(1)));
        found.push(LbBackend {
            task: task.map_or_else(|| format!("backend {id}"), |task| evidence.task_name(task)),
            node: evidence.node_name(backend.node),
            address: backend.addr.to_string(),
            state: state(backend.state),
            ejected: ejections.remove(&id).unwrap_or_default(),
            share_percent: f64::from(share.unwrap_or(0)) * 100.0 / f64::from(all.unwrap_or(1)),
            flows: flows.get(&id).copied().unwrap_or_default(),
        });
    }
    found.sort_by(|a, b| a.task.cmp(&b.task));
    Ok(found)
}

/// Counts the open flows by backend. Of the two entries of a flow, only the forward entry is
/// counted.
fn flows(evidence: &Evidence) -> Result<BTreeMap<u32, usize>, DebugError> {
    let (mut flows, now) = (BTreeMap::new(), conntrack::now_s());
    for (key, value) in conntrack::dump(&evidence.maps)? {
        let forward = [swarmnet_ebpf::abi::CT_VIP_FWD, swarmnet_ebpf::abi::CT_ENTRY_FWD];
        if forward.contains(&key.dir) && conntrack::is_open(&value, now) {
            *flows.entry(value.backend_id).or_default() += 1;
        }
    }
    Ok(flows)
}

fn state(state: u8) -> &'static str {
    match state {
        BE_ACTIVE => "active",
        BE_DRAINING => "draining",
        BE_DOWN => "down",
        _ => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::{BE_MESH, Backend, Be16, Port, PortKey, SVC_USED, Service, SlotRange};
    use swarmnet_ebpf::map::Svc;
    use swarmnet_ebpf::memory::MemoryMaps;
    use swarmnet_model::{NodeView, ServiceId};

    use super::*;

    #[test]
    fn shares_are_counted_from_the_slots_in_use() {
        let maps = MemoryMaps::new().maps();
        for id in [1, 2] {
            let backend = Backend { kind: BE_MESH, state: BE_ACTIVE, ..Backend::default() };
            maps.set::<Backends>(&id, &backend).unwrap();
        }
        maps.write_slots(8, &[1, 2, 2, 2]).unwrap();
        let mesh_slots = SlotRange { base: 8, count: 4, tag: 0 }.pack();
        maps.set::<Svc>(&1, &Service { mesh_slots, flags: SVC_USED, ..Service::default() })
            .unwrap();
        let key = PortKey { port: Be16::new(30_000), proto: 6, ..PortKey::default() };
        let port = Port { service_index: 1, target_port: Be16::new(80), flags: 0 };
        maps.set::<swarmnet_ebpf::map::Ports>(&key, &port).unwrap();
        let mut evidence = Evidence {
            pins: swarmnet_ebpf::pin::Pins::new("/nowhere".as_ref()),
            maps,
            node_id: None,
            view: NodeView::new(),
            numbers: Default::default(),
            journal: Default::default(),
            owners: Vec::new(),
        };
        evidence.numbers.last_service = 1;
        evidence.numbers.services.insert(ServiceKey::Mesh(ServiceId::from_text("web")), 1);
        let view = of(&evidence).unwrap();
        let [web] = &view.services[..] else { panic!("{view:?}") };
        assert_eq!((web.service.as_str(), web.frontend.as_str()), ("web", "30000->80/tcp"));
        assert_eq!((web.slots, web.slots_wanted), (4, 251));
        let line = |it: &LbBackend| {
            format!("{} on {}: {} {}", it.task, it.node, it.state, it.share_percent)
        };
        assert_eq!(
            Vec::from_iter(web.backends.iter().map(line)),
            ["backend 1 on node 0: active 25", "backend 2 on node 0: active 75"]
        );
    }
}
