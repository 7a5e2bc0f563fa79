//! Pure: makes the items of a node's view from a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use swarmnet_model::labels::network_modes::{DirectRoutingMode, EncryptionMode};
use swarmnet_model::network::encryption::EncryptionScope;
use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::rules::stop_delay::stop_delay;
use swarmnet_model::service::stack_of;
use swarmnet_model::template::{TemplateContext, expand};
use swarmnet_model::view::{
    AssignedTask, Backend, BackendState, NetworkItem, NetworkShown, ServiceItem, ServiceNetwork,
    Settings,
};
use swarmnet_model::{
    AttachedContainer, Attachment, Item, ItemKey, Network, NetworkId, PublishMode, Service,
    ServiceId, Tables, Task, TaskReason, TaskState, policy,
};

use super::port_versions;
use crate::discovery::registry_logins::RegistryLogins;

/// Length of a short container id, by which users and the engine name the container.
const SHORT_ID: usize = 12;

/// Returns the item of a key for nodes with these networks. Separate functions make peers and the
/// node's own tasks.
pub(super) fn item(
    tables: &Tables,
    networks: &BTreeSet<NetworkId>,
    scope: EncryptionScope,
    key: &ItemKey,
) -> Option<Item> {
    match key {
        ItemKey::Settings => settings(tables),
        ItemKey::Network(id) => {
            let network = tables.networks.get(id).filter(|_| networks.contains(id))?;
            Some(Item::Network(network_item(network)))
        }
        ItemKey::Service(id) => {
            let service = tables.services.get(id).filter(|s| !s.pending_delete)?;
            service_item(tables, service, networks)
        }
        ItemKey::Backend(id) => match tables.tasks.get(id) {
            Some(task) => backend(tables, task, networks, scope),
            None => standalone(tables, tables.attached.get(id)?, networks),
        },
        ItemKey::Peer(_) | ItemKey::Task(_) => None,
    }
}

fn settings(tables: &Tables) -> Option<Item> {
    let cluster = tables.cluster.as_ref()?;
    let ingress = tables.ingress_network();
    let settings = Settings {
        cluster_id: cluster.id.clone(),
        data_path_port: cluster.data_path_port,
        // Only listed; `encryption` says whether the mesh encrypts.
        ingress: ingress.map(|network| NetworkItem { encrypted: false, ..network_item(network) }),
        encryption: tables.encryption_scope(),
        encryption_mode: match cluster.switching_nodes {
            Some(_) => tables.encryption_mode(),
            None => EncryptionMode::Never,
        },
        has_automatic_direct_routing: tables.direct_routing() == DirectRoutingMode::Auto,
        egress_sources: tables.egress_sources(),
        uses_policy: cluster.uses_policy,
        stack_callers: if cluster.uses_policy { tables.stack_callers() } else { BTreeSet::new() },
        uses_rendezvous: true,
        devices: tables
            .services
            .values()
            .flat_map(|it| it.spec.options().needed_devices())
            .collect(),
    };
    Some(Item::Settings(settings))
}

/// Returns the networks of tasks on a node that have not ended (the containers may still exist),
/// and of the node's standalone containers.
pub(super) fn networks_of<'a>(
    tasks: impl Iterator<Item = &'a Arc<Task>>,
    attached: impl Iterator<Item = &'a Arc<AttachedContainer>>,
) -> BTreeSet<NetworkId> {
    let alive = tasks.filter(|task| !task.status.state.is_terminal());
    let of_tasks = alive.flat_map(|task| task.attachments.iter());
    let of_attached = attached.flat_map(|container| container.attachments.iter());
    of_tasks.chain(of_attached).map(|attachment| attachment.network_id.clone()).collect()
}

/// True if every node needs the backends of the service: it serves a port, or may choose the holder of an address.
pub(super) fn publishes(service: &Service) -> bool {
    has_ports(service, PublishMode::Ingress) || floats_host_ports(service)
}

fn floats_host_ports(service: &Service) -> bool {
    has_ports(service, PublishMode::Host) && service.spec.labels.options().floating.is_some()
}

fn has_ports(service: &Service, mode: PublishMode) -> bool {
    service.endpoint.iter().flat_map(|endpoint| &endpoint.ports).any(|port| port.mode == mode)
}

