//! Pure: the scope of a round, and the part of the large maps that a new view changes.
//!
//! Addresses, services and backends can be a hundred thousand entries, of which a change affects
//! ten. If the result of the last round is known, a round works on a part: the services whose items
//! differ, with all their backends. The planners are the same as for the whole maps. They get a
//! view that holds only the part, and the kernel's entries under the keys of the part.
//!
//! The whole maps are planned for at the start, after a failure, when much differs, and at
//! intervals of 10 to 60 seconds, to find changes by other programs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::difference::differences;
use swarmnet_model::labels::ServiceLabels;
use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::view::{ServiceItem, backends, services, tasks, uses_policy};
use swarmnet_model::{Item, ItemKey, NetworkId, NodeId, NodeView, ServiceId, TaskId};

use crate::dataplane::inputs::Inputs;
use crate::dataplane::inputs::numbers::{BackendKey, NumberedKeys, Numbers};
use crate::dataplane::inputs::placements::Placements;
use crate::dataplane::map_entries::read_extent::MapKeys;
use crate::dataplane::{balancer, overlay};
use crate::endpoint_journal::Endpoint;
use crate::lookup::Table;

/// Highest number of changed items in a part: beyond it, planning for the whole maps costs less.
const CHANGED_MAX: usize = 10_000;

/// State that a round reads and plans for.
#[derive(Debug)]
pub enum Scope {
    /// The host, and the whole large maps.
    Full,
    /// The host, and the entries that the view changes.
    HostAndChange(Box<Part>),
    /// Only the entries that the view changes. Devices, ports and settings are as the last round left them.
    ChangeOnly(Box<Part>),
}

/// Change of the view, with the inputs that it concerns.
#[derive(Debug)]
pub struct Part {
    pub inputs: PartialInputs,
    pub change: ViewChange,
}

impl Scope {
    /// Returns the scope of a round that does not read the host; `None` if the change needs that.
    pub fn without_host(settled: &SettledView, inputs: &Inputs) -> Option<Self> {
        let change = settled.change(&inputs.view)?;
        if change.host || !settled.has_same_endpoints(inputs) {
            return None;
        }
        Part::new(settled, inputs, change).map(Self::ChangeOnly)
    }

    /// Returns the scope of a round that has read the host.
    pub fn with_host(settled: Option<&SettledView>, inputs: &Inputs) -> Self {
        let part =
            settled.and_then(|settled| Part::new(settled, inputs, settled.change(&inputs.view)?));
        part.map_or(Self::Full, Self::HostAndChange)
    }

    pub fn includes_host(&self) -> bool {
        matches!(self, Self::Full | Self::HostAndChange(_))
    }

    pub fn includes_policy(&self) -> bool {
        match self {
            Self::Full | Self::HostAndChange(_) => true,
            Self::ChangeOnly(part) => part.change.policy,
        }
    }

    /// Returns the part of the large maps; `None` for the whole maps.
    pub fn part(&self) -> Option<&PartialInputs> {
        match self {
            Self::Full => None,
            Self::HostAndChange(part) | Self::ChangeOnly(part) => Some(&part.inputs),
        }
    }

    /// Returns the inputs with only those services and backends that the round covers.
    pub fn covered<'a>(&'a self, inputs: &'a Inputs) -> &'a Inputs {
        self.part().map_or(inputs, |part| &part.new)
    }

    /// Returns the objects that need a number in this round.
    pub fn wanted(
        &self,
        inputs: &Inputs,
        placements: &Placements,
    ) -> NumberedKeys<impl Iterator<Item = BackendKey>> {
        let mut wanted = placements.wanted(self.covered(inputs));
        // A change of the nodes always makes a round read the host.
        if self.includes_host() {
            wanted.nodes = inputs.other_nodes();
        }
        wanted
    }

    pub fn set_numbers(&mut self, numbers: &Arc<Numbers>) {
        if let Self::HostAndChange(part) | Self::ChangeOnly(part) = self {
            part.inputs.new.numbers = Arc::clone(numbers);
            part.inputs.old.numbers = Arc::clone(numbers);
        }
    }
}

impl Part {
    fn new(settled: &SettledView, inputs: &Inputs, change: ViewChange) -> Option<Box<Self>> {
        let inputs = settled.partial(inputs, &change)?;
        Some(Box::new(Self { inputs, change }))
    }
}

/// View and inputs that the large maps hold.
#[derive(Clone, Debug)]
pub struct SettledView {
    inputs: Inputs,
    /// Items of the view that are in every part.
    common: NodeView,
    /// Sorted backends of the view, by service.
    members: Table<ServiceId, Vec<TaskId>>,
}

/// Items that differ between the view in the maps and a newer one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewChange {
    services: BTreeSet<ServiceId>,
    /// Changed backends, each with its old and its new service.
    backends: BTreeMap<TaskId, [Option<ServiceId>; 2]>,
    peers: BTreeSet<NodeId>,
    networks: BTreeSet<NetworkId>,
    /// True if the change may affect devices, ports or settings, and not only addresses and
    /// backends.
    pub host: bool,
    /// True if the change may affect the names or rules of this node's endpoints.
    pub policy: bool,
}

