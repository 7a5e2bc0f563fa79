//! Pure: services and backends of the view → map entries and slots.

use std::collections::BTreeSet;

use swarmnet_ebpf::abi::{self, Backend, Be32};
use swarmnet_model::TaskId;
use swarmnet_model::locality::Locality;
use swarmnet_model::view::{self, BackendState};

use super::active::{ActiveBackend, ActiveBackends, Candidate};
use super::{ServiceEntry, State, maglev, rendezvous};
use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::numbers::{BackendKey, ServiceKey};
use crate::dataplane::inputs::placements::{BackendAddress, PlacedBackend, Placements};
use crate::dataplane::map_entries::sorted_map::SortedMap;
use crate::endpoint_journal::Endpoint;
use crate::lookup::Cursor;
use crate::netlink::link::Link;

/// Returns services with their active backends; draining backends are entries without a slot.
pub fn desired(inputs: &Inputs, placements: &Placements) -> State {
    let mut state = State { sockets: inputs.has_cgroup2, ..State::default() };
    let mut entries = Vec::with_capacity(placements.address_count());
    let mut active = Vec::with_capacity(placements.address_count());
    let mut down = Vec::new();
    let mut numbers = Cursor::new(&inputs.numbers.backends);
    let node_index = placements.node_indexes(inputs);
    for (backend, address) in placements.balanced_addresses() {
        let key = BackendKey { task: backend.task.clone(), vni: address.vni };
        let Some(id) = numbers.find(&key).copied() else { continue };
        let Some(index) = node_index(backend, address) else { continue };
        let Some(value) = entry(inputs, backend, index, address) else { continue };
        entries.push((id, value));
        let Some(service) = placements.position_in_view(backend) else { continue };
        let candidates = match backend.state {
            BackendState::Active => &mut active,
            BackendState::Down => &mut down,
            BackendState::Placed | BackendState::Draining => continue,
        };
        candidates.push(Candidate { service, vni: address.vni, backend: address.backend, id });
    }
    state.backends = SortedMap::new(entries, u64::from);
    keep_last_backends(&active, &mut down, &mut state);
    active.extend(down);
    let active = ActiveBackends::new(placements, &active);
    add_vips(inputs, placements, &active, &mut state);
    add_mesh(inputs, &active, &mut state);
    add_host_ports(inputs, &mut state);
    state
}

/// Makes the backends on lost nodes active for services that have no others: such a node may have lost only the
/// managers. The rest leaves `down`.
fn keep_last_backends(active: &[Candidate], down: &mut Vec<Candidate>, state: &mut State) {
    let mut unserved =
        BTreeSet::from_iter(down.iter().map(|backend| (backend.service, backend.vni)));
    for backend in active {
        unserved.remove(&(backend.service, backend.vni));
    }
    down.retain(|backend| unserved.contains(&(backend.service, backend.vni)));
    for backend in down {
        if let Some(entry) = state.backends.get(&backend.id).copied() {
            state.backends.insert(backend.id, Backend { state: abi::BE_ACTIVE, ..entry });
        }
    }
}

/// Returns the map entry for an address of a backend.
fn entry(
    inputs: &Inputs,
    backend: &PlacedBackend,
    node_index: u32,
    address: &BackendAddress,
) -> Option<Backend> {
    let vni = address.vni;
    let is_mesh = vni == abi::VNI_HOST;
    let location = match node_index {
        0 if is_mesh => place(inputs.gateway_of(&backend.task)?),
        0 => place(local(inputs, &backend.task, vni)?),
        node => Backend {
            addr: Be32::new(address.ip?),
            node,
            has_policy: address.has_policy.into(),
            ..Backend::default()
        },
    };
    let kind = if is_mesh { abi::BE_MESH } else { abi::BE_VIP };
    Some(Backend { vni, kind, state: map_state(backend.state), ..location })
}

fn add_vips(
    inputs: &Inputs,
    placements: &Placements,
    active: &ActiveBackends<'_>,
    state: &mut State,
) {
    let mut numbers = Cursor::new(&inputs.numbers.services);
    for (place, service) in (0..).zip(inputs.services()) {
        for vip in &service.vips {
            let key = ServiceKey::Vip(service.id.clone(), vip.network_id.clone());
            let found = placements.vni_of(&vip.network_id).zip(numbers.find(&key));
            let Some((vni, index)) = found else { continue };
            let near = service
                .vip_prefer
                .as_ref()
                .map(|prefer| near(inputs, &active.of(place, vni), Some(prefer)));
            let entry = ServiceEntry {
                vni,
                vip: Be32::new(vip.address.ip()),
                vip_slots: active.ids(place, vni),
                local_slots: ids(&near.unwrap_or_default()),
                ..ServiceEntry::default()
            };
            state.services.insert(*index, entry);
        }
    }
}

