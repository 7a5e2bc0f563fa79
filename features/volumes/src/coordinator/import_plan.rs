//! Pure: the nodes that an import concerns, and the reasons to refuse it that the tables show.

use swarmnet_model::reference::{find_node, find_node_preferring_ready};
use swarmnet_model::rules::local_volumes::{self, is_bound};
use swarmnet_model::rules::service_volumes::{ServiceVolumes, unfinished_writers};
use swarmnet_model::volume_move::ImportRequest;
use swarmnet_model::{Availability, CallError, Node, NodeId, NodeState, Service, Tables};

use super::backup::check_name;
use super::error::MoveError;
use super::operation::Outcome;

/// Checks a request, and returns the node to import to.
pub fn import_target(tables: &Tables, request: &ImportRequest) -> Result<NodeId, CallError> {
    check_name(&request.volume)?;
    Ok(find_node_preferring_ready(tables, &request.node)?.id.clone())
}

/// The nodes that an import concerns.
pub struct ImportPlan {
    pub(super) target: NodeId,
    /// Node whose tasks are stopped.
    pub(super) locked: NodeId,
    /// Nodes whose copies become outdated.
    pub(super) outdated: Vec<NodeId>,
    /// The target and the nodes with replaced copies, except those that are down.
    pub(super) reachable: Vec<NodeId>,
}

/// Checks that the writers of a volume could follow it to the target, and are stopped or may be.
pub fn plan_import(
    tables: &Tables,
    request: &ImportRequest,
    target: &NodeId,
) -> Outcome<ImportPlan> {
    let volume = &request.volume;
    let target = find_node(tables, target.as_str()).map_err(MoveError::Refused)?;
    let volumes = ServiceVolumes::of(tables);
    check_constraints(tables, &volumes, volume, target)?;
    let replaced = volumes.replaced_by(volume, target);
    let mut locked = None;
    let mut reachable = Vec::new();
    for node in
        [&target].into_iter().chain(&replaced).filter(|node| node.status.state != NodeState::Down)
    {
        reachable.push(node.id.clone());
        let writers = unfinished_writers(tables, volume, &node.id);
        let Some(task) = writers.iter().find(|task| task.is_live()) else { continue };
        if !request.replace || locked.is_some() {
            return Err(MoveError::InUse {
                task: task.name(),
                service: task.service_name.clone(),
                volume: volume.clone(),
                host: node.hostname().to_owned(),
            });
        }
        if node.id != target.id {
            check_followers(tables, &volumes, volume, [node, target])?;
        }
        locked = Some(&node.id);
    }
    if locked.is_some() && target.spec.availability != Availability::Active {
        return Err(MoveError::NotActive { host: target.hostname().to_owned() });
    }
    let ids = replaced.iter().map(|node| node.id.clone());
    let outdated =
        ids.filter(|id| tables.volume_records().successor(volume, id).is_none()).collect();
    Ok(ImportPlan {
        target: target.id.clone(),
        locked: locked.unwrap_or(&target.id).clone(),
        outdated,
        reachable,
    })
}

/// One writer that admits the target is enough: services that constraints keep apart may share a name.
fn check_constraints(
    tables: &Tables,
    volumes: &ServiceVolumes<'_>,
    volume: &str,
    target: &Node,
) -> Outcome {
    let mut writers: Vec<&Service> = Vec::new();
    for service in tables.services.values().filter(|service| !service.pending_delete) {
        let named = local_volumes::mounts(&service.spec.task.container)
            .filter(|mount| mount.source == volume);
        let of_slots = volumes.users(volume).iter().filter(|user| user.service.id == service.id);
        if named
            .chain(of_slots.map(|user| user.mount))
            .any(|mount| is_bound(mount, &service.spec, tables))
        {
            writers.push(service);
        }
    }
    let is_admitted =
        writers.iter().any(|service| service.spec.task.placement.selector().may_match(target));
    match writers.first() {
        Some(service) if !is_admitted => Err(MoveError::Excluded {
            service: service.spec.name.clone(),
            host: target.hostname().to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Checks that the running users of a copy could start on the target, which gets only this volume.
fn check_followers(
    tables: &Tables,
    volumes: &ServiceVolumes<'_>,
    volume: &str,
    [source, target]: [&Node; 2],
) -> Outcome {
    for user in volumes.users_on(volume, source).filter(|user| user.task.is_live()) {
        let service = user.service.spec.name.clone();
        if !user.service.spec.task.placement.selector().may_match(target) {
            return Err(MoveError::Excluded { service, host: target.hostname().to_owned() });
        }
        let mut bound = local_volumes::bound_to(tables, user.task).into_iter();
        if let Some(other) = bound.find(|name| name != volume && source.has_volume(name)) {
            return Err(MoveError::OtherVolume {
                service,
                volume: other,
                host: source.hostname().to_owned(),
            });
        }
    }
    Ok(())
}

/// Returns the reason why no task will start on the imported copy for now.
pub(super) fn reason_to_stay_unused(
    tables: &Tables,
    volume: &str,
    target: &NodeId,
) -> Option<String> {
    let node = tables.nodes.get(target)?;
    let mut mounts = tables
        .services
        .values()
        .flat_map(|service| local_volumes::mounts(&service.spec.task.container));
    if !mounts.any(|mount| mount.source == volume)
        && ServiceVolumes::of(tables).users(volume).is_empty()
    {
        return Some(format!("no service uses volume {volume} at present"));
    }
    (node.spec.availability != Availability::Active)
        .then(|| format!("{} is not active, so no task starts there yet", node.hostname()))
}