/// Services and backends that a round works on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ChangedPart {
    services: BTreeSet<ServiceId>,
    backends: BTreeSet<TaskId>,
}

/// Inputs with only one part of the view, as the view asks for it now (`new`) and as the maps hold
/// it (`old`).
#[derive(Clone, Debug)]
pub struct PartialInputs {
    pub new: Inputs,
    pub old: Inputs,
}

impl MapKeys {
    /// Adds the keys of a desired state.
    pub fn add(&mut self, overlay: &overlay::State, balancer: &balancer::State) {
        self.eps.extend(overlay.eps.keys());
        self.services.extend(balancer.services.keys());
        self.backends.extend(balancer.backends.keys());
    }
}

impl SettledView {
    /// Returns the state after a round that has brought the whole maps to `inputs`.
    pub fn new(inputs: Inputs, members: Table<ServiceId, Vec<TaskId>>) -> Self {
        Self { common: common_items(&inputs.view), inputs, members }
    }

    /// Updates the state after a round that has applied `change` to the maps.
    pub fn advance(&mut self, inputs: Inputs, change: &ViewChange) {
        if change.host {
            self.common = common_items(&inputs.view);
        }
        self.inputs = inputs;
        for (task, [old, new]) in &change.backends {
            if old == new {
                continue;
            }
            if let Some(old) = old
                && let Some(members) = self.members.get_mut(old)
                && let Ok(position) = members.binary_search(task)
            {
                members.remove(position);
                if members.is_empty() {
                    self.members.remove(old);
                }
            }
            if let Some(new) = new {
                let members = self.members.entry(new.clone()).or_default();
                if let Err(position) = members.binary_search(task) {
                    members.insert(position, task.clone());
                }
            }
        }
    }

    /// Returns the items that differ in a newer view; `None` if there are more than
    /// [`CHANGED_MAX`]. The time depends only on the number of differences.
    pub fn change(&self, view: &NodeView) -> Option<ViewChange> {
        if view.len().abs_diff(self.inputs.view.len()) > CHANGED_MAX {
            return None;
        }
        let mut change = ViewChange::default();
        for (number, item) in differences(&self.inputs.view, view).enumerate() {
            if number >= CHANGED_MAX {
                return None;
            }
            change.policy |= affects_policy(view, item.old, item.new);
            change.note(item.key, item.old, item.new);
        }
        Some(change)
    }

    /// True if the endpoints of this node are the same.
    pub fn has_same_endpoints(&self, inputs: &Inputs) -> bool {
        Arc::ptr_eq(&self.inputs.journal, &inputs.journal) || self.inputs.journal == inputs.journal
    }

    /// Returns the part to work on; `None` if the whole maps must be planned for.
    pub fn partial(&self, inputs: &Inputs, change: &ViewChange) -> Option<PartialInputs> {
        // The address of this node affects all entries.
        if self.inputs.node_id != inputs.node_id || change.peers.contains(&inputs.node_id) {
            return None;
        }
        let part = self.part(inputs, change);
        let restricted = |inputs: &Inputs, common: NodeView| Inputs {
            view: Arc::new(part.of(&inputs.view, common)),
            ..inputs.clone()
        };
        let now = if change.host { common_items(&inputs.view) } else { self.common.clone() };
        let old = restricted(&self.inputs, self.common.clone());
        Some(PartialInputs { new: restricted(inputs, now), old })
    }

    fn part(&self, inputs: &Inputs, change: &ViewChange) -> ChangedPart {
        let mut part = ChangedPart { services: change.services.clone(), ..ChangedPart::default() };
        for (task, services) in &change.backends {
            part.backends.insert(task.clone());
            part.services.extend(services.iter().flatten().cloned());
        }
        self.add_moved_endpoints(inputs, &mut part);
        for inputs in [&self.inputs, inputs] {
            part.add_touching(&inputs.view, change);
        }
        let members =
            part.services.iter().filter_map(|service| self.members.get(service)).flatten();
        part.backends.extend(members.cloned());
        part
    }

    /// Adds the tasks whose endpoint on this node came, went or changed, with their services.
    fn add_moved_endpoints(&self, now: &Inputs, part: &mut ChangedPart) {
        if Arc::ptr_eq(&self.inputs.journal, &now.journal)
            && Arc::ptr_eq(&self.inputs.snapshot, &now.snapshot)
        {
            return;
        }
        let before = locals(&self.inputs);
        let after = locals(now);
        let differs = |id: &&String| before.get(*id) != after.get(*id);
        let ids: BTreeSet<_> = before.keys().chain(after.keys()).copied().collect();
        for id in ids.iter().filter(|id| differs(id)) {
            let found = [before.get(*id), after.get(*id)].into_iter().flatten();
            part.add_tasks(&now.view, found.map(|(endpoint, _)| &endpoint.task));
            let found = [before.get(*id), after.get(*id)].into_iter().flatten();
            part.add_tasks(&self.inputs.view, found.map(|(endpoint, _)| &endpoint.task));
        }
    }
}

