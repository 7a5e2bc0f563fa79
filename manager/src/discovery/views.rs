//! Pure: the views of all nodes, updated from snapshot to snapshot.
//!
//! A view has two parts. Settings, peers, networks, services and backends depend only on the set of
//! the node's networks: nodes with the same networks share this part. The second part holds the
//! node's own tasks. A newer snapshot costs time only for its differences, once per set of networks
//! and not per node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::labels::traefik;
use swarmnet_model::network::encryption::EncryptionScope;
use swarmnet_model::service::image_name::registry;
use swarmnet_model::{
    Item, ItemKey, NetworkId, Node, NodeDescription, NodeId, NodeReason, NodeState, NodeView,
    Service, ServiceId, Tables, Task, TaskId, TaskState, policy, view,
};

use super::peers::{WantedFacts, peers};
use super::{plan, port_versions};
use crate::discovery::registry_logins::RegistryLogins;

/// Networks of a node.
type NetworkSet = BTreeSet<NetworkId>;

/// Views of all nodes.
#[derive(Clone, Debug)]
pub struct NodeViews {
    tables: Arc<Tables>,
    /// Encrypted parts of `tables`; finding them takes a walk over all networks.
    scope: EncryptionScope,
    /// Facts that the services of `tables` ask for.
    wanted: WantedFacts,
    /// Assigned tasks by node.
    by_node: BTreeMap<NodeId, BTreeSet<TaskId>>,
    /// Standalone containers by node.
    attached: BTreeMap<NodeId, BTreeSet<TaskId>>,
    /// Tasks that must stop and have not.
    stopping: BTreeSet<TaskId>,
    withdrawn: BTreeSet<TaskId>,
    logins: RegistryLogins,
    shared: BTreeMap<NetworkSet, NodeView>,
    own: BTreeMap<NodeId, OwnView>,
}

/// Part of a view for a node alone.
#[derive(Clone, Debug, Default)]
struct OwnView {
    networks: NetworkSet,
    tasks: NodeView,
}

/// View of a node, in two parts without a common key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ViewParts {
    pub shared: NodeView,
    pub own: NodeView,
}

impl ViewParts {
    /// True if both are the same view by pointer: a cheap check that succeeds for most nodes.
    pub fn is_same(&self, other: &Self) -> bool {
        self.shared.ptr_eq(&other.shared) && self.own.ptr_eq(&other.own)
    }
}

/// Items that a newer snapshot changes.
#[derive(Default)]
struct ChangedItems {
    items: BTreeSet<ItemKey>,
    peers: bool,
    /// Nodes with changed tasks, and these tasks.
    nodes: BTreeMap<NodeId, BTreeSet<TaskId>>,
    /// Nodes whose set of networks may differ. Most changes of a task are reports of its state.
    networks_of: BTreeSet<NodeId>,
}

impl Default for NodeViews {
    fn default() -> Self {
        Self {
            tables: Arc::default(),
            scope: EncryptionScope::Nothing,
            wanted: WantedFacts::default(),
            by_node: BTreeMap::new(),

            attached: BTreeMap::new(),
            stopping: BTreeSet::new(),
            withdrawn: BTreeSet::new(),
            logins: RegistryLogins::default(),
            shared: [(NetworkSet::new(), NodeView::new())].into(),
            own: BTreeMap::new(),
        }
    }
}

impl NodeViews {
    /// Updates all views to a newer snapshot.
    pub fn follow(&mut self, tables: &Arc<Tables>) {
        if Arc::ptr_eq(&self.tables, tables) {
            return;
        }
        let old = std::mem::replace(&mut self.tables, Arc::clone(tables));
        let mut changed = ChangedItems::default();
        self.note_tasks(&old, &mut changed);
        self.note_attached(&old, &mut changed);
        self.note_services(&old, &mut changed);
        self.note_logins(&old, &mut changed);
        self.note_nodes(&old, &mut changed);
        self.note_networks(&old, &mut changed);
        self.note_encryption(&mut changed);
        // Last, because it reads which backends have changed.
        self.note_port_versions(&old, &mut changed);
        for (networks, view) in &mut self.shared {
            refresh((tables, self.scope, &self.wanted), networks, view, &changed);
        }
        for (node, tasks) in &changed.nodes {
            self.refresh_own(node, tasks);
        }
        for node in &changed.networks_of {
            self.refresh_networks(node);
        }
        if !changed.networks_of.is_empty() {
            self.share();
        }
    }