fn backend(
    tables: &Tables,
    task: &Task,
    networks: &BTreeSet<NetworkId>,
    scope: EncryptionScope,
) -> Option<Item> {
    if !is_backend(tables, task) {
        return None;
    }
    let attachments: Vec<_> =
        task.attachments.iter().filter(|a| networks.contains(&a.network_id)).cloned().collect();
    let service = tables.services.get(&task.service_id);
    if attachments.is_empty() && !service.is_some_and(|service| publishes(service)) {
        return None;
    }
    let endpoint = service.and_then(|service| service.endpoint.as_ref());
    let encrypted = scope == EncryptionScope::AllPorts || tables.is_on_encrypted_network(task);
    Some(Item::Backend(Backend {
        task_id: task.id.clone(),
        task_name: task.name(),
        hostname: hostname(tables, task),
        service_id: Some(task.service_id.clone()),
        node_id: task.node_id.clone()?,
        state: backend_state(tables, task),
        attachments,
        gateway: task.status.gateway.filter(|_| !encrypted),
        encrypted_gateway: task.status.gateway.filter(|_| encrypted),
        outdated_version: endpoint
            .and_then(|endpoint| port_versions::outdated_version(task, endpoint)),
        lacks_listener: task.is_live() && task.status.reason == Some(TaskReason::AwaitsListener),
        limits_callers: tables.service_labels(task).options().allow.is_some(),
        stack: stack_of(tables.service_labels(task)).map(str::to_owned),
    }))
}

/// True from a task's assignment to its end. A global task names a node before the task has addresses.
pub(super) fn is_backend(tables: &Tables, task: &Task) -> bool {
    task.status.state >= TaskState::Assigned
        && !task.status.state.is_terminal()
        && !is_given_up(tables, task)
}

/// True if a task must end, and its node cannot report the end. All nodes then reset its connections. A task
/// that waits for its successor is not told to end.
fn is_given_up(tables: &Tables, task: &Task) -> bool {
    let is_overdue = || {
        task.node_id
            .iter()
            .filter_map(|id| tables.nodes.get(id))
            .any(|node| node.status.is_overdue())
    };
    task.desired_state.is_terminal()
        && (tables.is_lost(task)
            || task.status.reason == Some(TaskReason::NodeLost) && is_overdue())
}

/// Returns the task's host name, with placeholders filled in for the task's node; without one in the
/// spec the short id, which the engine gives to the container. `None` before the container exists,
/// or if expanding fails; in the latter case the task fails on the node.
fn hostname(tables: &Tables, task: &Task) -> Option<String> {
    let Some(text) = &task.spec.container.hostname else {
        return short_id(&task.status.container.as_ref()?.container_id);
    };
    let node = tables.nodes.get(task.node_id.as_ref()?)?;
    let description = node.description.as_ref()?;
    let context = TemplateContext {
        task,
        node_id: &node.id,
        node_hostname: &description.hostname,
        node_os: &description.os,
        node_architecture: &description.architecture,
    };
    expand(text, &context).ok()
}

fn short_id(container_id: &str) -> Option<String> {
    container_id.get(..SHORT_ID).map(str::to_owned)
}

/// Returns the backend item of a standalone container. The short id is an alias, as on any network of an
/// engine.
fn standalone(
    tables: &Tables,
    container: &AttachedContainer,
    networks: &BTreeSet<NetworkId>,
) -> Option<Item> {
    let known = container.attachments.iter().filter(|a| networks.contains(&a.network_id));
    let short_id = short_id(&container.container_id);
    let named = |attachment: &Attachment| {
        let mut attachment = attachment.clone();
        attachment.aliases.extend(short_id.clone());
        attachment
    };
    let attachments: Vec<_> = known.map(named).collect();
    if attachments.is_empty() {
        return None;
    }
    let node = tables.nodes.get(&container.node_id);
    let node_down = node.is_none_or(|node| node.status.is_unreachable());
    let state = match (node_down, container.running) {
        (true, _) => BackendState::Down,
        (false, true) => BackendState::Active,
        (false, false) => BackendState::Placed,
    };
    Some(Item::Backend(Backend {
        task_id: container.id.clone(),
        task_name: container.name.clone(),
        hostname: None,
        service_id: None,
        node_id: container.node_id.clone(),
        state,
        attachments,
        gateway: None,
        encrypted_gateway: None,
        outdated_version: None,
        lacks_listener: false,
        limits_callers: false,
        stack: None,
    }))
}

