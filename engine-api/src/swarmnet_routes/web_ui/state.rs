//! Pure: the swarm's state for the web UI. The scripts in `engine-api/web-ui` read this JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use swarmnet_model::diagnostics::failed_update::FailedUpdate;
use swarmnet_model::policy::protection::ServicePolicy;
use swarmnet_model::rules::task_counts::TaskCounts;
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::service::stack_of;
use swarmnet_model::{
    DesiredState, Node, NodeId, NodeReason, NodeState, PublishMode, Role, Service, ServiceId,
    ServiceMode, Tables, Task, TaskState, Timestamp,
};

use crate::control_plane::RaftView;

/// Largest number of tasks in the web UI: more tasks would make a browser slow. Tasks that need
/// attention come first.
const TASKS_MAX: usize = 5_000;

#[derive(Serialize)]
pub(crate) struct State {
    swarm: Swarm,
    /// Host name of the manager that answers.
    host: String,
    time: String,
    version: String,
    managers: ManagerCount,
    nodes: Vec<NodeRow>,
    services: Vec<ServiceRow>,
    tasks: Vec<TaskRow>,
    hidden_tasks: usize,
}

#[derive(Serialize)]
struct Swarm {
    id: String,
    name: String,
}

#[derive(Serialize)]
struct ManagerCount {
    leader: Option<String>,
    reachable: usize,
    total: usize,
    quorum: usize,
}

#[derive(Serialize)]
struct NodeRow {
    id: NodeId,
    name: String,
    role: &'static str,
    leader: bool,
    address: String,
    state: &'static str,
    /// True if the node was ready under the previous leader, and has no session with this one yet.
    connecting: bool,
    availability: &'static str,
    message: String,
    engine: String,
    labels: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct ServiceRow {
    id: ServiceId,
    name: String,
    stack: Option<String>,
    mode: &'static str,
    running: u64,
    desired: u64,
    completed: u64,
    image: String,
    ports: Vec<String>,
    networks: Vec<String>,
    policy: ServicePolicy,
    update: Option<Update>,
}

#[derive(Serialize)]
struct Update {
    state: &'static str,
    message: String,
    started: String,
    completed: Option<String>,
    /// True if the update is paused, or was rolled back after the failure of a task.
    failed: bool,
}

#[derive(Serialize)]
struct TaskRow {
    id: String,
    name: String,
    service: ServiceId,
    node: Option<NodeId>,
    state: &'static str,
    desired: &'static str,
    since: String,
    error: String,
    /// True if the task matches the present spec of the service.
    current: bool,
}

/// Node, time and version that a state comes from.
pub(super) struct StateSource<'a> {
    pub(super) node: Option<&'a NodeId>,
    pub(super) now: Timestamp,
    pub(super) version: &'a str,
}

/// Builds the state of the web UI from the tables.
pub(super) fn state(tables: &Tables, raft: &RaftView, source: &StateSource<'_>) -> State {
    let name = |id: &NodeId| tables.nodes.get(id).map(|node| node.hostname().to_owned());
    let (tasks, hidden_tasks) = tasks(tables);
    let cluster = tables.cluster.as_ref();
    let total = tables.nodes.values().filter(|node| node.manager.is_some()).count();
    State {
        swarm: Swarm {
            id: cluster.map(|cluster| cluster.id.to_string()).unwrap_or_default(),
            name: "swarm".to_owned(),
        },
        host: source.node.and_then(name).unwrap_or_default(),
        time: source.now.to_string(),
        version: source.version.to_owned(),
        managers: ManagerCount {
            leader: raft.leader.as_ref().and_then(name),
            reachable: raft.reachable.values().filter(|is| **is).count(),
            total,
            quorum: total / 2 + 1,
        },
        nodes: tables.nodes.values().map(|node| node_row(node, raft)).collect(),
        services: tables
            .services
            .values()
            .filter(|service| !service.pending_delete)
            .map(|service| service_row(service, tables))
            .collect(),
        tasks,
        hidden_tasks,
    }
}

fn node_row(node: &Node, raft: &RaftView) -> NodeRow {
    let engine = node.description.as_ref().and_then(|known| known.engine_version.clone());
    NodeRow {
        id: node.id.clone(),
        name: node.hostname().to_owned(),
        role: node.spec.role.as_str(),
        leader: node.spec.role == Role::Manager && raft.leader.as_ref() == Some(&node.id),
        address: node.status.addr.to_string(),
        state: match node.status.state {
            NodeState::Ready => "ready",
            NodeState::Down => "down",
            NodeState::Disconnected => "disconnected",
            NodeState::Unknown => "unknown",
        },
        connecting: node.status.reason == Some(NodeReason::Awaited),
        availability: node.spec.availability.as_str(),
        message: node.status.message.clone(),
        engine: engine.unwrap_or_default(),
        labels: node.spec.labels.clone(),
    }
}

