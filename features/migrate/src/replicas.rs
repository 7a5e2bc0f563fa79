//! Pure: the nodes on which the replicas of services keep their files. Docker Swarm knows nothing of
//! these, so the way back has to lead each replica to its node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use swarmnet_model::migrate::AnonymousVolumes;
use swarmnet_model::name::short_list;
use swarmnet_model::rules::bind_sources;
use swarmnet_model::rules::databases::holds_database;
use swarmnet_model::rules::local_volumes::{self, Affinity};
use swarmnet_model::task::container::{Mount, MountKind};
use swarmnet_model::{
    Node, NodeId, NodeState, Service, ServiceId, ServiceMode, ServiceSpec, Tables, Task,
};

/// Paths of a host that containers mount for sockets, devices and the time.
const SYSTEM_PATHS: [&str; 7] =
    ["/run", "/var/run", "/dev", "/proc", "/sys", "/etc/localtime", "/etc/timezone"];

/// Replicas of a replicated service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicas {
    pub(super) service: String,
    /// Replicas whose node is known, by number.
    pub(super) slots: Vec<Slot>,
    /// True if the tasks write files that only their node has.
    pub(super) has_data: bool,
    /// True if the place of these files depends on the number of the slot.
    pub(super) is_per_slot: bool,
    /// Anonymous volumes of the only replica. Docker cannot give each of several replicas its own.
    pub(super) anonymous: AnonymousVolumes,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Slot {
    pub(super) number: u64,
    pub(super) node: NodeId,
    pub(super) host: String,
}

pub(super) fn is_data_path(path: &Path) -> bool {
    !SYSTEM_PATHS.iter().any(|system| path.starts_with(system))
}

/// True for the source of a bind mount that may have the data of one application.
pub(super) fn is_data_directory(source: &str) -> bool {
    is_data_path(Path::new(source)) && bind_sources::has_data(source)
}

/// True unless a volume with this driver and `device` is on the network. A `device` that is a path may be
/// shared storage, and so holds no task in swarmnet; the way back takes no such risk.
pub(super) fn is_on_node(driver: &str, device: &str) -> bool {
    matches!(driver, "" | "local")
        && (device.is_empty() || device.starts_with('/') && !device.starts_with("//"))
}

fn has_data(mount: &Mount) -> bool {
    !mount.read_only
        && match &mount.kind {
            MountKind::Bind { .. } => is_data_path(Path::new(&mount.source)),
            MountKind::Volume { driver, .. } => {
                !mount.source.is_empty()
                    && driver.as_ref().is_none_or(|it| {
                        is_on_node(&it.name, it.options.get("device").map_or("", String::as_str))
                    })
            }
            MountKind::Tmpfs { .. } | MountKind::Image { .. } | MountKind::Npipe => false,
        }
}

/// Returns the replicas of all replicated services.
pub fn of(tables: &Tables) -> Vec<Replicas> {
    let describe = |(service, nodes): (&Service, BTreeMap<u64, &Node>)| {
        let data = || service.spec.task.container.mounts.iter().filter(|mount| has_data(mount));
        let slot = |(number, node): (u64, &Node)| Slot {
            number,
            node: node.id.clone(),
            host: node.hostname().to_owned(),
        };
        Replicas {
            service: service.spec.name.clone(),
            slots: nodes.into_iter().map(slot).collect(),
            has_data: data().next().is_some(),
            is_per_slot: data().any(|mount| mount.source.contains(".Task.Slot")),
            anonymous: AnonymousVolumes::new(),
        }
    };
    nodes_of_slots(tables).map(describe).collect()
}

