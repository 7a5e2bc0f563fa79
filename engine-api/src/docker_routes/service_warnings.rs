//! Warnings about a service that is accepted.

use std::collections::BTreeSet;
use std::time::Duration;

use swarmnet_docker_client::objects::Volume;
use swarmnet_model::service::image_name::is_immutable;
use swarmnet_model::{Constraint, ServiceMode, ServiceSpec, Tables, rules::local_volumes};
use tokio::time::timeout;

use crate::convert::service_document::is_call_option;
use crate::credentials::Credentials;
use crate::engine::Engine;
use crate::path::encode;

/// Longest wait for the engine's answer about volumes.
const VOLUMES_DEADLINE: Duration = Duration::from_secs(1);

/// Warns of fields without effect, and of credentials that cannot be read.
pub(super) fn of_request(unknown: Vec<String>, auth: &Credentials) -> Vec<String> {
    let stored = |path: String| format!("{path} is stored but has no effect");
    let unread = matches!(auth, Credentials::Unreadable);
    let unread = unread.then(|| "X-Registry-Auth cannot be read and is ignored".to_owned());
    unknown.into_iter().filter(|path| !is_call_option(path)).map(stored).chain(unread).collect()
}

/// Tells that a new job does not run yet: the CLI waits for the end of a job.
pub(super) fn of_schedule(spec: &ServiceSpec) -> Option<String> {
    let name = &spec.name;
    spec.is_scheduled().then(|| {
        format!(
            "the job will first run at its scheduled time; without --detach, docker waits until then. To run \
             it now: docker service update --force {name}"
        )
    })
}

/// Warns if an update depends on a digest that the image lacks. Docker CLI 29 adds none in `service update`.
pub(super) fn of_missing_digest(present: &ServiceSpec, next: &ServiceSpec) -> Option<String> {
    let image = &next.task.container.image;
    if is_immutable(image) {
        return None;
    }
    if is_immutable(&present.task.container.image) {
        return Some(format!(
            "image {image} is no longer pinned to a digest: nodes may run different versions. \
             To pin it: --image {image}@sha256:DIGEST"
        ));
    }
    // Any update runs a job again, with a new pull.
    (next == present && !next.mode.is_job()).then(|| {
        format!(
            "the service is unchanged, and image {image} has no digest, so a newer image with this tag \
             is not deployed. To deploy it: docker service update --force {}",
            next.name
        )
    })
}

/// Warns of local volumes that replicas on several nodes use: each node has files of its own.
pub(super) async fn of_local_volumes(
    engine: &Engine,
    spec: &ServiceSpec,
    tables: &Tables,
) -> Vec<String> {
    // A warning must not delay a service.
    timeout(VOLUMES_DEADLINE, local_volumes(engine, spec, tables)).await.unwrap_or_default()
}

async fn local_volumes(engine: &Engine, spec: &ServiceSpec, tables: &Tables) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in volumes_on_several_nodes(spec, tables) {
        // A volume that was created beforehand on each node may be shared.
        let found = engine.get::<Volume>(&format!("/volumes/{}", encode(name))).await;
        let is_shared = found.is_ok_and(|volume| !volume.is_plain_local());
        if !is_shared {
            warnings.push(format!(
                "volume {name} is local: each node has its own, and replicas on different nodes do \
                 not see each other's files"
            ));
        }
    }
    warnings
}

/// Returns the named volumes without a driver or options, if replicas may be on several nodes.
fn volumes_on_several_nodes<'s>(spec: &'s ServiceSpec, tables: &Tables) -> BTreeSet<&'s str> {
    let constraints = Constraint::parse_all(&spec.task.placement.constraints).unwrap_or_default();
    let fits = |node: &&_| constraints.iter().all(|constraint| constraint.matches(node));
    let nodes = tables.nodes.values().filter(|node| fits(&&***node)).count();
    if nodes < 2 || !matches!(spec.mode, ServiceMode::Replicated { replicas } if replicas > 1) {
        return BTreeSet::new();
    }
    // A volume name with a template belongs to a single task.
    local_volumes::mounts(&spec.task.container)
        .map(|mount| &*mount.source)
        .filter(|name| !name.contains("{{"))
        .collect()
}