    /// Marks the tasks whose stop signal may be sent.
    pub fn withdraw(&mut self, withdrawn: &BTreeSet<TaskId>) {
        let changed: Vec<_> = self.withdrawn.symmetric_difference(withdrawn).cloned().collect();
        if changed.is_empty() {
            return;
        }
        self.withdrawn.clone_from(withdrawn);
        let mut by_node: BTreeMap<NodeId, BTreeSet<TaskId>> = BTreeMap::new();
        for task in changed {
            let node = self.tables.tasks.get(&task).and_then(|task| task.node_id.clone());
            if let Some(node) = node {
                by_node.entry(node).or_default().insert(task);
            }
        }
        for (node, tasks) in by_node {
            self.refresh_own(&node, &tasks);
        }
    }

    /// Returns the whole view of `node`.
    ///
    /// Shape: every key names its item; attachments and VIPs are limited to networks of the node.
    pub fn of(&self, node: &NodeId) -> ViewParts {
        let none = NetworkSet::new();
        let own = self.own.get(node);
        let networks = own.map_or(&none, |own| &own.networks);
        ViewParts {
            shared: self.shared.get(networks).cloned().unwrap_or_default(),
            own: own.map(|own| own.tasks.clone()).unwrap_or_default(),
        }
    }

    /// Returns the tasks of the last snapshot that must stop and have not.
    pub fn stopping(&self) -> &BTreeSet<TaskId> {
        &self.stopping
    }

    fn note_tasks(&mut self, old: &Tables, changed: &mut ChangedItems) {
        let tables = Arc::clone(&self.tables);
        for MapDifference { old, new, .. } in differences(&old.tasks, &tables.tasks) {
            let id = old.or(new).map(|task| task.id.clone());
            let id = id.expect("a difference has at least one side");
            let [before, after] = [old, new].map(|task| task.and_then(|task| place_of(task)));
            if before != after {
                self.move_task(&id, before, after);
            }
            let networks = |task: Option<&Arc<Task>>| {
                let task = task.filter(|task| place_of(task).is_some());
                plan::networks_of(task.into_iter(), std::iter::empty())
            };
            let has_left = before.is_some() && before != after;
            let networks_differ = has_left || networks(old) != networks(new);
            for node in [before, after].into_iter().flatten() {
                changed.nodes.entry(node.clone()).or_default().insert(id.clone());
                changed.networks_of.extend(networks_differ.then(|| node.clone()));
            }
            if new.is_some_and(|task| is_stopping(task)) {
                self.stopping.insert(id.clone());
            } else {
                self.stopping.remove(&id);
            }
            changed.items.insert(ItemKey::Backend(id));
        }
    }

    fn move_task(&mut self, id: &TaskId, from: Option<&NodeId>, to: Option<&NodeId>) {
        if let Some(node) = from {
            remove(&mut self.by_node, node, id);
        }
        if let Some(node) = to {
            self.by_node.entry(node.clone()).or_default().insert(id.clone());
        }
    }

    fn note_attached(&mut self, old: &Tables, changed: &mut ChangedItems) {
        let tables = Arc::clone(&self.tables);
        for MapDifference { old, new, .. } in differences(&old.attached, &tables.attached) {
            if let Some(container) = old {
                remove(&mut self.attached, &container.node_id, &container.id);
            }
            if let Some(container) = new {
                let on_node = self.attached.entry(container.node_id.clone()).or_default();
                on_node.insert(container.id.clone());
            }
            for container in [old, new].into_iter().flatten() {
                changed.networks_of.insert(container.node_id.clone());
                changed.items.insert(ItemKey::Backend(container.id.clone()));
            }
        }
    }