pub(super) fn backend_state(tables: &Tables, task: &Task) -> BackendState {
    let node = task.node_id.as_ref().and_then(|id| tables.nodes.get(id));
    let node_down = node.is_none_or(|node| node.status.is_unreachable());
    let node_stops = node.is_some_and(|node| node.is_stopping());
    let is_handed_over = node.is_some_and(|node| node.has_handed_over())
        && tables.service_labels(task).options().floating.is_some();
    let is_to_stop = task.desired_state.is_terminal()
        || task.status.is_unhealthy()
        || task.status.lacks_exit_code();
    match (task.status.state, node_down, is_to_stop) {
        (TaskState::Running, true, _) => BackendState::Down,
        (TaskState::Running, false, true) => BackendState::Draining,
        // Unlike a draining backend, this one still serves if it is the last of its service.
        (TaskState::Running, false, false) if node_stops || is_handed_over => BackendState::Down,
        (TaskState::Running, false, false) => BackendState::Active,
        _ => BackendState::Placed,
    }
}

/// True if a task of the service gets new connections.
pub(crate) fn has_active_backend(tables: &Tables, service: &ServiceId) -> bool {
    tables.tasks.of(service).any(|task| backend_state(tables, task) == BackendState::Active)
}

fn network_item(network: &Network) -> NetworkItem {
    NetworkItem {
        id: network.id.clone(),
        name: network.spec.name.clone(),
        vni: network.vni,
        subnet: network.subnet.clone(),
        internal: network.spec.internal,
        attachable: network.spec.attachable,
        mtu: network.spec.task_mtu(),
        encrypted: network.encrypted,
        shown: NetworkShown {
            removed: network.pending_delete,
            created_at: network.created_at,
            labels: network.spec.labels.clone(),
            options: network.spec.options.clone(),
            auxiliary: network.auxiliary().map(|(name, addr)| (name.clone(), *addr)).collect(),
        },
    }
}

fn service_item(
    tables: &Tables,
    service: &Service,
    networks: &BTreeSet<NetworkId>,
) -> Option<Item> {
    let endpoint = service.endpoint.as_ref()?;
    let wanted = service.spec.task.networks.iter().filter(|n| networks.contains(&n.network_id));
    let publish = super::publish::rules(tables, service);
    let item = ServiceItem {
        id: service.id.clone(),
        name: service.spec.name.clone(),
        stack: stack_of(&service.spec.labels).map(str::to_owned),
        mode: endpoint.spec.mode,
        vips: endpoint.vips.iter().filter(|v| networks.contains(&v.network_id)).cloned().collect(),
        networks: wanted
            .map(|n| ServiceNetwork {
                network_id: n.network_id.clone(),
                aliases: n.aliases.clone(),
            })
            .collect(),
        ports: endpoint.ports.iter().filter(|p| p.mode == PublishMode::Ingress).cloned().collect(),
        versions: port_versions::of_service(tables, &service.id, endpoint),
        publish,
        floats_host_ports: floats_host_ports(service),
        vip_prefer: service.spec.options().vip_prefer.clone(),
        keeps_failing_tasks: service.spec.options().eject == Some(false),
    };
    let known = !item.ports.is_empty()
        || !item.vips.is_empty()
        || !item.networks.is_empty()
        || item.publish != PublishRules::default();
    known.then_some(Item::Service(item))
}

/// Returns the item of a task for the task's own node.
pub(super) fn assigned(
    tables: &Tables,
    logins: &RegistryLogins,
    task: &Arc<Task>,
    withdrawn: bool,
) -> Item {
    let [registry_auth, newest] = logins.of(&task.service_id, &task.spec.container.image);
    let newest_registry_auth = newest.filter(|_| !task.status.state.is_terminal());
    let policy = policy::labels::for_nodes(tables.service_labels(task));
    Item::Task(Box::new(AssignedTask {
        task: Arc::clone(task),
        withdrawn,
        stop_delay: stop_delay(tables, task).time,
        registry_auth,
        newest_registry_auth,
        policy,
    }))
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