fn service_row(service: &Service, tables: &Tables) -> ServiceRow {
    let counts = TaskCounts::of(service, tables);
    let networks = service.spec.task.networks.iter();
    let image = service.spec.task.container.image.as_str();
    let network = |id| tables.networks.get(id).map(|network| network.spec.name.clone());
    ServiceRow {
        id: service.id.clone(),
        name: service.spec.name.clone(),
        stack: stack_of(&service.spec.labels).map(str::to_owned),
        mode: match service.spec.mode {
            ServiceMode::Replicated { .. } => "replicated",
            ServiceMode::Global => "global",
            ServiceMode::ReplicatedJob { .. } => "replicated-job",
            ServiceMode::GlobalJob => "global-job",
        },
        running: counts.running,
        desired: counts.desired,
        completed: counts.completed,
        image: image.split_once('@').map_or(image, |(name, _)| name).to_owned(),
        ports: ports(service),
        policy: ServicePolicy::of(&service.spec, tables),
        networks: networks.filter_map(|wanted| network(&wanted.network_id)).collect(),
        update: service.update_status.as_ref().map(|update| Update {
            state: update.state.as_str(),
            message: update.message.clone(),
            started: update.started_at.to_string(),
            completed: update.completed_at.map(|time| time.to_string()),
            failed: FailedUpdate::of(service, tables).is_some_and(|failed| failed.cause.is_some()),
        }),
    }
}

/// Renders ports as `80→8080/tcp`; the text of a host-mode port says that only the task's own node
/// serves the port.
fn ports(service: &Service) -> Vec<String> {
    let ports = service.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
    let text = |port: &swarmnet_model::PublishedPort| {
        let host = if port.mode == PublishMode::Host { " (host mode)" } else { "" };
        let protocol = port.protocol.as_str();
        format!("{}→{}/{protocol}{host}", port.published_port, port.target_port)
    };
    ports.map(text).collect()
}

/// Returns tasks that have not ended, the newest ended task of each slot of a job, the newest failure of each
/// slot in which no task runs yet, and the last task of each slot that has completed for good; also returns the
/// number of tasks left out.
fn tasks(tables: &Tables) -> (Vec<TaskRow>, usize) {
    let place = |task: &Task| {
        (task.service_id.clone(), task.slot, task.node_id.clone().filter(|_| task.slot == 0))
    };
    let all = || tables.tasks.values().map(|task| &**task);
    let served: BTreeSet<_> = all().filter(|task| tables.serves(task)).map(place).collect();
    let wanted: BTreeSet<_> = all().filter(|task| task.is_live()).map(place).collect();
    let mut newest: BTreeMap<_, &Task> = BTreeMap::new();
    let mut shown: Vec<&Task> = Vec::new();
    for task in all() {
        let place = place(task);
        let is_job = task.job_iteration.is_some();
        let is_slot_over = !wanted.contains(&place) && task.desired_state != DesiredState::Remove;
        if !task.status.state.is_terminal() {
            shown.push(task);
        } else if is_job
            || is_slot_over
            || has_failed(task) && wanted.contains(&place) && !served.contains(&place)
        {
            let known = newest.entry(place).or_insert(task);
            if known.logical_time() < task.logical_time() {
                *known = task;
            }
        }
    }
    // A rejected task ends at once, so its slot has no live task for most of the time.
    let short_services: BTreeSet<_> = tables
        .kept_services()
        .filter(|service| lacks_tasks(service, tables))
        .map(|service| &service.id)
        .collect();
    newest.retain(|place, task| {
        task.job_iteration.is_some()
            || wanted.contains(place)
            || task.status.state == TaskState::Complete
            || has_failed(task) && short_services.contains(&task.service_id)
    });
    shown.extend(newest.into_values());
    shown.sort_by_cached_key(|task| tables.serves(task));
    let hidden = shown.len().saturating_sub(TASKS_MAX);
    shown.truncate(TASKS_MAX);
    (shown.into_iter().map(|task| task_row(task, tables)).collect(), hidden)
}

fn has_failed(task: &Task) -> bool {
    matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
}

/// A global service desires no task once it has given up all of them.
fn lacks_tasks(service: &Service, tables: &Tables) -> bool {
    let counts = TaskCounts::of(service, tables);
    counts.running < counts.desired.max(1)
}

fn task_row(task: &Task, tables: &Tables) -> TaskRow {
    let service = tables.services.get(&task.service_id);
    TaskRow {
        id: task.id.to_string(),
        name: task.name(),
        service: task.service_id.clone(),
        node: task.node_id.clone(),
        state: task.status.state.as_str(),
        desired: task.desired_state.as_str(),
        since: task.status.timestamp.to_string(),
        error: task.status.err.clone().unwrap_or_default(),
        current: service.is_some_and(|service| is_up_to_date(task, service, tables)),
    }
}
