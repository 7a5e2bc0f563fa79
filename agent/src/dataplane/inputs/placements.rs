//! Pure: compact lists of the backends of a view, and of their addresses.
//!
//! A view with a hundred thousand backends is much larger than the CPU's caches. So a round reads it
//! once, and all planners of the large maps work on these lists.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::Range;

use swarmnet_ebpf::abi::{Identity, VNI_HOST};
use swarmnet_model::view::{Backend, BackendState, NetworkItem, backends};
use swarmnet_model::{NetworkId, NodeId, ServiceId, TaskId};

use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::numbers::{BackendKey, NumberedKeys, Numbers, ServiceKey};
use crate::dataplane::policy::identity::{NameHashes, Names, has_policy, task_tag};
use crate::lookup::{IndexSet, Table, distribute, find_or_add, next_position};

#[derive(Debug)]
pub struct Placements {
    /// Services in the order of the view, followed by removed services that still have backends.
    services: Vec<ServiceId>,
    services_in_view: usize,
    nodes: Vec<NodeId>,
    names: Vec<NameHashes>,
    vnis: Table<NetworkId, u32>,
    /// Sorted by task.
    backends: Vec<PlacedBackend>,
    /// In the order of their backends.
    addresses: Vec<BackendAddress>,
}

#[derive(Debug)]
pub struct PlacedBackend {
    pub task: TaskId,
    /// Hash of the task's id, by which policies know it.
    tag: u32,
    /// Position of the service; `None` for a standalone container.
    service: Option<u32>,
    pub state: BackendState,
    /// Position of the hashes of the names.
    names: u32,
    node: u32,
}

/// Address of a backend on an overlay network, or in the routing mesh.
#[derive(Debug)]
pub struct BackendAddress {
    /// Position of the backend.
    pub backend: u32,
    /// `VNI_HOST` for the routing mesh.
    pub vni: u32,
    /// `None` in the routing mesh, if the view has no address that this node can reach.
    pub ip: Option<Ipv4Addr>,
    pub is_encrypted: bool,
    pub has_policy: bool,
    /// True if the service sends clients to this address, or did so recently.
    is_balanced: bool,
}

impl Placements {
    /// Reads the view. Addresses of a removed service stay balanced if they are in `numbers`, so that
    /// their connections continue until the tasks end.
    pub fn of(inputs: &Inputs, numbers: &Numbers) -> Self {
        let mut reader = ViewReader::new(inputs, numbers);
        for backend in backends(&inputs.view) {
            reader.add_backend(backend);
        }
        Self {
            services: reader.service_positions.into_iter().collect(),
            services_in_view: reader.services.len(),
            nodes: reader.node_positions.into_iter().collect(),
            vnis: reader
                .networks
                .into_iter()
                .map(|(id, network)| (id, network.vni.get()))
                .collect(),
            names: reader.names,
            backends: reader.backends,
            addresses: reader.addresses,
        }
    }

    pub fn address_count(&self) -> usize {
        self.addresses.len()
    }

    pub fn node_of(&self, backend: &PlacedBackend) -> &NodeId {
        &self.nodes[backend.node as usize]
    }

    pub fn vni_of(&self, network: &NetworkId) -> Option<u32> {
        self.vnis.get(network).copied()
    }

    /// Returns a function that finds the entry in map `nodes` for an address of a backend.
    pub fn node_indexes(
        &self,
        inputs: &Inputs,
    ) -> impl Fn(&PlacedBackend, &BackendAddress) -> Option<u32> {
        let indexes: Vec<_> = self
            .nodes
            .iter()
            .map(|node| [inputs.node_index(node, false), inputs.node_index(node, true)])
            .collect();
        move |backend, address| indexes[backend.node as usize][usize::from(address.is_encrypted)]
    }

    pub fn services_in_view(&self) -> usize {
        self.services_in_view
    }

