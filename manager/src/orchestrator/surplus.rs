//! Pure: chooses the slots to remove when a service is scaled down, as a mirror of the scheduler.
//!
//! Slots without a node go first, then slots that do not run, then running ones. Within each group,
//! the choice is the fullest branch of the service's spread preferences, there the fullest node,
//! and there the highest slot number. Tasks that know their slot number are members of a cluster,
//! which operators retire from the last one on: then only the number counts.
//!
//! The slot with the recorded copy of a local volume goes last, even if it waits for its node.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::node::constraint::label_of;
use swarmnet_model::rules::local_volumes;
use swarmnet_model::rules::unnamed_data;
use swarmnet_model::{ContainerSpec, NodeId, ServiceSpec, Tables};

use super::slot::{Slot, SlotKey};

/// Slots on nodes with the same label value, or on a single node.
#[derive(Default)]
struct SpreadBranch<'k> {
    slots: usize,
    /// Live tasks of all services; set for a single node only.
    tasks: usize,
    children: BTreeMap<&'k str, Self>,
    /// Slots on a single node.
    own: ByKind<BTreeSet<&'k SlotKey>>,
    /// Highest slot of the branch.
    top: ByKind<Option<&'k SlotKey>>,
}

/// Three values: for slots that do not run, for slots that run, and for the slot with the data.
type ByKind<T> = [T; 3];
const IDLE: usize = 0;
const RUNNING: usize = 1;
const WITH_DATA: usize = 2;

/// Returns `count` slots to remove.
pub(super) fn surplus(
    slots: &BTreeMap<SlotKey, Slot<'_>>,
    count: usize,
    spec: &ServiceSpec,
    tables: &Tables,
) -> Vec<SlotKey> {
    if count >= slots.len() {
        return slots.keys().cloned().collect();
    }
    let original = tables.volume_records().original_replicas.get(&spec.name);
    let original = original
        .map(|original| SlotKey::Number(original.slot))
        .filter(|key| slots.contains_key(key));
    if names_slot(&spec.task.container) {
        let others = slots.keys().rev().filter(|key| Some(*key) != original.as_ref());
        return others.take(count).cloned().collect();
    }
    // The first slot is the one that a scale-up has found with its data.
    let has_database =
        |slot: &&Slot<'_>| !unnamed_data::awaited_by(tables, slot.newest()).is_empty();
    let first = || slots.values().next().filter(has_database).map(|slot| &slot.key);
    let with_data = original.as_ref().or_else(first).or_else(|| on_recorded_home(slots, tables));
    let spread = &spec.task.placement.spread;
    let unplaced =
        slots.values().rev().filter(|slot| slot.node().is_none() && Some(&slot.key) != with_data);
    let mut given_up: Vec<SlotKey> = unplaced.take(count).map(|slot| slot.key.clone()).collect();
    if given_up.len() == count {
        return given_up;
    }
    let loads = loads(tables);
    let mut root = SpreadBranch::default();
    for slot in slots.values() {
        let Some(id) = slot.node() else { continue };
        let node = tables.nodes.get(id);
        let value = |label: &String| node.map_or("", |node| label_of(node, label));
        let path: Vec<&str> = spread.iter().map(value).chain([id.as_str()]).collect();
        let kind = if Some(&slot.key) == with_data {
            WITH_DATA
        } else if slot.is_running() {
            RUNNING
        } else {
            IDLE
        };
        let tasks = loads.get(id).copied().unwrap_or_default();
        root.insert(&path, kind, &slot.key, tasks);
    }
    for kind in [IDLE, RUNNING] {
        while given_up.len() < count
            && let Some(key) = root.take(kind)
        {
            given_up.push(key.clone());
        }
    }
    given_up
}

/// Returns a slot on the node that has written the service's volumes last; a running one if there are several.
fn on_recorded_home<'s>(
    slots: &'s BTreeMap<SlotKey, Slot<'_>>,
    tables: &Tables,
) -> Option<&'s SlotKey> {
    let is_at_home = |slot: &&Slot<'_>| {
        let task = slot.newest();
        let node = slot.node().or(task.last_node()).and_then(|id| tables.nodes.get(id));
        let mut written =
            local_volumes::claims(tables, task).into_iter().filter(|claim| claim.is_written);
        node.is_some_and(|node| written.any(|claim| node.volume_uses.contains_key(&claim.name)))
    };
    slots.values().filter(is_at_home).min_by_key(|slot| !slot.is_running()).map(|slot| &slot.key)
}

/// True if a template of the container has the slot number.
fn names_slot(container: &ContainerSpec) -> bool {
    let sources = container.mounts.iter().map(|mount| &mount.source);
    container
        .hostname
        .iter()
        .chain(&container.env)
        .chain(sources)
        .any(|it| it.contains(".Task.Slot"))
}

/// Returns the number of live tasks on each node.
fn loads(tables: &Tables) -> BTreeMap<&NodeId, usize> {
    let mut loads = BTreeMap::new();
    for task in tables.tasks.values().filter(|task| task.is_live()) {
        if let Some(node) = &task.node_id {
            *loads.entry(node).or_default() += 1;
        }
    }
    loads
}

impl<'k> SpreadBranch<'k> {
    fn insert(&mut self, path: &[&'k str], kind: usize, key: &'k SlotKey, tasks: usize) {
        self.slots += 1;
        self.top[kind] = self.top[kind].max(Some(key));
        match path.split_first() {
            Some((value, rest)) => {
                self.children.entry(value).or_default().insert(rest, kind, key, tasks);
            }
            None => {
                self.own[kind].insert(key);
                self.tasks = tasks;
            }
        }
    }

    fn take(&mut self, kind: usize) -> Option<&'k SlotKey> {
        self.top[kind]?;
        let taken = if self.children.is_empty() {
            let taken = self.own[kind].pop_last();
            self.top[kind] = self.own[kind].last().copied();
            self.tasks = self.tasks.saturating_sub(1);
            taken
        } else {
            let with = self.children.values_mut().filter(|child| child.top[kind].is_some());
            let fullest = with.max_by_key(|child| (child.slots, child.tasks, child.top[kind]));
            let taken = fullest.and_then(|child| child.take(kind));
            self.top[kind] = self.children.values().filter_map(|child| child.top[kind]).max();
            taken
        };
        self.slots -= 1;
        taken
    }
}
