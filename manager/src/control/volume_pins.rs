//! Pure: constraints that pin a service to the node of its volume, and move with the volume.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::rules::local_volumes;
use swarmnet_model::rules::service_images;
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::{
    Constraint, Document, Node, Service, ServiceId, ServiceMode, ServiceSpec, Tables, VolumeMove,
};

pub(super) fn admits(constraint: &str, node: &Node) -> bool {
    Constraint::parse(constraint).is_ok_and(|constraint| constraint.matches(node))
}

/// True for a constraint that only the source meets, by its name, id or a label. Further replicas would have to
/// move, too.
pub(super) fn is_movable(
    tables: &Tables,
    service: &Service,
    constraint: &str,
    source: &Node,
) -> bool {
    let is_single = matches!(
        service.spec.mode,
        ServiceMode::Replicated { replicas: 0 | 1 }
            | ServiceMode::ReplicatedJob { total_completions: 0 | 1, .. }
    );
    let mut admitted = tables.nodes.values().filter(|node| admits(constraint, node));
    is_single
        && Constraint::parse(constraint).is_ok_and(|constraint| constraint.can_name_node())
        && admits(constraint, source)
        && admitted.all(|node| node.hostname() == source.hostname())
}

/// Returns the services whose pins change, including those without a task at present.
pub(super) fn repinned(tables: &Tables, moved: &VolumeMove) -> BTreeMap<ServiceId, Service> {
    let mut changed = BTreeMap::new();
    let Some((source, target)) = tables.nodes.get(&moved.from).zip(tables.nodes.get(&moved.to))
    else {
        return changed;
    };
    let users = ServiceVolumes::of(tables).users_of_move(moved);
    for service in tables.services.values().filter(|service| !service.pending_delete) {
        let is_user = users.iter().any(|user| user.service.id == service.id)
            || local_volumes::mounts(&service.spec.task.container)
                .any(|mount| moved.volumes.contains(&mount.source));
        if !is_user {
            continue;
        }
        let spec = with_moved_pins(tables, service, &service.spec, [source, target]);
        if spec == service.spec {
            continue;
        }
        // A move back restores the constraint as the user has written it.
        let original = service.previous_spec.as_ref().filter(|previous| {
            **previous != service.spec
                && with_moved_pins(tables, service, previous, [target, source]) == service.spec
        });
        let mut service = Service::clone(service);
        service_images::record(tables, &mut service);
        service.keep_for_rollback();
        service.spec = original.cloned().unwrap_or(spec);
        service.is_spec_repeated = false;
        service.update_status = None;
        changed.insert(service.id.clone(), service);
    }
    changed
}

fn with_moved_pins(
    tables: &Tables,
    service: &Service,
    spec: &ServiceSpec,
    [source, target]: [&Node; 2],
) -> ServiceSpec {
    let mut moved = spec.clone();
    let constraints = &mut moved.task.placement.constraints;
    constraints.retain(|constraint| {
        admits(constraint, target) || !is_movable(tables, service, constraint, source)
    });
    if *constraints == spec.task.placement.constraints {
        return moved;
    }
    // A node chooses its own host name, which may not be valid in a constraint.
    let by_name = format!("node.hostname=={}", target.hostname());
    constraints.push(if admits(&by_name, target) {
        by_name
    } else {
        format!("node.id=={}", target.id)
    });
    let mut document: Value = serde_json::from_str(&spec.document.0).unwrap_or_default();
    if let Some(written) = document.pointer_mut("/TaskTemplate/Placement/Constraints") {
        *written = json!(constraints);
        moved.document = Document(document.to_string());
    }
    moved
}