    fn note_services(&mut self, old: &Tables, changed: &mut ChangedItems) {
        let mut wants_other_facts = false;
        for MapDifference { old, new, .. } in differences(&old.services, &self.tables.services) {
            let Some(id) = old.or(new).map(|service| service.id.clone()) else { continue };
            let publishes =
                |service: Option<&Arc<Service>>| service.is_some_and(|s| plan::publishes(s));
            let floats = |service: Option<&Arc<Service>>| {
                service.is_some_and(|service| service.spec.options().floating.is_some())
            };
            let [old_endpoint, new_endpoint] =
                [old, new].map(|service| Some(&service?.endpoint.as_ref()?.spec));
            if publishes(old) != publishes(new)
                || floats(old) != floats(new)
                || old_endpoint != new_endpoint
            {
                let tasks = self.tables.tasks.of(&id).map(|task| task.id.clone());
                changed.items.extend(tasks.map(ItemKey::Backend));
            }
            let devices = |service: Option<&Arc<Service>>| {
                service.map(|service| service.spec.options().needed_devices()).unwrap_or_default()
            };
            if devices(old) != devices(new) {
                changed.items.insert(ItemKey::Settings);
            }
            let source = |service: Option<&Arc<Service>>| {
                service.and_then(|service| service.spec.options().egress_source)
            };
            if source(old) != source(new) {
                changed.items.insert(ItemKey::Settings);
            }
            let policy = |service: Option<&Arc<Service>>| {
                service.map(|it| policy::labels::for_nodes(&it.spec.labels))
            };
            let differs = WantedFacts::of(old) != WantedFacts::of(new);
            let has_other_policy = policy(old) != policy(new);
            // A new or removed service may change what a name in a policy means.
            if has_other_policy && self.tables.cluster.as_ref().is_some_and(|it| it.uses_policy) {
                changed.items.insert(ItemKey::Settings);
            }
            let stop_delay = |service: Option<&Arc<Service>>| {
                let labels = &service?.spec.labels;
                Some((labels.options().stop_delay, traefik::calls_tasks(labels)))
            };
            if differs || has_other_policy || stop_delay(old) != stop_delay(new) {
                self.note_tasks_of(&id, changed);
            }
            wants_other_facts |= differs;
            changed.items.insert(ItemKey::Service(id));
        }
        if old.swarm_options().publish_deny != self.tables.swarm_options().publish_deny {
            changed.items.extend(self.tables.services.keys().cloned().map(ItemKey::Service));
        }
        if wants_other_facts {
            self.wanted = WantedFacts::of(self.tables.services.values());
            changed.peers = true;
        }
    }

    /// Marks the tasks of a service, and their backends.
    fn note_tasks_of(&self, service: &ServiceId, changed: &mut ChangedItems) {
        for task in self.tables.tasks.of(service) {
            if let Some(node) = place_of(task) {
                changed.items.insert(ItemKey::Backend(task.id.clone()));
                changed.nodes.entry(node.clone()).or_default().insert(task.id.clone());
            }
        }
    }

    /// Marks the tasks whose own credentials, or whose registry's newest credentials, have changed.
    fn note_logins(&mut self, old: &Tables, changed: &mut ChangedItems) {
        let tables = Arc::clone(&self.tables);
        let (mut tasks, mut registries) = (Vec::new(), BTreeSet::new());
        for MapDifference { key, old, new } in differences(&old.services, &tables.services) {
            let [before, after] =
                [old, new].map(|it| it.and_then(|it| it.registry.current.as_ref()));
            if before != after {
                tasks.extend(tables.tasks.of(key));
            }
            registries.extend(self.logins.follow(old.map(AsRef::as_ref), new.map(AsRef::as_ref)));
        }
        let are_shared = tables.swarm_options().share_logins == Some(true);
        if std::mem::replace(&mut self.logins.are_shared, are_shared) != are_shared {
            tasks.extend(tables.tasks.values().map(AsRef::as_ref));
        } else if !registries.is_empty() {
            let is_concerned =
                |task: &&Arc<Task>| registries.contains(registry(&task.spec.container.image));
            tasks.extend(tables.tasks.values().filter(is_concerned).map(AsRef::as_ref));
        }
        for task in tasks {
            if let Some(node) = place_of(task) {
                changed.nodes.entry(node.clone()).or_default().insert(task.id.clone());
            }
        }
    }

