//! Pure: allocates VIPs and ports for services, and addresses for new tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::labels::ServiceLabels;
use swarmnet_model::rules::fixed_address;
use swarmnet_model::{
    Attachment, EndpointMode, EndpointSpec, IdSource, Network, NetworkId, PublishMode, Service,
    ServiceEndpoint, ServiceId, Tables, Task, TaskId, TaskSpec, TaskState, Timestamp, Vip,
};

use super::ipam::AddressPool;
use super::ports::{PortError, PortPool};
use super::slot_addresses;
use crate::plan::Plan;
use crate::store::Change;

/// Reason why a service or task must wait for a free resource.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    #[error(transparent)]
    Port(#[from] PortError),
    /// Docker's words.
    #[error("no available IPv4 addresses on this network's address pools: {name} ({id})")]
    Addresses { name: String, id: NetworkId },
    #[error("network {id} not found")]
    NoNetwork { id: NetworkId },
    #[error("Address already in use: {address}")]
    InUse { address: Ipv4Addr },
    #[error("Invalid address {address}: It does not belong to any of this network's subnets")]
    Outside { address: Ipv4Addr },
}

/// Returns the requested or a free address of a network, for a caller that does not wait. The
/// address is not reserved: if another write takes it first, the caller's write is refused.
///
/// # Errors
/// `Shortage` names the reason.
pub fn address(
    tables: &Tables,
    network: &Network,
    wished: Option<Ipv4Addr>,
) -> Result<Ipv4Network, Shortage> {
    let mut allocator = AllocationPass::observe(tables);
    let Some(address) = wished else {
        return allocator.take(&network.id).map(|vip| vip.address);
    };
    if !network.subnet.subnet.contains(address) {
        return Err(Shortage::Outside { address });
    }
    let pool = allocator.pools.get_mut(&network.id);
    let claimed = pool.filter(|pool| !pool.is_fixed(address)).and_then(|pool| pool.claim(address));
    claimed.ok_or(Shortage::InUse { address })
}

/// Allocates the endpoint of every service's present spec, then the addresses of every new task.
///
/// Waiting tasks get an explanation of the shortage; the next change of the tables starts a new
/// attempt.
pub fn plan(tables: &Tables, now: Timestamp, ids: &mut dyn IdSource) -> Plan {
    Allocator::default().plan(tables, now, ids)
}

/// Allocator of a leader. Resources in use are read only when a service or task waits for a
/// resource.
#[derive(Default)]
pub struct Allocator {
    tables: Tables,
    /// New tasks that should run.
    waiting: BTreeSet<TaskId>,
    /// True from a change of a service with slot addresses until a pass has nothing to write.
    checks_slots: bool,
}

impl Allocator {
    /// Plans as [`plan`] does, with the waiting tasks kept from earlier passes.
    pub fn plan(&mut self, tables: &Tables, _now: Timestamp, _ids: &mut dyn IdSource) -> Plan {
        self.follow(tables);
        let mut plan = Plan::default();
        let unsettled =
            |service: &Arc<Service>| !service.pending_delete && !is_settled(service, tables);
        if self.waiting.is_empty() && !self.checks_slots && !tables.services.values().any(unsettled)
        {
            return plan;
        }
        let mut pass = AllocationPass::observe(tables);
        let without_endpoint = pass.services(&mut plan);
        let unwritten = pass.slots(&mut plan);
        self.checks_slots = !unwritten.is_empty();
        let new = self.waiting.iter().filter_map(|id| tables.tasks.get(id));
        let may_go_on = |task: &&Arc<Task>| {
            !unwritten.contains(&task.service_id) || without_endpoint.contains_key(&task.service_id)
        };
        pass.tasks(new.filter(may_go_on), &without_endpoint, &mut plan);
        plan
    }

    fn follow(&mut self, tables: &Tables) {
        let old = std::mem::replace(&mut self.tables, tables.clone());
        self.checks_slots |= differences(&old.services, &tables.services)
            .any(|it| it.new.is_some_and(|service| slot_addresses::concerns(service)));
        for MapDifference { key, new, .. } in differences(&old.tasks, &tables.tasks) {
            let waits = |task: &Arc<Task>| {
                task.status.state == TaskState::New && !task.desired_state.is_terminal()
            };
            if new.is_some_and(waits) {
                self.waiting.insert(key.clone());
            } else {
                self.waiting.remove(key);
            }
        }
    }
}