/// Returns each replicated service with the last node of each slot.
fn nodes_of_slots(tables: &Tables) -> impl Iterator<Item = (&Service, BTreeMap<u64, &Node>)> {
    let mut tasks: Vec<&Task> = tables.tasks.values().map(AsRef::as_ref).collect();
    tasks.sort_by_key(|task| (task.is_live(), task.logical_time()));
    let mut slots: BTreeMap<&ServiceId, BTreeMap<u64, &Node>> = BTreeMap::new();
    for task in tasks {
        if let Some(node) = task.last_node().and_then(|id| tables.nodes.get(id)) {
            slots.entry(&task.service_id).or_default().insert(task.slot, node);
        }
    }
    let services = tables
        .services
        .values()
        .filter(|it| !it.pending_delete && matches!(it.spec.mode, ServiceMode::Replicated { .. }));
    services.map(move |service| {
        let recorded = || {
            local_volumes::mounts(&service.spec.task.container).find_map(|mount| {
                let node = tables
                    .nodes
                    .values()
                    .find(|node| node.volume_uses.contains_key(&mount.source))?;
                Some([(1, &**node)].into())
            })
        };
        (&**service, slots.remove(&service.id).or_else(recorded).unwrap_or_default())
    })
}

/// Returns the notes about data that a user reads before the migration, given the tables after it.
pub(super) fn notes(tables: &Tables) -> Vec<String> {
    let mut notes = Vec::new();
    for (Service { spec, .. }, slots) in
        nodes_of_slots(tables).filter(|(_, slots)| !slots.is_empty())
    {
        let hosts = |is_chosen: fn(&Node) -> bool| {
            short_list(
                slots
                    .values()
                    .filter(|it| is_chosen(it))
                    .map(|it| it.hostname())
                    .collect::<BTreeSet<_>>(),
            )
        };
        let (name, all, left_out) =
            (&spec.name, hosts(|_| true), hosts(|node| node.status.state == NodeState::Down));
        let mut volumes = local_volumes::mounts(&spec.task.container);
        let sticky = volumes
            .find(|mount| local_volumes::affinity(mount, spec, tables) == Affinity::Required);
        let data = spec.task.container.mounts.iter().find(|mount| has_data(mount));
        notes.push(match (sticky.map(|it| &it.source), data.map(|it| &it.source), left_out.is_empty()) {
            (Some(volume), _, true) => format!(
                "{name} keeps data in the volume {volume} on {all}, and starts there again. From now on it \
                 waits for a failed node, unless the volume is on shared storage"
            ),
            (Some(volume), _, false) => format!("{name} keeps data in the volume {volume} on {left_out}, and waits until that node has migrated"),
            (None, Some(source), false) => format!("{name} may start on another node, without its files in {source} on {left_out}"),
            (None, ..) => match unnamed_data(spec) {
                Some(place) if left_out.is_empty() => format!(
                    "{name} keeps data in {place} on {all}. From now on it waits for a failed node, unless the \
                     data is on shared storage"
                ),
                Some(_) | None => continue,
            },
        });
    }
    notes
}

/// Describes the first bind mount or anonymous volume in a spec that makes a task wait for its node.
fn unnamed_data(spec: &ServiceSpec) -> Option<String> {
    let container = &spec.task.container;
    let sticky = spec.options().sticky_volumes;
    let is_single = matches!(spec.mode, ServiceMode::Replicated { replicas: 1 });
    let mut written = container.mounts.iter().filter(|mount| !mount.read_only);
    let place = written.find_map(|mount| {
        let is_database = holds_database(container, &mount.target, false);
        if let Some(path) = local_volumes::host_path(mount) {
            let waits =
                is_single && is_data_directory(path) && (is_database || sticky == Some(true));
            return waits.then(|| path.to_owned());
        }
        let is_anonymous =
            matches!(mount.kind, MountKind::Volume { .. }) && mount.source.is_empty();
        (is_anonymous && is_database).then(|| format!("an anonymous volume at {}", mount.target))
    });
    place.filter(|_| sticky != Some(false))
}

impl Replicas {
    /// Takes the volumes of the only replica from the anonymous volumes of a node.
    pub(super) fn add_anonymous(
        &mut self,
        node: &NodeId,
        by_task: &BTreeMap<String, AnonymousVolumes>,
    ) {
        if let [slot] = self.slots.as_slice()
            && slot.node == *node
            && let Some(volumes) = by_task.get(&format!("{}.{}", self.service, slot.number))
        {
            (self.anonymous, self.has_data) = (volumes.clone(), true);
            self.anonymous.retain(|_, name| local_volumes::is_anonymous(name));
        }
    }

