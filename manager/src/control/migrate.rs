//! Pure: makes the tables of a swarm that migrates from Docker Swarm. Each object passes the checks of the call
//! that would create the object, and keeps its id.

use std::collections::BTreeMap;

use swarmnet_model::migrate::{
    Blocker, ImportedObject, ImportedService, ImportedSwarm, ImportedTask,
};
use swarmnet_model::{
    Attachment, DesiredState, FileObjectId, IdSource, NetworkId, Node, NodeState, Service,
    ServiceId, Tables, Task, TaskId, TaskState, TaskStatus, Timestamp, compat,
    rules::local_volumes,
};

use super::call::decide;
use crate::orchestrator::{goal, new_task};
use crate::scheduler::open_ports;
use crate::store::{Change, Transaction, apply};

const MIGRATED: &str = "moved over from Docker Swarm";

/// Returns the tables, and the reasons for the objects that are missing in them.
pub fn import(
    swarm: ImportedSwarm,
    tasks: &[ImportedTask],
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> (Tables, Vec<Blocker>) {
    let mut tables = Tables::default();
    let mut blockers = Vec::new();
    let mut note = |title: &str, written: Result<(), String>| {
        blockers.extend(written.err().map(|reason| Blocker::refused(title, &reason)));
    };
    let created_at = swarm.cluster.created_at;
    let cluster = Change::PutCluster { cluster: Box::new(swarm.cluster), expected: None };
    note("the swarm", write(&mut tables, created_at, vec![cluster]));
    for node in swarm.nodes {
        let (title, created_at) = (format!("node {}", node.hostname()), node.created_at);
        note(&title, write(&mut tables, created_at, vec![Change::CreateNode(Box::new(node))]));
    }
    for object in &swarm.objects {
        note(&object.title, create(&mut tables, object, ids));
    }
    for old in kept_tasks(&tables, tasks) {
        let Some(task) = task(&tables, old, ids) else { continue };
        // The order of ended tasks decides about restarts.
        let created_at = if old.state.is_terminal() { old.created_at } else { now };
        let changes = volume_uses(&tables, &task, now)
            .into_iter()
            .chain([Change::CreateTask(Box::new(task))])
            .collect();
        note(&format!("task {}", old.id), write(&mut tables, created_at, changes));
    }
    (tables, blockers)
}

fn write(tables: &mut Tables, at: Timestamp, changes: Vec<Change>) -> Result<(), String> {
    let (changed, accepted) = apply(tables, tables.version.0 + 1, &Transaction::new(at, changes));
    *tables = changed;
    accepted.map_err(|refused| refused.to_string())
}

fn create(
    tables: &mut Tables,
    object: &ImportedObject,
    ids: &mut dyn IdSource,
) -> Result<(), String> {
    let decision = decide(tables, &object.call, object.created_at, ids);
    let mut changes = decision.map_err(|error| error.message)?.changes;
    let id = object.id.as_str();
    match (changes.first_mut(), &object.service) {
        (Some(Change::CreateNetwork(network)), _) => network.id = NetworkId::from_text(id),
        (Some(Change::CreateNodeNetwork(network)), _) => network.id = NetworkId::from_text(id),
        (Some(Change::CreateFileObject(file)), _) => file.id = FileObjectId::from_text(id),
        (Some(Change::CreateService(service)), Some(state)) => restore(service, id, state.clone()),
        _ => return Err("the call creates no object".to_owned()),
    }
    write(tables, object.created_at, changes)
}

fn restore(service: &mut Service, id: &str, state: ImportedService) {
    let files = state.previous_spec.iter().flat_map(|spec| &spec.task.container.files);
    service.revisions.previous = files.map(|file| (file.object_id.clone(), 1)).collect();
    service.id = ServiceId::from_text(id);
    service.previous_spec = state.previous_spec;
    service.registry = state.registry;
    // Docker Swarm has served these ports to everybody.
    service.private_ports.clear();
    service.endpoint = Some(state.endpoint);
    service.job = state.job.or(service.job);
}

/// Returns the most advanced live task of each slot. A slot without one keeps its ended tasks, so
/// that a completed job does not run again.
fn kept_tasks<'a>(tables: &Tables, tasks: &'a [ImportedTask]) -> Vec<&'a ImportedTask> {
    let mut slots: BTreeMap<_, Vec<&ImportedTask>> = BTreeMap::new();
    for task in tasks {
        let Some(service) = tables.services.get(&task.service_id) else { continue };
        if task.job_iteration == service.job.map(|job| job.iteration) {
            let node = service.spec.mode.is_per_node().then_some(&task.node_id);
            slots.entry((&task.service_id, task.slot, node)).or_default().push(task);
        }
    }
    let kept = |slot: Vec<&'a ImportedTask>| {
        let live = slot.iter().copied().filter(|task| !task.state.is_terminal());
        live.max_by_key(|task| task.state).map_or(slot, |task| vec![task])
    };
    slots.into_values().flat_map(kept).collect()
}