    pub fn backend(&self, position: u32) -> &PlacedBackend {
        &self.backends[position as usize]
    }

    pub fn identity(&self, address: &BackendAddress) -> Identity {
        let backend = self.backend(address.backend);
        self.names[backend.names as usize].identity(backend.tag, address.vni)
    }

    /// Returns the position of a backend's service among the services of the view.
    pub fn position_in_view(&self, backend: &PlacedBackend) -> Option<u32> {
        backend.service.filter(|position| (*position as usize) < self.services_in_view)
    }

    pub fn overlay_addresses(&self) -> impl Iterator<Item = (&PlacedBackend, &BackendAddress)> {
        self.addresses().filter(|(_, address)| address.vni != VNI_HOST)
    }

    pub fn balanced_addresses(&self) -> impl Iterator<Item = (&PlacedBackend, &BackendAddress)> {
        self.addresses().filter(|(_, address)| address.is_balanced)
    }

    fn addresses(&self) -> impl Iterator<Item = (&PlacedBackend, &BackendAddress)> {
        self.addresses.iter().map(|address| (&self.backends[address.backend as usize], address))
    }

    /// Returns the sorted tasks of each service that has any.
    pub fn tasks_by_service(&self) -> Table<ServiceId, Vec<TaskId>> {
        let tasks = self
            .backends
            .iter()
            .filter_map(|backend| Some((backend.service?, backend.task.clone())));
        let tasks = distribute(self.services.len(), tasks);
        self.services.iter().cloned().zip(tasks).filter(|(_, tasks)| !tasks.is_empty()).collect()
    }

    /// Returns the services and backends that need a number.
    pub fn wanted(
        &self,
        inputs: &Inputs,
    ) -> NumberedKeys<impl Iterator<Item = BackendKey> + use<'_>> {
        let mut services = Vec::with_capacity(self.services.len());
        for service in inputs.services() {
            for vip in &service.vips {
                services.push(ServiceKey::Vip(service.id.clone(), vip.network_id.clone()));
            }
            if !service.ports.is_empty() {
                services.push(ServiceKey::Mesh(service.id.clone()));
            }
            for group in &service.versions {
                services.push(ServiceKey::Version(service.id.clone(), group.version));
            }
        }
        let mut host_backends = Vec::new();
        for task in inputs.host_tasks() {
            services.push(ServiceKey::Host(task.task.id.clone()));
            host_backends.push(BackendKey { task: task.task.id.clone(), vni: VNI_HOST });
        }
        let backends = self
            .balanced_addresses()
            .map(|(backend, address)| BackendKey { task: backend.task.clone(), vni: address.vni });
        NumberedKeys {
            nodes: BTreeSet::new(),
            services: services.into_iter().collect(),
            backends: backends.chain(host_backends),
        }
    }
}

struct ViewReader<'a> {
    inputs: &'a Inputs,
    numbers: &'a Numbers,
    has_tunnel_key: bool,
    networks: Table<NetworkId, &'a NetworkItem>,
    service_positions: IndexSet<ServiceId>,
    node_positions: IndexSet<NodeId>,
    /// Services of the view, by position.
    services: Vec<ServiceSummary>,
    stack_positions: IndexSet<&'a str>,
    names: Vec<NameHashes>,
    /// Networks with a VIP, and `VNI_HOST` for published ports, of one service after the other.
    served_vnis: Vec<u32>,
    backends: Vec<PlacedBackend>,
    addresses: Vec<BackendAddress>,
}

struct ServiceSummary {
    served_vnis: Range<u32>,
    /// Positions of the stack and the names of the service's previous backend. The next one usually has
    /// the same.
    names: Option<(Option<u32>, u32)>,
}