/// Resources in use, while a plan is made.
struct AllocationPass<'a> {
    tables: &'a Tables,
    pools: BTreeMap<NetworkId, AddressPool>,
    ports: PortPool,
}

impl<'a> AllocationPass<'a> {
    fn observe(tables: &'a Tables) -> Self {
        let pool = |network: &Arc<Network>| (network.id.clone(), AddressPool::of(network));
        let mut pools: BTreeMap<_, _> = tables.kept_networks().map(pool).collect();
        let vips = tables.services.values().filter(|service| !service.pending_delete);
        for vip in vips.filter_map(|service| service.endpoint.as_ref()).flat_map(|e| &e.vips) {
            if let Some(pool) = pools.get_mut(&vip.network_id) {
                pool.reserve(vip.address.ip());
            }
        }
        for service in tables.services.values().filter(|service| !service.pending_delete) {
            for id in service.spec.task.networks.iter().map(|wanted| &wanted.network_id) {
                if let Some(fixed) = fixed_address(tables, &service.spec.labels, id) {
                    pools.entry(id.clone()).and_modify(|pool| pool.fix(fixed));
                }
            }
            for (id, slots) in service.endpoint.iter().flat_map(|it| &it.slot_addresses) {
                pools
                    .entry(id.clone())
                    .and_modify(|pool| slots.values().for_each(|it| pool.fix(*it)));
            }
        }
        for task in tables.tasks.values().filter(|task| !task.status.state.is_terminal()) {
            for attachment in task.attachments.iter().chain(&task.mesh) {
                if let Some(pool) = pools.get_mut(&attachment.network_id) {
                    pool.reserve(attachment.address.ip());
                }
            }
        }
        for attachment in tables.attached.values().flat_map(|container| &container.attachments) {
            if let Some(pool) = pools.get_mut(&attachment.network_id) {
                pool.reserve(attachment.address.ip());
            }
        }
        for (id, (_, address)) in newest_addresses(tables, &pools) {
            if let Some(pool) = pools.get_mut(&id) {
                pool.continue_after(address);
            }
        }
        Self { tables, pools, ports: PortPool::observe(tables) }
    }

    /// Allocates missing endpoints; returns the services that still wait, with the reason.
    fn services(&mut self, plan: &mut Plan) -> BTreeMap<ServiceId, Shortage> {
        let mut waiting = BTreeMap::new();
        let unsettled =
            |service: &&Arc<Service>| !service.pending_delete && !is_settled(service, self.tables);
        let unsettled: Vec<_> = self.tables.services.values().filter(unsettled).collect();
        for service in unsettled {
            match self.endpoint(service) {
                Ok(endpoint) => plan.changes.push(Change::SetServiceEndpoint {
                    id: service.id.clone(),
                    spec_version: service.spec_version,
                    endpoint: Box::new(endpoint),
                }),
                Err(shortage) => {
                    waiting.insert(service.id.clone(), shortage);
                }
            }
        }
        waiting
    }

    /// Allocates the addresses that slots keep; returns the services whose tasks wait for a write of the endpoint.
    fn slots(&mut self, plan: &mut Plan) -> BTreeSet<ServiceId> {
        let tables = self.tables;
        let keepers = tables.services.values().filter(|it| slot_addresses::concerns(it));
        let mut unwritten = BTreeSet::new();
        for service in keepers {
            let id = &service.id;
            let tasks = Vec::from_iter(tables.tasks.of(id).filter(|task| task.is_live()));
            if let Some(present) = service.endpoint.as_ref().filter(|_| is_settled(service, tables))
            {
                let networks = slot_addresses::networks(tables, service);
                let wanted = slot_addresses::wanted(
                    networks,
                    &present.slot_addresses,
                    &tasks,
                    &mut self.pools,
                );
                if wanted == present.slot_addresses {
                    continue;
                }
                let endpoint =
                    Box::new(ServiceEndpoint { slot_addresses: wanted, ..present.clone() });
                plan.changes.push(Change::SetServiceEndpoint {
                    id: id.clone(),
                    spec_version: service.spec_version,
                    endpoint,
                });
            }
            unwritten.insert(id.clone());
        }
        unwritten
    }