/// Adds the slots for published ports. Each version has slots of its own, so that a single write of a port changes
/// both its tasks and its target port.
fn add_mesh(inputs: &Inputs, active: &ActiveBackends<'_>, state: &mut State) {
    let services = (0..).zip(inputs.services());
    for (place, service) in services.filter(|(_, service)| !service.ports.is_empty()) {
        let prefer = service.publish.prefer.as_ref();
        let all = active.of(place, abi::VNI_HOST);
        if let Some(index) = inputs.numbers.services.get(&ServiceKey::Mesh(service.id.clone())) {
            state.services.insert(*index, mesh_entry(inputs, &all, prefer));
        }
        for group in &service.versions {
            let key = ServiceKey::Version(service.id.clone(), group.version);
            let Some(index) = inputs.numbers.services.get(&key) else { continue };
            let mut members = all.clone();
            members.retain(|member| {
                view::backend(&inputs.view, member.task).is_some_and(|item| group.includes(item))
            });
            state.services.insert(*index, mesh_entry(inputs, &members, prefer));
        }
    }
}

fn mesh_entry(
    inputs: &Inputs,
    active: &[ActiveBackend<'_>],
    prefer: Option<&Locality>,
) -> ServiceEntry {
    let near = near(inputs, active, prefer);
    // The nodes of a zone must agree on the backend of a client.
    let local_slots = if matches!(prefer, Some(Locality::Zone(_))) {
        mesh_slots(&near)
    } else {
        rendezvous::slots(&near).unwrap_or_else(|| ids(&near))
    };
    ServiceEntry { mesh_slots: mesh_slots(active), local_slots, ..ServiceEntry::default() }
}

/// Returns the backends that this node prefers. A node without the zone's label prefers none.
fn near<'a>(
    inputs: &Inputs,
    active: &[ActiveBackend<'a>],
    prefer: Option<&Locality>,
) -> Vec<ActiveBackend<'a>> {
    let all = active.iter().copied();
    match prefer {
        None => Vec::new(),
        Some(Locality::Local) => all.filter(|it| *it.node == inputs.node_id).collect(),
        Some(Locality::Zone(label)) => {
            let zone = |node| view::peer(&inputs.view, node)?.zones.get(label);
            let own = zone(&inputs.node_id);
            all.filter(|it| own.is_some() && zone(it.node) == own).collect()
        }
    }
}

