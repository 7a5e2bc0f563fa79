//! Pure: numbers of nodes, services and backends in the BPF maps.
//!
//! Numbers are local to this node. They are written to disk before a map holds them. So a restart
//! finds the same numbers, and `swarmnet debug` can name the entries of the maps.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize, Serializer};
use swarmnet_model::view::port_versions::PortVersion;
use swarmnet_model::{NetworkId, NodeId, ServiceId, TaskId};

use crate::dataplane::map_entries::sorted_map::SortedMap;

/// Indexes of map `nodes` for the clear tunnel; index 0 is this node.
pub const NODES_MAX: u32 = swarmnet_ebpf::abi::NODE_ENCRYPTED;
/// Size of map `svc`; index 0 is never used.
pub const SERVICES_MAX: u32 = 16_384;

/// Owner of a service index; serialized as text for use as the key of a JSON object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum ServiceKey {
    /// VIP of a service on a network.
    Vip(ServiceId, NetworkId),
    /// The published ports of a service.
    Mesh(ServiceId),
    /// The published ports that lead only to one version of a service.
    Version(ServiceId, PortVersion),
    /// The host-mode ports of one task.
    Host(TaskId),
}

impl From<ServiceKey> for String {
    fn from(key: ServiceKey) -> Self {
        match key {
            ServiceKey::Vip(service, network) => {
                ["vip", service.as_str(), network.as_str()].join(" ")
            }
            ServiceKey::Mesh(service) => format!("mesh {service}"),
            ServiceKey::Version(service, version) => format!("version {service} {version}"),
            ServiceKey::Host(task) => format!("host {task}"),
        }
    }
}

impl TryFrom<String> for ServiceKey {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parts: Vec<_> = text.split(' ').collect();
        match parts.as_slice() {
            ["vip", service, network] => {
                Ok(Self::Vip(ServiceId::from_text(*service), NetworkId::from_text(*network)))
            }
            ["mesh", service] => Ok(Self::Mesh(ServiceId::from_text(*service))),
            ["version", service, version] if let Ok(version) = version.parse() => {
                Ok(Self::Version(ServiceId::from_text(*service), version))
            }
            ["host", task] => Ok(Self::Host(TaskId::from_text(*task))),
            _ => Err(format!("{text} names no service")),
        }
    }
}

/// Owner of a backend id: a task on one network (VNI), or in the mesh (VNI 0).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct BackendKey {
    pub task: TaskId,
    pub vni: u32,
}

impl Serialize for BackendKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{} {}", self.task, self.vni))
    }
}

impl TryFrom<String> for BackendKey {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parsed = text.split_once(' ').and_then(|(task, vni)| {
            Some(Self { task: TaskId::from_text(task), vni: vni.parse().ok()? })
        });
        parsed.ok_or_else(|| format!("{text} names no backend"))
    }
}

/// Nodes, services and backends that need a number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NumberedKeys<B = Vec<BackendKey>> {
    pub nodes: BTreeSet<NodeId>,
    pub services: BTreeSet<ServiceKey>,
    /// A sorted list, or an iterator in any order.
    pub backends: B,
}

/// Numbers that were given on this node since it booted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbers {
    pub boot_id: String,
    pub nodes: BTreeMap<NodeId, u32>,
    pub services: BTreeMap<ServiceKey, u32>,
    pub backends: BTreeMap<BackendKey, u32>,
    /// Node index that was given last. After the highest index, the search starts again with freed
    /// ones: flows remember the index of a node for hours.
    #[serde(default)]
    pub last_node: u32,
    /// Service index that was given last; searched like node indexes.
    pub last_service: u32,
    /// Highest backend id so far. Ids are never given twice, because flows remember them.
    pub last_backend: u32,
}

/// Change of the numbers: one line that is appended to the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NumberChange {
    Node(NodeId, u32),
    Service(ServiceKey, u32),
    Backend(BackendKey, u32),
    ForgetNode(NodeId),
    ForgetService(ServiceKey),
    ForgetBackend(BackendKey),
}

/// Changes that are written and applied together. New services and backends can be very many, so they
/// have lists of their own, in the order in which their numbers were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NumberChanges {
    pub entries: Vec<NumberChange>,
    pub services: Vec<(ServiceKey, u32)>,
    pub backends: Vec<(BackendKey, u32)>,
}

impl NumberChanges {
    pub fn count(&self) -> usize {
        self.entries.len() + self.services.len() + self.backends.len()
    }
}