    fn endpoint(&mut self, service: &Service) -> Result<ServiceEndpoint, Shortage> {
        let ports = self.ports.allocate(service, self.tables)?;
        let mut held: BTreeMap<_, _> = service
            .endpoint
            .iter()
            .flat_map(|endpoint| &endpoint.vips)
            .map(|vip| (&vip.network_id, vip))
            .collect();
        let mut vips: Vec<Vip> = Vec::new();
        let mut given = Vec::new();
        for id in vip_networks(service) {
            let fixed = fixed_address(self.tables, &service.spec.labels, id);
            if held.get(id).is_some_and(|vip| fixed.is_none_or(|fixed| fixed == vip.address.ip())) {
                vips.extend(held.remove(id).cloned());
                continue;
            }
            match self.take_fixed_or_free(id, fixed) {
                Ok(vip) => {
                    given.push(vip.clone());
                    vips.push(vip);
                }
                Err(shortage) => {
                    self.release(&given);
                    return Err(shortage);
                }
            }
        }
        if is_on_mesh_only(&service.spec.task, &service.spec.endpoint)
            && let Some(id) = self.mesh()
        {
            let vip = held.remove(&id).cloned();
            vips.extend(vip.or_else(|| self.take(&id).ok()));
        }
        for lost in held.into_values() {
            self.release(std::slice::from_ref(lost));
        }
        let slot_addresses =
            service.endpoint.as_ref().map(|it| it.slot_addresses.clone()).unwrap_or_default();
        Ok(ServiceEndpoint { spec: service.spec.endpoint.clone(), ports, vips, slot_addresses })
    }

    fn tasks(
        &mut self,
        new: impl Iterator<Item = &'a Arc<Task>>,
        waiting: &BTreeMap<ServiceId, Shortage>,
        plan: &mut Plan,
    ) {
        for task in new {
            let outcome = match waiting.get(&task.service_id) {
                Some(shortage) => Err(shortage.clone()),
                None => self.attachments(task),
            };
            match outcome {
                Ok(attachments) => {
                    let (id, mesh) = (task.id.clone(), self.mesh_attachment(task));
                    plan.changes.push(Change::AllocateTask { id, attachments, mesh });
                }
                Err(shortage) => plan.changes.extend(explain(task, shortage.to_string())),
            }
        }
    }

    fn attachments(&mut self, task: &Task) -> Result<Vec<Attachment>, Shortage> {
        let mut given: Vec<Vip> = Vec::new();
        for wanted in &task.spec.networks {
            let fixed = fixed_address(self.tables, &task.service_labels, &wanted.network_id);
            let own = fixed.filter(|_| task.endpoint_spec.mode == EndpointMode::Dnsrr);
            let service = self.tables.services.get(&task.service_id);
            let kept =
                service.and_then(|it| slot_addresses::of_slot(it, &wanted.network_id, task.slot));
            match self.take_fixed_or_free(&wanted.network_id, own.or(kept)) {
                Ok(vip) => given.push(vip),
                Err(shortage) => {
                    self.release(&given);
                    return Err(shortage);
                }
            }
        }
        let attachment = |(vip, wanted): (Vip, &swarmnet_model::task::NetworkAttachmentSpec)| {
            let aliases = wanted.aliases.clone();
            Attachment { network_id: vip.network_id, address: vip.address, aliases }
        };
        Ok(given.into_iter().zip(&task.spec.networks).map(attachment).collect())
    }

    /// Returns the task's address on the ingress network. Only tools read this address, so a task
    /// can run without one if the network is full.
    fn mesh_attachment(&mut self, task: &Task) -> Option<Attachment> {
        let wanted = is_on_mesh_only(&task.spec, &task.endpoint_spec);
        let vip = self.take(&self.mesh().filter(|_| wanted)?).ok()?;
        Some(Attachment { network_id: vip.network_id, address: vip.address, aliases: Vec::new() })
    }

    fn mesh(&self) -> Option<NetworkId> {
        self.tables.ingress_network().map(|network| network.id.clone())
    }

    fn take_fixed_or_free(
        &mut self,
        id: &NetworkId,
        fixed: Option<Ipv4Addr>,
    ) -> Result<Vip, Shortage> {
        let Some(address) = fixed else { return self.take(id) };
        let claimed = self.pools.get_mut(id).and_then(|pool| pool.claim(address));
        Ok(Vip { network_id: id.clone(), address: claimed.ok_or(Shortage::InUse { address })? })
    }

