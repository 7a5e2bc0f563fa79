//! Pure: the volumes and nodes that a request for a move means.

use swarmnet_model::rules::local_volumes::{Affinity, affinity};
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::volume_move::MoveRequest;
use swarmnet_model::{
    Availability, Node, NodeId, NodeState, ServiceId, Tables, TaskState, VolumeMove,
};

use super::error::Blocker;
use crate::error::ApiError;
use crate::route::node::find;

pub(super) struct MovePlan {
    pub(super) from: NodeId,
    pub(super) to: Option<NodeId>,
    pub(super) volumes: Vec<String>,
    /// Volumes of `from` whose users would not follow them.
    pub(super) staying: Vec<String>,
}

pub(super) fn plan(tables: &Tables, request: &MoveRequest) -> Result<MovePlan, ApiError> {
    let all = ServiceVolumes::of(tables);
    let node = |name: &Option<String>| name.as_ref().map(|name| find(tables, name)).transpose();
    let from = node(&request.from)?;
    let to = node(&request.to)?.map(|node| node.id.clone());
    if let Some(volume) = &request.volume {
        let from = from.map_or_else(|| only_home(&all, volume), Ok)?.id.clone();
        return Ok(MovePlan { from, to, volumes: vec![volume.clone()], staying: Vec::new() });
    }
    let from =
        from.ok_or_else(|| ApiError::bad_request("name a Volume, or the node to move From"))?;
    let here = all.names().filter(|name| all.homes(name).iter().any(|home| home.id == from.id));
    let (staying, volumes) = here.map(str::to_owned).partition(|name: &String| {
        let mut users = all.users_on(name, from).peekable();
        users.peek().is_some()
            && users.all(|user| affinity(user.mount, &user.service.spec, tables) == Affinity::None)
    });
    Ok(MovePlan { from: from.id.clone(), to, volumes, staying })
}

fn only_home<'t>(all: &ServiceVolumes<'t>, volume: &str) -> Result<&'t Node, ApiError> {
    let homes = if all.names().any(|name| name == volume) { all.homes(volume) } else { Vec::new() };
    match homes.as_slice() {
        [] => Err(ApiError::not_found(format!(
            "no service has a local volume {volume}: see `swarmnet volume ls`"
        ))),
        [home] => Ok(home),
        homes => Err(ApiError::bad_request(format!(
            "volume {volume} is on {}: choose one with --from",
            Vec::from_iter(homes.iter().map(|home| home.hostname())).join(", ")
        ))),
    }
}

/// Returns the nodes to try as target, those with the fewest written volumes first.
pub(super) fn targets(tables: &Tables, plan: &MovePlan) -> Vec<NodeId> {
    if let Some(to) = &plan.to {
        return vec![to.clone()];
    }
    let mut nodes = Vec::from_iter(tables.nodes.values().filter(|node| {
        node.id != plan.from
            && node.status.state == NodeState::Ready
            && node.spec.availability == Availability::Active
    }));
    nodes.sort_by_key(|node| (node.volume_uses.len(), node.hostname()));
    nodes.into_iter().map(|node| node.id.clone()).collect()
}

/// Service and slot of a user of the moved volumes.
pub(super) type Slot = (ServiceId, u64);

/// Returns the slots that run with the volumes, or wait to.
pub(super) fn live_users(tables: &Tables, moved: &VolumeMove) -> Vec<Slot> {
    let all = ServiceVolumes::of(tables);
    let source = tables.nodes.get(&moved.from);
    let users =
        source.into_iter().flat_map(|source| moved.volumes.iter().map(move |name| (name, source)));
    let live = users
        .flat_map(|(name, source)| all.users_on(name, source))
        .filter(|user| user.task.is_live());
    live.map(|user| (user.service.id.clone(), user.task.slot)).collect()
}

/// Returns the state of a slot that does not run on the target yet. A slot that has been removed meanwhile is done.
pub(super) fn not_running(tables: &Tables, slots: &[Slot], target: &NodeId) -> Option<Blocker> {
    slots.iter().find_map(|slot| slot_blocker(tables, slot, target))
}

fn slot_blocker(tables: &Tables, (service, slot): &Slot, target: &NodeId) -> Option<Blocker> {
    let tasks = tables.tasks.of(service).filter(|task| task.slot == *slot);
    let task = tasks.max_by_key(|task| (task.is_live(), task.logical_time()))?;
    let has_arrived = task.node_id.as_ref() == Some(target)
        && matches!(task.status.state, TaskState::Running | TaskState::Complete);
    let is_removed = task.desired_state == swarmnet_model::DesiredState::Remove;
    (!has_arrived && !is_removed)
        .then(|| Blocker::NotRunning { task: task.name(), service: service.clone() })
}