impl<'a> ViewReader<'a> {
    fn new(inputs: &'a Inputs, numbers: &'a Numbers) -> Self {
        let networks: Table<_, _> =
            inputs.networks().map(|network| (network.id.clone(), network)).collect();
        let mut service_positions = IndexSet::default();
        let mut services = Vec::new();
        let mut served_vnis = Vec::new();
        for service in inputs.services() {
            let start = next_position(&served_vnis);
            let with_vip = service.vips.iter().filter_map(|vip| networks.get(&vip.network_id));
            served_vnis.extend(with_vip.map(|network| network.vni.get()));
            if !service.ports.is_empty() {
                served_vnis.push(VNI_HOST);
            }
            service_positions.insert(service.id.clone());
            services.push(ServiceSummary {
                served_vnis: start..next_position(&served_vnis),
                names: None,
            });
        }
        let backends_max = inputs.view.len() - services.len();
        Self {
            inputs,
            numbers,
            has_tunnel_key: inputs.has_tunnel_key(),
            networks,
            service_positions,
            node_positions: IndexSet::default(),
            stack_positions: IndexSet::default(),
            names: Vec::with_capacity(services.len()),
            services,
            served_vnis,
            backends: Vec::with_capacity(backends_max),
            addresses: Vec::with_capacity(backends_max),
        }
    }

    fn add_backend(&mut self, backend: &'a Backend) {
        let service =
            backend.service_id.clone().map(|id| find_or_add(&mut self.service_positions, id));
        let placed = PlacedBackend {
            task: backend.task_id.clone(),
            tag: task_tag(&backend.task_id),
            service,
            state: backend.state,
            names: self.name_hashes(backend, service),
            node: find_or_add(&mut self.node_positions, backend.node_id.clone()),
        };
        let position = next_position(&self.backends);
        let has_gateway = backend.gateway.or(backend.encrypted_gateway).is_some()
            || backend.node_id == self.inputs.node_id;
        if has_gateway && self.is_balanced(&placed, VNI_HOST) {
            // Without a backend, a node that cannot encrypt refuses clients immediately.
            let encrypted_gateway = backend.encrypted_gateway.filter(|_| self.has_tunnel_key);
            self.addresses.push(BackendAddress {
                backend: position,
                vni: VNI_HOST,
                ip: backend.gateway.or(encrypted_gateway),
                is_encrypted: backend.encrypted_gateway.is_some(),
                has_policy: false,
                is_balanced: true,
            });
        }
        for attachment in &backend.attachments {
            let Some(network) = self.networks.get(&attachment.network_id) else { continue };
            let vni = network.vni.get();
            self.addresses.push(BackendAddress {
                backend: position,
                vni,
                ip: Some(attachment.address.ip()),
                is_encrypted: network.encrypted,
                has_policy: has_policy(backend, network),
                is_balanced: self.is_balanced(&placed, vni),
            });
        }
        self.backends.push(placed);
    }

    fn is_balanced(&self, backend: &PlacedBackend, vni: u32) -> bool {
        let Some(position) = backend.service else { return false };
        if backend.state == BackendState::Placed {
            return false;
        }
        match self.services.get(position as usize) {
            Some(service) => {
                service.served_vnis.clone().any(|served| self.served_vnis[served as usize] == vni)
            }
            None => {
                self.numbers.backends.contains_key(&BackendKey { task: backend.task.clone(), vni })
            }
        }
    }

    /// Returns the position of the hashes of a backend's names.
    fn name_hashes(&mut self, backend: &'a Backend, service: Option<u32>) -> u32 {
        let stack =
            backend.stack.as_deref().map(|stack| find_or_add(&mut self.stack_positions, stack));
        let summary = service.and_then(|position| self.services.get_mut(position as usize));
        if let Some(summary) = &summary
            && let Some((previous_stack, hashes)) = summary.names
            && previous_stack == stack
        {
            return hashes;
        }
        let hashes = next_position(&self.names);
        self.names.push(Names::of_backend(backend).hashes());
        if let Some(summary) = summary {
            summary.names = Some((stack, hashes));
        }
        hashes
    }
}