/// Changes that give a number to all keys without one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingNumbers {
    pub changes: NumberChanges,
    /// Count of nodes and services for which no number is left.
    pub without_room: usize,
}

impl<B: Iterator<Item = BackendKey>> NumberedKeys<B> {
    pub fn sorted(self) -> NumberedKeys {
        let mut backends: Vec<_> = self.backends.collect();
        backends.sort_unstable();
        backends.dedup();
        NumberedKeys { nodes: self.nodes, services: self.services, backends }
    }
}

impl NumberedKeys {
    fn has_backend(&self, key: &BackendKey) -> bool {
        self.backends.binary_search(key).is_ok()
    }

    /// Returns the keys that are not in `other`.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        Self {
            nodes: self.nodes.difference(&other.nodes).cloned().collect(),
            services: self.services.difference(&other.services).cloned().collect(),
            backends: self.backends.iter().filter(|key| !other.has_backend(key)).cloned().collect(),
        }
    }
}

impl MissingNumbers {
    /// Gives a free index to each wanted key that has none.
    fn give<K: Clone + Ord>(
        &mut self,
        wanted: &BTreeSet<K>,
        given: &BTreeMap<K, u32>,
        mut free: impl Iterator<Item = u32>,
    ) -> Vec<(K, u32)> {
        let mut added = Vec::new();
        for key in wanted.iter().filter(|key| !given.contains_key(*key)) {
            match free.next() {
                Some(index) => added.push((key.clone(), index)),
                None => self.without_room += 1,
            }
        }
        added
    }
}

impl Numbers {
    /// Returns new numbers for the keys that have none. If the numbers are used up, a key stays
    /// without one. A backend that is wanted twice keeps its second id.
    pub fn missing(
        &self,
        wanted: NumberedKeys<impl IntoIterator<Item = BackendKey>>,
    ) -> MissingNumbers {
        let mut missing = MissingNumbers::default();
        // A stored file may lack the last node.
        let last_node = if self.last_node == 0 { self.highest_node() } else { self.last_node };
        let nodes = free_indexes(&self.nodes, last_node, NODES_MAX);
        for (node, index) in missing.give(&wanted.nodes, &self.nodes, nodes) {
            missing.changes.entries.push(NumberChange::Node(node, index));
        }
        let services = free_indexes(&self.services, self.last_service, SERVICES_MAX);
        missing.changes.services = missing.give(&wanted.services, &self.services, services);
        let backends = &mut missing.changes.backends;
        let wanted = wanted.backends.into_iter();
        let (_, wanted_max) = wanted.size_hint();
        backends.reserve(wanted_max.unwrap_or_default().saturating_sub(self.backends.len()));
        let mut last = self.last_backend;
        for backend in wanted {
            if !self.backends.contains_key(&backend) && last < swarmnet_ebpf::abi::SLOT_SEED - 1 {
                last += 1;
                backends.push((backend, last));
            }
        }
        missing
    }

    /// Applies changes, in order.
    pub fn take_all(&mut self, changes: NumberChanges) {
        for entry in &changes.entries {
            self.take(entry);
        }
        if let Some((_, index)) = changes.services.last() {
            self.last_service = *index;
        }
        if let Some((_, id)) = changes.backends.last() {
            self.last_backend = self.last_backend.max(*id);
        }
        insert_all(&mut self.services, changes.services);
        insert_all(&mut self.backends, changes.backends);
    }

    /// Applies a change.
    pub fn take(&mut self, entry: &NumberChange) {
        match entry {
            NumberChange::Node(node, index) => {
                self.last_node = *index;
                self.nodes.insert(node.clone(), *index);
            }
            NumberChange::Service(key, index) => {
                self.last_service = *index;
                self.services.insert(key.clone(), *index);
            }
            NumberChange::Backend(key, id) => {
                self.last_backend = self.last_backend.max(*id);
                self.backends.insert(key.clone(), *id);
            }
            NumberChange::ForgetNode(node) => {
                self.nodes.remove(node);
            }
            NumberChange::ForgetService(key) => {
                self.services.remove(key);
            }
            NumberChange::ForgetBackend(key) => {
                self.backends.remove(key);
            }
        }
    }