/// Returns an ended task as it was, and for a live task a successor on the same node.
fn task(tables: &Tables, old: &ImportedTask, ids: &mut dyn IdSource) -> Option<Task> {
    let service = tables.services.get(&old.service_id)?;
    let mut task = new_task(tables, service, TaskId::generate(ids), old.created_at);
    (task.slot, task.node_id) = (old.slot, Some(old.node_id.clone()));
    if old.state.is_terminal() {
        let is_done = old.state == TaskState::Complete && service.job.is_some();
        task.id = old.id.clone();
        task.desired_state = if is_done { goal(service) } else { DesiredState::Shutdown };
        task.status = TaskStatus::new(old.created_at, old.state, MIGRATED);
        task.status.err.clone_from(&old.err);
        compat::unfold_task_reason(&mut task.status);
        return Some(task);
    }
    task.slot_facts.last_node = Some(old.node_id.clone());
    if tables.nodes.get(&old.node_id)?.status.state == NodeState::Down {
        // The scheduler decides whether the task waits for a node that was left out.
        return (!service.spec.mode.is_per_node()).then_some(Task { node_id: None, ..task });
    }
    // Without its addresses the task stays new, for the allocator.
    let Some(attachments) = attachments(&task, old) else { return Some(task) };
    let ingress = tables.ingress_network().filter(|_| attachments.is_empty());
    task.mesh = ingress.and_then(|network| attachment(old, &network.id, &[]));
    task.attachments = attachments;
    // The scheduler grants these things; it would not confirm a task on a paused node.
    let needs_scheduler = !task.spec.resources.reserve_generic.is_empty()
        || open_ports(&task).next().is_some()
        || tables.needs_encryption(&task);
    let state = if needs_scheduler { TaskState::Pending } else { TaskState::Assigned };
    task.status = TaskStatus::new(old.created_at, state, MIGRATED);
    Some(task)
}

/// Records the volumes of a task whose node was left out, which no running task will show.
fn volume_uses(tables: &Tables, task: &Task, now: Timestamp) -> Option<Change> {
    let id = task.slot_facts.last_node.as_ref().filter(|_| task.node_id.is_none())?;
    let mut node = Node::clone(tables.nodes.get(id)?);
    node.volume_uses.extend(local_volumes::written_by(task).map(|name| (name, now)));
    Some(Change::update_node(node))
}

fn attachments(task: &Task, old: &ImportedTask) -> Option<Vec<Attachment>> {
    task.spec.networks.iter().map(|it| attachment(old, &it.network_id, &it.aliases)).collect()
}

fn attachment(old: &ImportedTask, network: &NetworkId, aliases: &[String]) -> Option<Attachment> {
    let address = old.addresses.iter().find(|held| held.network_id == *network)?.address;
    Some(Attachment { network_id: network.clone(), address, aliases: aliases.to_vec() })
}
