//! Pure: finds tasks that wait for their volumes, lost volumes, and volumes with data on several nodes.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::STICKY_VOLUMES;
use swarmnet_model::name::short_list;
use swarmnet_model::rules::local_volumes::{self, Claim};
use swarmnet_model::rules::unnamed_data::{self, is_key};
use swarmnet_model::rules::volume_consent::{holds, required_copies};
use swarmnet_model::rules::volume_users::VolumeUsers;
use swarmnet_model::rules::volume_warnings::acceptance;
use swarmnet_model::{Node, NodeId, NodeState, Service, Tables, Task, TaskReason};

use super::slots::is_being_replaced;

/// Returns a finding for each task that waits for a volume.
pub(super) fn waits(copies: &Copies<'_>, service: &Service, tasks: &[&Task]) -> Vec<Finding> {
    let tables = copies.tables;
    let serving = tasks.iter().filter(|task| tables.serves(task));
    let serving: BTreeMap<_, _> =
        serving.filter_map(|task| Some((task.slot, tables.node_of(task)?))).collect();
    let finding = |task: &&Task| wait_finding(copies, service, task, &serving);
    tasks
        .iter()
        .filter(|task| {
            task.waits_for_volume()
                && local_volumes::holding_move(tables, task).is_none()
                && !is_being_replaced(tables, service, task)
        })
        .map(finding)
        .collect()
}

/// Returns the finding for a task that waits for a volume; `serving` has the nodes of the serving slots.
fn wait_finding(
    copies: &Copies<'_>,
    service: &Service,
    task: &Task,
    serving: &BTreeMap<u64, &Node>,
) -> Finding {
    let name = task.name();
    let err = task.status.err.as_deref().unwrap_or_default();

    let remedy = remedy(copies, service, task);
    let Some(node) = serving.get(&task.slot) else {
        let what = format!("task {name} waits for its data: {err}");
        return Finding::fault(
            FindingCode::VolumeUnavailable,
            "swarm",
            what,
            "it does not start on an empty or outdated volume",
            &remedy,
        );
    };
    let host = node.hostname();
    let availability = node.spec.availability.as_str();
    let what = format!(
        "task {name} keeps serving on {host} ({availability}), and has no successor: {err}"
    );
    Finding::warning(
        FindingCode::NoSuccessor,
        host,
        what,
        "it stops if you switch this node off",
        &remedy,
    )
}

fn remedy(copies: &Copies<'_>, service: &Service, task: &Task) -> String {
    let volumes = BTreeSet::from_iter(local_volumes::of_task(task).map(|(name, _)| name));
    let name = &service.spec.name;
    let held = holds(copies.tables, task);
    if let Some((volume, _)) = held.iter().find(|(volume, _)| !is_key(volume)) {
        return remedy_for_hold(copies, volume);
    }
    if !held.is_empty() {
        return format!("let the host join the swarm again. {}", acceptance(name));
    }
    if let Some(claim) = unnamed_data::awaited_by(copies.tables, task).first()
        && task.status.reason != Some(TaskReason::AmbiguousVolume)
    {
        return format!("{}. {}. {}", way_back(task, claim.node), acceptance(name), as_cache(name));
    }
    let Some(first) = volumes.first() else {
        return format!("docker service ps --no-trunc {name}");
    };
    if task.status.reason == Some(TaskReason::AmbiguousVolume) {
        return format!(
            "compare the copies, and specify the node with the right one: swarmnet volume accept {first} NODE"
        );
    }
    let required = required_copies(copies.tables, &copies.users, task);
    if let Some(remedy) = remedy_for_split(&required) {
        return remedy;
    }
    let current = required.first().map(|(_, home)| *home);
    let current =
        current.or_else(|| volumes.iter().find_map(|volume| copies.users.copy_of(volume, task)));
    let any =
        || copies.tables.nodes.values().find(|node| node.has_volume(first)).map(AsRef::as_ref);
    match current.or_else(any) {
        Some(home) if home.status.state == NodeState::Ready => {
            let mut awaited = required.iter().map(|(volume, _)| volume).chain(&volumes);
            let volume = awaited.find(|volume| home.has_volume(volume)).unwrap_or(first);
            let host = home.hostname();
            format!(
                "{}, or move the data: swarmnet volume move --from {host} {volume} NODE. {}. {}",
                way_back(task, home),
                acceptance(volume),
                as_cache(name)
            )
        }
        Some(home) => remedy_for_lost_node(first, home),
        None => "bring the node with the volume back".to_owned(),
    }
}

fn way_back(task: &Task, home: &Node) -> String {
    let host = home.hostname();
    if home.status.state != NodeState::Ready {
        format!("bring {host} back")
    } else if task.spec.placement.selector().may_match(home) {
        format!("let {host} take the task")
    } else {
        format!("let the constraints admit {host}")
    }
}