    /// Holds the only replica at 0 if its node did not report its anonymous volumes. Docker would start
    /// the replica with empty ones, on any node.
    pub(super) fn note_silent_node(&mut self, node: &NodeId) {
        if let [slot] = self.slots.as_slice()
            && slot.node == *node
        {
            self.has_data = true;
            self.slots.clear();
        }
    }

    /// Tells the user what the way back does with a service that has data.
    pub(crate) fn note(&self) -> Option<String> {
        let (name, hosts) = (
            &self.service,
            short_list(self.slots.iter().map(|it| &it.host).collect::<BTreeSet<_>>()),
        );
        let mounts =
            if self.anonymous.is_empty() { "" } else { ", and mounts of its anonymous volumes" };
        self.has_data.then(|| match self.slots.len() {
            0 => format!("{name} may have data on an unknown or unreachable node: it is held at 0 replicas until you scale it"),
            1 => format!("{name} has data on {hosts}: it gets a constraint for this node{mounts}"),
            _ => format!("{name} has data on {hosts}: it is held at 0 replicas, and each replica starts when its node is back"),
        })
    }

    /// Returns the slots whose replica may start next, given the nodes of the replicas that have started.
    pub(super) fn next_slots(&self, started: &[&str]) -> Vec<&Slot> {
        let mut left: Vec<_> = self.slots.iter().collect();
        if self.is_per_slot {
            // Docker gives a new replica the lowest free number.
            left.retain(|slot| usize::try_from(slot.number) == Ok(started.len() + 1));
            return left;
        }
        for node in started {
            if let Some(index) = left.iter().position(|slot| slot.node.as_str() == *node) {
                left.remove(index);
            }
        }
        left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_and_network_storage_are_no_data_of_a_node() {
        let paths = ["/srv/db", "/runner", "/var/run/docker.sock"];
        assert_eq!(paths.map(|path| is_data_path(Path::new(path))), [true, true, false]);
        let devices = ["", "/srv/db", ":/export", "//nas/share"];
        assert_eq!(devices.map(|device| is_on_node("local", device)), [true, true, false, false]);
    }

    #[test]
    fn a_node_cannot_add_a_named_volume_to_a_service() {
        let node = NodeId::from_text("a");
        let slots = vec![Slot { number: 1, node: node.clone(), host: String::new() }];
        let mut replicas = Replicas { service: "db".to_owned(), slots, ..Replicas::default() };
        let own = ("/data".to_owned(), "a".repeat(64));
        let answer = [own.clone(), ("/etc".to_owned(), "payroll".to_owned())].into();
        replicas.add_anonymous(&node, &[("db.1".to_owned(), answer)].into());
        assert_eq!(replicas.anonymous, [own].into());
    }

    #[test]
    fn the_only_replica_on_a_silent_node_is_held() {
        let node = NodeId::from_text("a");
        let slots = vec![Slot { number: 1, node: node.clone(), host: String::new() }];
        let mut replicas = Replicas { service: "db".to_owned(), slots, ..Replicas::default() };
        replicas.note_silent_node(&NodeId::from_text("b"));
        assert_eq!(replicas.note(), None);
        replicas.note_silent_node(&node);
        assert!(replicas.note().unwrap().contains("held at 0 replicas"));
    }

    #[test]
    fn only_a_volume_per_slot_fixes_the_order_of_replicas() {
        let slot = |(number, node): (u64, &str)| Slot {
            number,
            node: NodeId::from_text(node),
            host: String::new(),
        };
        let next = |is_per_slot, started: &[&str]| {
            let replicas = Replicas {
                slots: [(1, "a"), (2, "a"), (4, "b")].map(slot).into(),
                is_per_slot,
                ..Replicas::default()
            };
            replicas.next_slots(started).iter().map(|slot| slot.number).collect::<Vec<_>>()
        };
        assert_eq!(
            [next(false, &["a"]), next(true, &["a"]), next(true, &["a", "a"])],
            [vec![2, 4], vec![2], vec![]]
        );
    }
}
