//! Pure: the volumes and nodes that a request for a move means.

use swarmnet_model::reference::find_node_preferring_ready;
use swarmnet_model::rules::local_volumes::{Affinity, affinity};
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::volume_move::{MoveRequest, Purpose};
use swarmnet_model::{Availability, CallError, Code, Node, NodeId, NodeState, Tables, VolumeMove};

use super::error::invalid_request;
use super::users;

pub struct MovePlan {
    pub(super) from: NodeId,
    pub(super) to: Option<NodeId>,
    pub(super) volumes: Vec<String>,
    /// Lines about the data that stays behind.
    pub(super) notes: Vec<String>,
    pub(super) request: MoveRequest,
}

pub fn plan(tables: &Tables, request: MoveRequest) -> Result<MovePlan, CallError> {
    let all = ServiceVolumes::of(tables);
    let node = |name: &Option<String>| {
        name.as_ref().map(|name| find_node_preferring_ready(tables, name)).transpose()
    };
    let to = node(&request.to)?.map(|node| node.id.clone());
    let from = match (node(&request.from)?, &request.volume) {
        (Some(from), _) => from,
        (None, Some(volume)) => only_home(&all, volume)?,
        (None, None) => {
            return Err(invalid_request("specify a Volume, or the node to move From"));
        }
    };
    let (volumes, notes) = match &request.volume {
        Some(volume) => (vec![volume.clone()], notes_of_group(&all, volume, from)),
        None => all_volumes(tables, &all, from),
    };
    Ok(MovePlan { from: from.id.clone(), to, volumes, notes, request })
}

fn notes_of_group(all: &ServiceVolumes<'_>, volume: &str, from: &Node) -> Vec<String> {
    let group = Vec::from_iter(all.group(volume, from));
    let tasks = group.iter().flat_map(|name| all.users_on(name, from)).map(|user| user.task);
    users::staying_data(tasks, from, &group)
}

/// Returns the volumes of a node that can move, and notes about all other data of its tasks.
fn all_volumes(
    tables: &Tables,
    all: &ServiceVolumes<'_>,
    from: &Node,
) -> (Vec<String>, Vec<String>) {
    let here: Vec<_> = all
        .names()
        .filter(|name| all.homes(name).iter().any(|home| home.id == from.id))
        .map(str::to_owned)
        .collect();
    let of_volumes = here.iter().flat_map(|name| all.users_on(name, from)).map(|user| user.task);
    let live = tables.tasks.on(&from.id).filter(|task| task.is_live());
    let mut notes = users::staying_data(live.chain(of_volumes), from, &here);
    let mut volumes = Vec::new();
    for name in &here {
        let affinities =
            all.users_on(name, from).map(|user| affinity(user.mount, &user.service.spec, tables));
        if affinities.max() == Some(Affinity::None) {
            notes.push(format!(
                "{name} stays: its service is global, or does not follow its volumes"
            ));
        } else {
            volumes.push(name.clone());
        }
    }
    if volumes.is_empty() {
        notes.push(format!("{} has no volume to move", from.hostname()));
    }
    (volumes, notes)
}

pub(super) fn only_home<'t>(all: &ServiceVolumes<'t>, volume: &str) -> Result<&'t Node, CallError> {
    let homes = if all.names().any(|name| name == volume) { all.homes(volume) } else { Vec::new() };
    match homes.as_slice() {
        [] => Err(CallError::api(
            Code::NotFound,
            format!(
                "no service has a local volume {volume}: see `swarmnet volume ls`, or name its node with --from"
            ),
        )),
        [home] => Ok(home),
        homes => Err(invalid_request(format!(
            "volume {volume} is on {}: choose one with --from",
            Vec::from_iter(homes.iter().map(|home| home.hostname())).join(", ")
        ))),
    }
}

/// Returns the nodes to try as target, those with the fewest written volumes first. `planned` has the targets of
/// the earlier volumes of a dry run.
pub(super) fn targets(
    tables: &Tables,
    plan: &MovePlan,
    volume: &str,
    planned: &[NodeId],
) -> Vec<NodeId> {
    if let Some(to) = plan.to.as_ref().or(plan.request.targets.get(volume)) {
        return vec![to.clone()];
    }
    let mut nodes = Vec::from_iter(tables.nodes.values().filter(|node| {
        node.id != plan.from
            && node.status.state == NodeState::Ready
            && node.spec.availability == Availability::Active
    }));
    let volumes =
        |node: &Node| node.volume_uses.len() + planned.iter().filter(|id| **id == node.id).count();
    nodes.sort_by_key(|node| (volumes(node), node.hostname()));
    nodes.into_iter().map(|node| node.id.clone()).collect()
}

pub(super) fn purpose(tables: &Tables, moved: &VolumeMove) -> Purpose {
    let volumes = ServiceVolumes::of(tables);
    let replaces = |source: &Node| {
        moved.volumes.iter().any(|name| volumes.replaces_current(name, source, &moved.to))
    };
    if tables.nodes.get(&moved.from).is_some_and(|source| replaces(source)) {
        Purpose::Replace
    } else {
        Purpose::Move
    }
}