fn as_cache(service: &str) -> String {
    format!(
        "If the volume is only a cache: docker service update --label-add {STICKY_VOLUMES}=false {service}"
    )
}

fn remedy_for_lost_node(volume: &str, home: &Node) -> String {
    format!(
        "bring {} back, or restore a backup: swarmnet volume import {volume} NODE. {}",
        home.hostname(),
        acceptance(volume)
    )
}

fn remedy_for_hold(copies: &Copies<'_>, volume: &str) -> String {
    let nodes = copies.by_name.get(volume).into_iter().flatten();
    let nodes = nodes.filter(|node| node.status.state != NodeState::Down);
    let hosts: BTreeSet<_> =
        nodes.filter(|node| node.has_data_in(volume)).map(|node| node.hostname()).collect();
    if hosts.is_empty() {
        if let Some(home) =
            copies.users.current(volume, None).filter(|home| home.status.state == NodeState::Down)
        {
            return remedy_for_lost_node(volume, home);
        }
        return format!(
            "restore a backup: swarmnet volume import {volume} NODE. To start with an empty volume: swarmnet volume accept {volume}"
        );
    }
    format!(
        "check the data on {}, and choose a copy: swarmnet volume accept {volume} NODE. Or restore a backup: swarmnet volume import --replace {volume} NODE",
        short_list(hosts)
    )
}

/// Returns the remedy for a task whose volumes are on different nodes.
fn remedy_for_split(copies: &[(String, &Node)]) -> Option<String> {
    let is_ready = |node: &Node| node.status.state == NodeState::Ready;
    let (_, target) = copies.iter().find(|(_, node)| is_ready(node))?;
    let (volume, source) = copies.iter().find(|(_, node)| node.id != target.id)?;
    let to = target.hostname();
    Some(if is_ready(source) {
        format!(
            "bring its volumes together: swarmnet volume move --from {} {volume} {to}",
            source.hostname()
        )
    } else {
        format!(
            "bring {} back, or restore this volume, too: swarmnet volume import {volume} {to}. {}",
            source.hostname(),
            acceptance(volume)
        )
    })
}

/// Returns the remedy for a task on `host`, while another node has a copy, too.
fn choice(name: &str, host: &str, other: &str) -> String {
    format!(
        "if the task has the right data: swarmnet volume accept {name} {host}. To give it the other copy: swarmnet volume move --from {other} {name} {host}"
    )
}

/// Copies of all local volumes.
pub(super) struct Copies<'t> {
    tables: &'t Tables,
    users: VolumeUsers,
    by_name: BTreeMap<&'t str, Vec<&'t Node>>,
    /// Copies that live tasks of replicated services mount.
    mounted: BTreeSet<(String, &'t NodeId)>,
}

impl<'t> Copies<'t> {
    pub(super) fn of(tables: &'t Tables) -> Self {
        let mut copies = Self {
            tables,
            users: VolumeUsers::of(tables),
            by_name: BTreeMap::new(),
            mounted: BTreeSet::new(),
        };
        for node in tables.nodes.values() {
            for name in node.description.iter().flat_map(|description| &description.volumes.local) {
                copies.by_name.entry(name).or_default().push(node);
            }
        }
        for task in tables.tasks.values().filter(|task| task.is_live() && task.slot > 0) {
            let mounted = local_volumes::of_task(task)
                .filter_map(|(name, _)| Some((name, task.node_id.as_ref()?)));
            copies.mounted.extend(mounted);
        }
        copies
    }

    /// Returns a finding for each volume of the service whose data a task may not see.
    pub(super) fn findings(&self, service: &Service, tasks: &[&Task]) -> Vec<Finding> {
        let mut started: Vec<_> = tasks.iter().filter(|task| task.has_run()).collect();
        started.sort_by_key(|task| (task.is_live(), task.logical_time()));
        let newest: BTreeMap<_, _> = started.into_iter().map(|task| (task.slot, *task)).collect();
        let mut findings = Vec::new();
        let mut of_replicas = BTreeSet::new();
        for task in newest.into_values() {
            for Claim { name, is_exclusive, .. } in local_volumes::claims(self.tables, task) {
                if !is_exclusive {
                    of_replicas.insert(name);
                    continue;
                }
                findings.extend(
                    self.loss(task, &name)
                        .or_else(|| self.left_copy(task, &name))
                        .or_else(|| self.outdated_copy(task, &name))
                        .or_else(|| self.other_copies(task, &name)),
                );
            }
        }
        findings.extend(of_replicas.iter().filter_map(|name| self.separate_copies(service, name)));
        findings
    }