    /// Returns the changes that forget the nodes, services and backends of `gone`.
    pub fn forgotten(&self, gone: &NumberedKeys) -> Vec<NumberChange> {
        let nodes = gone.nodes.iter().filter(|node| self.nodes.contains_key(*node));
        let nodes = nodes.cloned().map(NumberChange::ForgetNode);
        let services = gone.services.iter().filter(|key| self.services.contains_key(*key));
        let backends = gone.backends.iter().filter(|key| self.backends.contains_key(*key));
        let services = services.cloned().map(NumberChange::ForgetService);
        nodes.chain(services).chain(backends.cloned().map(NumberChange::ForgetBackend)).collect()
    }

    /// Returns the keys with a number that are neither in `wanted` nor in a map.
    pub fn unwanted(
        &self,
        wanted: &NumberedKeys,
        nodes_held: &BTreeMap<u32, impl Sized>,
        services_held: &BTreeMap<u32, impl Sized>,
        backends_held: &SortedMap<u32, impl Copy + PartialEq>,
    ) -> NumberedKeys {
        let services = self.services.iter().filter(|(key, index)| {
            !wanted.services.contains(key) && !services_held.contains_key(index)
        });
        let backends = self
            .backends
            .iter()
            .filter(|(key, id)| !wanted.has_backend(key) && !backends_held.contains_key(id));
        let nodes = self
            .nodes
            .iter()
            .filter(|(key, index)| !wanted.nodes.contains(key) && !nodes_held.contains_key(index));
        NumberedKeys {
            nodes: nodes.map(|(key, _)| key.clone()).collect(),
            services: services.map(|(key, _)| key.clone()).collect(),
            backends: backends.map(|(key, _)| key.clone()).collect(),
        }
    }

    /// Skips numbers that the maps hold although the file does not know them.
    pub fn skip_held(&mut self, services: &BTreeSet<u32>, backends: &BTreeSet<u32>) {
        self.last_service = self.last_service.max(services.last().copied().unwrap_or_default());
        self.last_backend = self.last_backend.max(backends.last().copied().unwrap_or_default());
    }

    /// Returns the highest node index that a map may hold.
    pub fn highest_node(&self) -> u32 {
        self.nodes.values().copied().max().unwrap_or_default().max(self.last_node)
    }

    /// Returns the highest service index that a map may hold.
    pub fn highest_service(&self) -> u32 {
        self.services.values().copied().max().unwrap_or_default().max(self.last_service)
    }
}

/// Returns the free indexes after the last one given, then those before: a freed index rests as long
/// as possible.
fn free_indexes<K>(given: &BTreeMap<K, u32>, last: u32, max: u32) -> impl Iterator<Item = u32> {
    let fresh = (last.saturating_add(1))..max;
    let again = 1..=last.min(max - 1);
    let used = LazyCell::new(|| given.values().copied().collect::<BTreeSet<_>>());
    fresh.chain(again).filter(move |index| !used.contains(index))
}