    fn note_nodes(&self, old: &Tables, changed: &mut ChangedItems) {
        let switching_nodes = |tables: &Tables| tables.cluster.as_ref()?.switching_nodes.clone();
        changed.peers |= old.direct_routing() != self.tables.direct_routing()
            || switching_nodes(old) != switching_nodes(&self.tables);
        for MapDifference { old, new, .. } in differences(&old.nodes, &self.tables.nodes) {
            changed.peers = true;
            // Backends show whether their node is down, and host names may have placeholders for the rest.
            let placeholder_values = |node: &Arc<Node>| {
                let platform = node.description.as_ref().map(|description| {
                    let NodeDescription { hostname, os, architecture, .. } = description;
                    [hostname, os, architecture].map(String::clone)
                });
                (
                    node.status.state == NodeState::Down,
                    // A change of leader affects no backend.
                    node.status.reason.filter(|reason| *reason != NodeReason::Awaited),
                    node.is_stopping(),
                    node.has_handed_over(),
                    platform,
                )
            };
            if old.map(placeholder_values) != new.map(placeholder_values) {
                for sets in [&self.by_node, &self.attached] {
                    let tasks = old.or(new).and_then(|node| sets.get(&node.id));
                    changed
                        .items
                        .extend(tasks.into_iter().flatten().cloned().map(ItemKey::Backend));
                }
            }
        }
    }

    fn note_networks(&self, old: &Tables, changed: &mut ChangedItems) {
        for MapDifference { old, new, .. } in differences(&old.networks, &self.tables.networks) {
            let id = old.or(new).map(|network| network.id.clone());
            changed.items.extend(id.map(ItemKey::Network));
            // The ingress network is part of the settings.
            changed.items.insert(ItemKey::Settings);
        }
        if old.cluster != self.tables.cluster {
            changed.items.insert(ItemKey::Settings);
        }
    }

    /// Marks all backends if the ingress network gains or loses its encryption.
    fn note_encryption(&mut self, changed: &mut ChangedItems) {
        if !changed.items.contains(&ItemKey::Settings) {
            return;
        }
        let before = std::mem::replace(&mut self.scope, self.tables.encryption_scope());
        if before != self.scope && [before, self.scope].contains(&EncryptionScope::AllPorts) {
            changed.items.extend(self.by_node.values().flatten().cloned().map(ItemKey::Backend));
        }
    }

    /// Marks the services whose changed backends decide which version a port leads to.
    fn note_port_versions(&self, old: &Tables, changed: &mut ChangedItems) {
        // Every view has the services that publish ports.
        let Some(shared) = self.shared.get(&NetworkSet::new()) else { return };
        let mut services = Vec::new();
        for key in &changed.items {
            let ItemKey::Backend(id) = key else { continue };
            for task in [old.tasks.get(id), self.tables.tasks.get(id)].into_iter().flatten() {
                let Some(item) = view::service(shared, &task.service_id) else { continue };
                let service = self.tables.services.get(&task.service_id);
                let endpoint = service.and_then(|service| service.endpoint.as_ref());
                let outdated =
                    endpoint.and_then(|endpoint| port_versions::outdated_version(task, endpoint));
                if outdated.is_some() || !item.versions.is_empty() {
                    services.push(ItemKey::Service(task.service_id.clone()));
                }
            }
        }
        changed.items.extend(services);
    }

    fn refresh_own(&mut self, node: &NodeId, tasks: &BTreeSet<TaskId>) {
        let all = self.by_node.get(node);
        let own = self.own.entry(node.clone()).or_default();
        let there = |id: &&TaskId| all.is_some_and(|all| all.contains(*id));
        for id in tasks {
            let key = ItemKey::Task(id.clone());
            let task = Some(id).filter(there).and_then(|id| self.tables.tasks.get(id));
            let item = task.map(|task| {
                plan::assigned(&self.tables, &self.logins, task, self.withdrawn.contains(id))
            });
            put(&mut own.tasks, key, item);
        }
    }