fn ids(active: &[ActiveBackend<'_>]) -> Vec<u32> {
    active.iter().map(|active| active.id).collect()
}

fn mesh_slots(active: &[ActiveBackend<'_>]) -> Vec<u32> {
    if let Some(slots) = rendezvous::slots(active) {
        return slots;
    }
    let names: Vec<_> = active.iter().map(|active| active.task).collect();
    let table = maglev::table(&names);
    table.into_iter().filter_map(|index| active.get(index)).map(|active| active.id).collect()
}

/// Adds a service for each task with host-mode ports, as soon as the task is wired: such ports
/// exist on this node alone.
fn add_host_ports(inputs: &Inputs, state: &mut State) {
    for task in inputs.host_tasks() {
        let id = &task.task.id;
        let Some(gateway) = inputs.gateway_of(id) else { continue };
        let key = ServiceKey::Host(id.clone());
        let numbers = inputs.numbers.services.get(&key);
        let Some((index, backend)) = numbers.zip(backend_id(inputs, id, abi::VNI_HOST)) else {
            continue;
        };
        let stops = task.task.desired_state.is_terminal();
        let be_state = if stops { abi::BE_DRAINING } else { abi::BE_ACTIVE };
        let value = Backend { state: be_state, kind: abi::BE_MESH, ..place(gateway) };
        if !state.backends.contains_key(&backend) {
            state.backends.insert(backend, value);
        }
        if stops {
            continue;
        }
        let node = &inputs.node_id;
        let mesh_slots = mesh_slots(&[ActiveBackend { task: id, node, id: backend }]);
        state.services.insert(*index, ServiceEntry { mesh_slots, ..ServiceEntry::default() });
    }
}

fn backend_id(inputs: &Inputs, task: &TaskId, vni: u32) -> Option<u32> {
    inputs.numbers.backends.get(&BackendKey { task: task.clone(), vni }).copied()
}

fn local<'a>(inputs: &'a Inputs, task: &TaskId, vni: u32) -> Option<(&'a Endpoint, &'a Link)> {
    inputs.endpoints_of(task).find(|(e, _)| !e.is_gateway() && e.vni == vni)
}

fn place((endpoint, link): (&Endpoint, &Link)) -> Backend {
    Backend {
        addr: Be32::new(endpoint.address.ip()),
        ifindex: link.index,
        mac: endpoint.mac,
        endpoint_index: endpoint.endpoint_index,
        ..Backend::default()
    }
}

fn map_state(state: BackendState) -> u8 {
    match state {
        BackendState::Placed | BackendState::Draining => abi::BE_DRAINING,
        BackendState::Active => abi::BE_ACTIVE,
        BackendState::Down => abi::BE_DOWN,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use expect_test::expect;
    use swarmnet_model::network::encryption::{PublicKey, TunnelKey};
    use swarmnet_model::view::port_versions::VersionPorts;
    use swarmnet_model::{EndpointMode, NetworkId, NodeId, NodeView, ServiceId, Vip, testing};

    use super::*;

    use crate::dataplane::inputs::numbers::Numbers;
    use crate::dataplane::map_entries::log_text::Brief;

    fn service(vips: Vec<Vip>, published: bool) -> view::ServiceItem {
        let port = swarmnet_model::PublishedPort {
            name: String::new(),
            protocol: swarmnet_model::Protocol::Tcp,
            target_port: 80,
            published_port: 30_000,
            mode: swarmnet_model::PublishMode::Ingress,
        };
        view::ServiceItem {
            mode: if vips.is_empty() { EndpointMode::Dnsrr } else { EndpointMode::Vip },
            vips,
            ports: published.then_some(port).into_iter().collect(),
            ..testing::service("s")
        }
    }

    fn vip() -> Vec<Vip> {
        let address = "10.0.1.2/24".parse().unwrap();
        vec![Vip { network_id: NetworkId::from_text("n"), address }]
    }

    fn backend(task: &str, last: u8, state: BackendState) -> view::Backend {
        view::Backend {
            service_id: Some(ServiceId::from_text("s")),
            state,
            attachments: vec![testing::attachment("n", &format!("10.0.1.{last}/24"))],
            gateway: Some(Ipv4Addr::new(172, 31, 240, last)),
            ..testing::backend(task, "far")
        }
    }

    fn view(service: Option<view::ServiceItem>, backends: &[view::Backend]) -> NodeView {
        let mut view =
            testing::view([testing::peer("far", 110).into(), testing::network("n", 1).into()]);
        view.extend(service.map(testing::keyed));
        view.extend(backends.iter().cloned().map(testing::keyed));
        view
    }

    /// Computes the desired state like a pass: first the numbers, then the maps.
    fn holds(view: NodeView, numbers: &mut Numbers) -> String {
        let mut inputs = Inputs {
            node_id: NodeId::from_text("here"),
            view: Arc::new(view),
            journal: Arc::default(),
            pool: "172.31.240.0/20".parse().unwrap(),
            node_rules: Arc::default(),
            resolver: "swd1".to_owned(),
            snapshot: Arc::default(),
            ways: Arc::default(),
            without_tunnel_offload: Arc::default(),
            routes6: None,
            cookies: Arc::default(),
            host_cookie: 1,
            numbers: Arc::new(numbers.clone()),
            has_cgroup2: true,
        };
        let placements = Placements::of(&inputs, numbers);
        let mut wanted = placements.wanted(&inputs).sorted();
        wanted.nodes = inputs.other_nodes();
        numbers.take_all(numbers.missing(wanted).changes);
        inputs.numbers = Arc::new(numbers.clone());
        let state = desired(&inputs, &placements);
        let services = state.services.values().map(|s| {
            format!("service vip={} slots={:?} mesh={}", s.vip, s.vip_slots, s.mesh_slots.len())
        });
        let backends = state.backends.entries().iter().map(|(id, b)| format!("{id} {}", b.brief()));
        services.chain(backends).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn only_active_backends_have_slots_and_those_of_lost_nodes_are_down() {
        let states = [BackendState::Active, BackendState::Draining, BackendState::Down];
        let backends: Vec<_> =
            (4..).zip(states).map(|(last, s)| backend(&format!("t{last}"), last, s)).collect();
        let held = holds(view(Some(service(vip(), false)), &backends), &mut Numbers::default());
        expect![[r#"
            service vip=10.0.1.2 slots=[1] mesh=0
            1 10.0.1.4 vni=4097 on node 1 active
            2 10.0.1.5 vni=4097 on node 1 draining
            3 10.0.1.6 vni=4097 on node 1 down"#]]
        .assert_eq(&held);
    }

    #[test]
    fn the_last_backend_stays_although_its_node_is_lost() {
        let last = [backend("t4", 4, BackendState::Down)];
        let held = holds(view(Some(service(vip(), false)), &last), &mut Numbers::default());
        assert_eq!(
            held,
            "service vip=10.0.1.2 slots=[1] mesh=0\n1 10.0.1.4 vni=4097 on node 1 active"
        );
    }

    #[test]
    fn nothing_is_held_of_a_service_without_vip_and_ports() {
        let tasks = [backend("t4", 4, BackendState::Active)];
        let mut numbers = Numbers::default();
        let held = |service, numbers: &mut Numbers| holds(view(Some(service), &tasks), numbers);
        assert_eq!(held(service(vec![], false), &mut numbers), "");
        expect![[r#"
            service vip=0.0.0.0 slots=[] mesh=2
            1 172.31.240.4 mesh on node 1 active"#]]
        .assert_eq(&held(service(vec![], true), &mut numbers));
        assert!(held(service(vip(), false), &mut numbers).contains("slots=[2]"));
        assert_eq!(held(service(vec![], false), &mut numbers), "", "back to dnsrr: no leftovers");
    }

    #[test]
    fn each_version_has_slots_with_its_own_tasks() {
        let group = |version, is_outdated| VersionPorts { version, is_outdated, ports: Vec::new() };
        let versions = vec![group(1, true), group(2, false), group(3, true)];
        let updated = view::ServiceItem { versions, ..service(vec![], true) };
        let tasks = [(4, Some(1)), (5, Some(1)), (6, None)].map(|(last, outdated_version)| {
            let task = backend(&format!("t{last}"), last, BackendState::Active);
            view::Backend { outdated_version, ..task }
        });
        expect![[r#"
            service vip=0.0.0.0 slots=[] mesh=6
            service vip=0.0.0.0 slots=[] mesh=4
            service vip=0.0.0.0 slots=[] mesh=2
            service vip=0.0.0.0 slots=[] mesh=0
            1 172.31.240.4 mesh on node 1 active
            2 172.31.240.5 mesh on node 1 active
            3 172.31.240.6 mesh on node 1 active"#]]
        .assert_eq(&holds(view(Some(updated), &tasks), &mut Numbers::default()));
    }

    #[test]
    fn the_mesh_reaches_an_encrypted_backend_through_the_encrypted_tunnel_or_not_at_all() {
        let clear = backend("t4", 4, BackendState::Active);
        let task = view::Backend { gateway: None, encrypted_gateway: clear.gateway, ..clear };
        let mut view = view(Some(service(vec![], true)), &[task]);
        assert_eq!(
            holds(view.clone(), &mut Numbers::default()),
            "service vip=0.0.0.0 slots=[] mesh=0"
        );
        let tunnel_key = Some(TunnelKey { public_key: PublicKey([1; 32]), port: 7946 });
        view.extend([testing::keyed(view::Peer { tunnel_key, ..testing::peer("here", 100) })]);
        let held = holds(view, &mut Numbers::default());
        assert!(held.ends_with("172.31.240.4 mesh on node 1 (encrypted) active"), "{held}");
    }

    #[test]
    fn tasks_of_a_removed_service_end_in_peace() {
        let mut numbers = Numbers::default();
        holds(
            view(Some(service(vip(), false)), &[backend("t4", 4, BackendState::Active)]),
            &mut numbers,
        );
        let going = view(None, &[backend("t4", 4, BackendState::Draining)]);
        assert_eq!(holds(going.clone(), &mut numbers), "1 10.0.1.4 vni=4097 on node 1 draining");
        assert_eq!(holds(going, &mut Numbers::default()), "", "what was never led to is not begun");
    }
}