fn insert_all<K: Ord>(map: &mut BTreeMap<K, u32>, entries: Vec<(K, u32)>) {
    if entries.len() <= map.len() {
        map.extend(entries);
    } else {
        // Collecting a map from a list is much faster than inserting each entry.
        map.append(&mut entries.into_iter().collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(services: &[&str], backends: &[&str]) -> NumberedKeys {
        NumberedKeys {
            nodes: BTreeSet::new(),
            services: services.iter().map(|s| ServiceKey::Mesh(ServiceId::from_text(*s))).collect(),
            backends: backends
                .iter()
                .map(|t| BackendKey { task: TaskId::from_text(*t), vni: 0 })
                .collect(),
        }
    }

    fn assign(numbers: &mut Numbers, wanted: &NumberedKeys) {
        numbers.take_all(numbers.missing(wanted.clone()).changes);
    }

    fn forget(numbers: &mut Numbers, wanted: &NumberedKeys, services: &[u32], backends: &[u32]) {
        let held = |of: &[u32]| of.iter().map(|number| (*number, ())).collect::<BTreeMap<_, _>>();
        let gone = numbers.unwanted(wanted, &held(&[]), &held(services), &held(backends).into());
        numbers.forgotten(&gone).iter().for_each(|entry| numbers.take(entry));
    }

    #[test]
    fn a_number_stays_and_a_freed_backend_id_never_returns() {
        let mut numbers = Numbers::default();
        assign(&mut numbers, &wanted(&["s"], &["a", "b"]));
        let before = numbers.clone();
        assign(&mut numbers, &wanted(&["s"], &["b"]));
        assert_eq!(numbers, before);
        forget(&mut numbers, &wanted(&["s"], &["b"]), &[], &[]);
        assign(&mut numbers, &wanted(&["s"], &["a", "b"]));
        assert_eq!(numbers.backends.values().copied().collect::<Vec<_>>(), [3, 2]);
    }

    #[test]
    fn services_above_the_last_number_are_not_lost_when_numbers_force_new_cluster() {
        let mut numbers = Numbers { last_service: SERVICES_MAX - 3, ..Numbers::default() };
        assign(&mut numbers, &wanted(&["a", "b"], &[]));
        assign(&mut numbers, &wanted(&["a", "b", "c"], &[]));
        assert_eq!(numbers.services.values().copied().collect::<Vec<_>>(), [16_382, 16_383, 1]);
        assert_eq!((numbers.last_service, numbers.highest_service()), (1, 16_383));
    }

    #[test]
    fn the_index_of_a_node_that_left_is_given_again_after_all_others() {
        let node = |number: u32| NodeId::from_text(format!("n{number}"));
        let wanted = |number| NumberedKeys { nodes: [node(number)].into(), ..Default::default() };
        let mut numbers = Numbers::default();
        for number in 1..2 * NODES_MAX {
            assign(&mut numbers, &wanted(number));
            assert_eq!(numbers.nodes[&node(number)], (number - 1) % (NODES_MAX - 1) + 1);
            forget(&mut numbers, &wanted(number), &[], &[]);
            assert_eq!(numbers.nodes.len(), 1, "only the present node has a number");
        }
    }

    #[test]
    fn a_number_is_kept_while_a_map_uses_it() {
        let mut numbers = Numbers::default();
        assign(&mut numbers, &wanted(&["s"], &["a"]));
        forget(&mut numbers, &NumberedKeys::default(), &[1], &[1]);
        assert_eq!((numbers.services.len(), numbers.backends.len()), (1, 1));
    }

    #[test]
    fn numbers_survive_json() {
        let mut numbers = Numbers::default();
        assign(&mut numbers, &wanted(&["s"], &["a"]));
        let vip = ServiceKey::Vip(ServiceId::from_text("s"), NetworkId::from_text("n"));
        numbers.services.insert(vip, 9);
        numbers.services.insert(ServiceKey::Version(ServiceId::from_text("s"), u64::MAX), 10);
        let text = serde_json::to_string(&numbers).unwrap();
        assert_eq!(serde_json::from_str::<Numbers>(&text).unwrap(), numbers);
    }

    #[test]
    fn services_beyond_the_last_index_are_counted_not_lost_in_silence() {
        let numbers = Numbers { last_service: SERVICES_MAX - 1, ..Numbers::default() };
        let services: BTreeMap<_, _> = (2..SERVICES_MAX)
            .map(|index| (ServiceKey::Mesh(ServiceId::from_text(index.to_string())), index))
            .collect();
        let numbers = Numbers { services, ..numbers };
        let missing = numbers.missing(wanted(&["a", "b", "c"], &[]));
        assert_eq!((missing.changes.count(), missing.without_room), (1, 2));
    }

    #[test]
    fn changes_that_are_made_twice_end_in_the_same_numbers() {
        let mut numbers = Numbers::default();
        let changes = numbers.missing(wanted(&["s", "t"], &["a", "b"])).changes;
        let mut at_once = Numbers::default();
        at_once.take_all(changes.clone());
        let mut entries = changes.entries;
        entries.extend(
            changes.services.into_iter().map(|(key, index)| NumberChange::Service(key, index)),
        );
        entries
            .extend(changes.backends.into_iter().map(|(key, id)| NumberChange::Backend(key, id)));
        entries.iter().for_each(|entry| numbers.take(entry));
        assert_eq!(at_once, numbers);
        entries.push(NumberChange::ForgetService(ServiceKey::Mesh(ServiceId::from_text("s"))));
        entries.push(NumberChange::Service(ServiceKey::Mesh(ServiceId::from_text("s")), 3));
        entries.iter().for_each(|entry| numbers.take(entry));
        let once = numbers.clone();
        entries.iter().for_each(|entry| numbers.take(entry));
        assert_eq!(numbers, once);
        let text = serde_json::to_string(&entries).unwrap();
        assert_eq!(serde_json::from_str::<Vec<NumberChange>>(&text).unwrap(), entries);
    }
}