    /// Finds the networks of a node, from all its tasks and standalone containers.
    fn refresh_networks(&mut self, node: &NodeId) {
        let own = self.own.entry(node.clone()).or_default();
        let all = self.by_node.get(node).into_iter().flatten();
        let all = all.filter_map(|id| self.tables.tasks.get(id));
        let attached = self.attached.get(node).into_iter().flatten();
        let attached = attached.filter_map(|id| self.tables.attached.get(id));
        own.networks = plan::networks_of(all, attached);
        if own.tasks.is_empty() && own.networks.is_empty() {
            self.own.remove(node);
        }
    }

    /// Makes the shared parts that nodes need, and drops unused ones.
    fn share(&mut self) {
        let mut wanted: BTreeSet<&NetworkSet> =
            self.own.values().map(|own| &own.networks).collect();
        let none = NetworkSet::new();
        wanted.insert(&none);
        self.shared.retain(|networks, _| wanted.contains(networks));
        for networks in wanted {
            if !self.shared.contains_key(networks) {
                self.shared.insert(networks.clone(), self.whole(networks));
            }
        }
    }

    fn whole(&self, networks: &NetworkSet) -> NodeView {
        let mut changed = ChangedItems { peers: true, ..ChangedItems::default() };
        changed.items.insert(ItemKey::Settings);
        changed.items.extend(networks.iter().cloned().map(ItemKey::Network));
        changed.items.extend(self.tables.services.keys().cloned().map(ItemKey::Service));
        let tasks = self.by_node.values().flatten();
        changed.items.extend(tasks.cloned().map(ItemKey::Backend));
        changed.items.extend(self.tables.attached.keys().cloned().map(ItemKey::Backend));
        let mut view = NodeView::new();
        refresh((&self.tables, self.scope, &self.wanted), networks, &mut view, &changed);
        view
    }
}

fn refresh(
    (tables, scope, wanted): (&Tables, EncryptionScope, &WantedFacts),
    networks: &NetworkSet,
    view: &mut NodeView,
    changed: &ChangedItems,
) {
    if changed.peers {
        let peers = peers(tables, wanted);
        let from = ItemKey::Peer(NodeId::from_text(""));
        let known = view.range(from..).map(|(key, _)| key);
        let known = known.take_while(|key| matches!(key, ItemKey::Peer(_)));
        let gone: Vec<_> = known.filter(|key| !peers.contains_key(*key)).cloned().collect();
        gone.iter().for_each(|key| put(view, key.clone(), None));
        peers.iter().for_each(|(key, item)| put(view, key.clone(), Some(item.clone())));
    }
    for key in &changed.items {
        put(view, key.clone(), plan::item(tables, networks, scope, key));
    }
}

/// Writes an item only if it differs: an unchanged view stays the same by pointer.
fn put(view: &mut NodeView, key: ItemKey, item: Option<Item>) {
    match item {
        Some(item) if view.get(&key) != Some(&item) => {
            view.insert(key, item);
        }
        None if view.contains_key(&key) => {
            view.remove(&key);
        }
        Some(_) | None => {}
    }
}

fn remove<K: Ord>(sets: &mut BTreeMap<K, BTreeSet<TaskId>>, key: &K, task: &TaskId) {
    if let Some(set) = sets.get_mut(key) {
        set.remove(task);
        if set.is_empty() {
            sets.remove(key);
        }
    }
}

/// Returns node and service from `Assigned` on. A global task names a node before the task has
/// addresses, and the node must not start the task yet.
fn place_of(task: &Task) -> Option<&NodeId> {
    task.node_id.as_ref().filter(|_| task.status.state >= TaskState::Assigned)
}

fn is_stopping(task: &Task) -> bool {
    (task.desired_state.is_terminal() || task.status.is_unhealthy())
        && (TaskState::Assigned..=TaskState::Running).contains(&task.status.state)
}