    /// Returns a finding for a task that has started without the data of a removed node.
    fn loss(&self, task: &Task, name: &str) -> Option<Finding> {
        let records = self.tables.volume_records();
        let gone = &records.loss_of(name).filter(|_| !records.held.contains_key(name))?.hostname;
        let host = self.tables.node_of(task)?.hostname();
        let what = format!(
            "task {} has started on {host} without the data of volume {name}, which was on the removed node {gone}",
            task.name()
        );
        let remedy = format!(
            "restore the data from a backup, or from the disk of {gone}. When the volume is as you want it: swarmnet volume accept {name}"
        );
        Some(Finding::fault(
            FindingCode::VolumeDataMissing,
            "swarm",
            what,
            "its clients see an empty or outdated volume",
            &remedy,
        ))
    }

    /// Returns a finding for a task that has started without data that another node still has.
    fn left_copy(&self, task: &Task, name: &str) -> Option<Finding> {
        let own = self.users.copy_of(name, task)?;
        let left = self
            .tables
            .volume_records()
            .left
            .iter()
            .find(|copy| copy.volume == name && copy.node != own.id)?;
        let source = self.tables.nodes.get(&left.node)?.hostname();
        let host = own.hostname();
        if left.is_from_restore {
            let what = format!(
                "task {} uses volume {name} on {host}, and the restored backup does not tell whether the copy on {source} is outdated",
                task.name()
            );
            return Some(Finding::fault(
                FindingCode::VolumeDataMissing,
                "swarm",
                what,
                "its clients may see an outdated volume",
                &choice(name, host, source),
            ));
        }
        let what = format!(
            "task {} has started on {host} without the data of volume {name}, which is on {source}",
            task.name()
        );
        let remedy = format!(
            "bring the data over: swarmnet volume move --from {source} {name} {host}. To continue without it: swarmnet volume accept {name}"
        );
        Some(Finding::fault(
            FindingCode::VolumeDataMissing,
            "swarm",
            what,
            "its clients see an empty or outdated volume",
            &remedy,
        ))
    }

    /// Returns a finding for a reader that has kept running while another copy became the current one.
    fn outdated_copy(&self, task: &Task, name: &str) -> Option<Finding> {
        let own = self.tables.node_of(task).filter(|_| task.is_live())?;
        self.tables.volume_records().successor(name, &own.id)?;
        let what = format!(
            "task {} reads the outdated copy of volume {name} on {}",
            task.name(),
            own.hostname()
        );
        let remedy = format!("docker service update --force {}", task.service_name);
        Some(Finding::warning(
            FindingCode::VolumeOutdated,
            "swarm",
            what,
            "it does not see the current data",
            &remedy,
        ))
    }

    fn other_copies(&self, task: &Task, name: &str) -> Option<Finding> {
        let own = self.users.copy_of(name, task)?;
        let mode = self.tables.services.get(&task.service_id)?.spec.mode;
        // The copies of added replicas have their own finding.
        if local_volumes::of_task(task)
            .any(|(own, mount)| own == name && !local_volumes::is_exclusive(mount, mode))
        {
            return None;
        }
        let selector = task.spec.placement.selector();
        // Services that constraints keep apart may use one name on purpose.
        let counts = |node: &&&Node| match self.mounted.contains(&(name.to_owned(), &node.id)) {
            true => {
                selector.may_match(node)
                    && self.tables.volume_records().successor(name, &node.id).is_none()
            }
            false => {
                node.has_data_in(name)
                    && self.tables.volume_records().successor(name, &node.id) != Some(&own.id)
            }
        };
        let others = self.by_name.get(name)?.iter().filter(|node| node.id != own.id).filter(counts);
        let others: BTreeSet<_> = others.map(|node| node.hostname()).collect();
        let first = *others.first()?;
        let host = own.hostname();
        let others = short_list(others);
        let what = format!(
            "task {} uses volume {name} on {host}, and another copy is on {others}",
            task.name()
        );
        let remedy = choice(name, host, first);
        Some(Finding::warning(
            FindingCode::VolumeOtherCopy,
            "swarm",
            what,
            "the task does not see the files of the other copy",
            &remedy,
        ))
    }

    /// Returns a finding for replicas that share a name, until a label tells that the user knows of this.
    fn separate_copies(&self, service: &Service, name: &str) -> Option<Finding> {
        let is_known = service.spec.options().sticky_volumes.is_some();
        let nodes = self.by_name.get(name).filter(|nodes| nodes.len() > 1 && !is_known)?;
        let hosts = short_list(nodes.iter().map(|node| node.hostname()).collect::<BTreeSet<_>>());
        let service = &service.spec.name;
        let what =
            format!("volume {name} of service {service} has a separate copy on each of {hosts}");
        let effect = "replicas do not see each other's files, and fail over without them";
        let remedy = format!(
            "use shared storage. To let each replica wait for its node: docker service update --label-add \
             {STICKY_VOLUMES}=true {service}; for a cache: =false"
        );
        Some(Finding::warning(FindingCode::VolumeSeparateCopies, "swarm", what, effect, &remedy))
    }
}