/// Returns the joined endpoints, each with the index of its device.
fn locals(inputs: &Inputs) -> BTreeMap<&String, (&Endpoint, Option<u32>)> {
    let index = |id: &str, endpoint| inputs.device_of(id, endpoint).map(|link| link.index);
    let joined = inputs.journal.joined();
    joined.map(|(id, endpoint)| (id, (endpoint, index(id, endpoint)))).collect()
}

impl ViewChange {
    fn note(&mut self, key: &ItemKey, old: Option<&Item>, new: Option<&Item>) {
        match key {
            ItemKey::Settings => self.host = true,
            ItemKey::Peer(node) => {
                self.host = true;
                self.peers.insert(node.clone());
            }
            ItemKey::Network(network) => {
                self.host = true;
                self.networks.insert(network.clone());
            }
            ItemKey::Service(service) => {
                self.host |= publishes(old) || publishes(new);
                self.services.insert(service.clone());
            }
            ItemKey::Backend(task) => {
                self.backends.insert(task.clone(), [service_of(old), service_of(new)]);
            }
            // The state of a task does not matter here, unless the task has host-mode ports.
            ItemKey::Task(_) => {
                let stays = old.is_some() && new.is_some();
                self.host |= !stays || has_host_ports(old) || has_host_ports(new);
                self.host |= task_labels(old) != task_labels(new);
            }
        }
    }
}

fn affects_policy(view: &NodeView, old: Option<&Item>, new: Option<&Item>) -> bool {
    match (old, new) {
        (Some(Item::Task(old)), Some(Item::Task(new))) => old.policy != new.policy,
        // The services on a network decide what a name in a rule means.
        (Some(Item::Service(old)), Some(Item::Service(new))) => old.networks != new.networks,
        (Some(Item::Service(_)), _) | (_, Some(Item::Service(_))) => uses_policy(view),
        (_, Some(Item::Backend(backend))) => backend.service_id.is_none(),
        _ => false,
    }
}

fn publishes(item: Option<&Item>) -> bool {
    let Some(Item::Service(ServiceItem { ports, publish, .. })) = item else { return false };
    // The rules also hold for host-mode ports, which only the service's tasks name.
    !ports.is_empty() || *publish != PublishRules::default()
}

fn task_labels(item: Option<&Item>) -> Option<&ServiceLabels> {
    if let Some(Item::Task(assigned)) = item { Some(&assigned.policy) } else { None }
}

fn has_host_ports(item: Option<&Item>) -> bool {
    let Some(Item::Task(task)) = item else { return false };
    task.task.host_ports().next().is_some()
}

fn service_of(item: Option<&Item>) -> Option<ServiceId> {
    if let Some(Item::Backend(backend)) = item { backend.service_id.clone() } else { None }
}

impl ChangedPart {
    /// Adds the services and backends on changed nodes and networks. This walks over the whole
    /// view, but such changes are rare.
    fn add_touching(&mut self, view: &NodeView, change: &ViewChange) {
        if change.peers.is_empty() && change.networks.is_empty() {
            return;
        }
        for service in services(view) {
            if service.vips.iter().any(|vip| change.networks.contains(&vip.network_id)) {
                self.services.insert(service.id.clone());
            }
        }
        for backend in backends(view) {
            let mut on = backend.attachments.iter();
            if change.peers.contains(&backend.node_id)
                || on.any(|attachment| change.networks.contains(&attachment.network_id))
            {
                self.backends.insert(backend.task_id.clone());
                self.services.extend(backend.service_id.clone());
            }
        }
    }

    fn add_tasks<'a>(&mut self, view: &NodeView, tasks: impl Iterator<Item = &'a TaskId>) {
        for task in tasks {
            let service = service_of(view.get(&ItemKey::Backend(task.clone())));
            self.backends.insert(task.clone());
            self.services.extend(service);
        }
    }

    /// Returns the part's items of a view, together with the common items.
    fn of(&self, view: &NodeView, common: NodeView) -> NodeView {
        let services = self.services.iter().cloned().map(ItemKey::Service);
        let backends = self.backends.iter().cloned().map(ItemKey::Backend);
        copied(view, services.chain(backends), common)
    }
}

/// Returns the items that every part contains: settings, peers, networks, and own tasks with
/// host-mode ports. They differ only after a change that affects the host.
fn common_items(view: &NodeView) -> NodeView {
    let first_service = ItemKey::Service(ServiceId::from_text(""));
    let common = view.range(..first_service).map(|(key, item)| (key.clone(), item.clone()));
    let own = tasks(view).filter(|task| task.task.host_ports().next().is_some());
    copied(view, own.map(|task| ItemKey::Task(task.task.id.clone())), common.collect())
}

fn copied(view: &NodeView, keys: impl Iterator<Item = ItemKey>, mut to: NodeView) -> NodeView {
    for key in keys {
        if let Some(item) = view.get(&key) {
            to.insert(key, item.clone());
        }
    }
    to
}

#[cfg(test)]
#[path = "scope_tests.rs"]
mod tests;