    fn take(&mut self, id: &NetworkId) -> Result<Vip, Shortage> {
        let (network, pool) = self
            .tables
            .kept_network(id)
            .zip(self.pools.get_mut(id))
            .ok_or_else(|| Shortage::NoNetwork { id: id.clone() })?;
        let address = pool.take().ok_or_else(|| Shortage::Addresses {
            name: network.spec.name.clone(),
            id: id.clone(),
        })?;
        Ok(Vip { network_id: id.clone(), address })
    }

    fn release(&mut self, given: &[Vip]) {
        for vip in given {
            if let Some(pool) = self.pools.get_mut(&vip.network_id) {
                pool.release(vip.address.ip());
            }
        }
    }
}

/// True if the endpoint matches the present spec.
fn is_settled(service: &Service, tables: &Tables) -> bool {
    let known = |id: &&NetworkId| tables.kept_network(id).is_some();
    // Endpoints may lack an address on the ingress network, because this network may be full.
    let of_mesh = |id: &&NetworkId| tables.kept_network(id).is_some_and(|n| n.spec.ingress);
    service.endpoint.as_ref().is_some_and(|endpoint| {
        let held = || endpoint.vips.iter().map(|vip| &vip.network_id);
        endpoint.spec == service.spec.endpoint
            && held().filter(|id| !of_mesh(id)).collect::<BTreeSet<_>>() == vip_networks(service)
            && held().all(|id| known(&id))
            && endpoint.vips.iter().all(|vip| {
                let fixed = fixed_address(tables, &service.spec.labels, &vip.network_id);
                fixed.is_none_or(|fixed| fixed == vip.address.ip())
            })
    })
}

/// Returns the address that a service's labels name for a network.
fn fixed_address(tables: &Tables, labels: &ServiceLabels, id: &NetworkId) -> Option<Ipv4Addr> {
    fixed_address::all(labels).next()?;
    let network = tables.kept_network(id)?;
    let (_, fixed) = fixed_address::on(labels, &network.spec.name)?;
    network.subnet.subnet.contains(fixed).then_some(fixed)
}

/// True for services and tasks that clients reach only by published ports. As in Docker Swarm,
/// these show an address on the ingress network, by which tools such as Prometheus find them.
fn is_on_mesh_only(task: &TaskSpec, endpoint: &EndpointSpec) -> bool {
    let published = endpoint.ports.iter().any(|port| port.mode == PublishMode::Ingress);
    published && task.networks.is_empty() && task.predefined.is_none()
}

/// Returns the networks on which the service needs a VIP, ordered by id.
fn vip_networks(service: &Service) -> BTreeSet<&NetworkId> {
    match service.spec.endpoint.mode {
        EndpointMode::Vip => service.spec.task.networks.iter().map(|n| &n.network_id).collect(),
        EndpointMode::Dnsrr => BTreeSet::new(),
    }
}

/// Returns the last allocated address per network, as far as the tables show it.
///
/// Ended tasks count: their addresses should rest before the next use. Fixed addresses do not: users
/// tend to give their neighbours to the next services.
fn newest_addresses(
    tables: &Tables,
    pools: &BTreeMap<NetworkId, AddressPool>,
) -> BTreeMap<NetworkId, (Timestamp, Ipv4Addr)> {
    let mut newest = BTreeMap::new();
    let mut note = |id: &NetworkId, found: (Timestamp, Ipv4Addr)| {
        if pools.get(id).is_some_and(|pool| pool.is_fixed(found.1)) {
            return;
        }
        let known = newest.entry(id.clone()).or_insert(found);
        *known = found.max(*known);
    };
    for service in tables.services.values() {
        for vip in service.endpoint.iter().flat_map(|endpoint| &endpoint.vips) {
            note(&vip.network_id, (service.created_at, vip.address.ip()));
        }
    }
    for task in tables.tasks.values() {
        for attachment in task.attachments.iter().chain(&task.mesh) {
            note(&attachment.network_id, (task.created_at, attachment.address.ip()));
        }
    }
    for container in tables.attached.values() {
        for attachment in &container.attachments {
            note(&attachment.network_id, (container.created_at, attachment.address.ip()));
        }
    }
    newest
}

/// Returns a change that explains why the task waits; `None` if the task has this explanation
/// already.
fn explain(task: &Task, err: String) -> Option<Change> {
    let err = Some(err);
    (task.status.err != err).then(|| Change::ExplainTask {
        id: task.id.clone(),
        message: task.status.message.clone(),
        err,
    })
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
