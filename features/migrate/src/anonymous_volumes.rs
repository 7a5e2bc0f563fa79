//! Protection of the anonymous volumes of tasks. Both swarms remove such a volume with its container,
//! unless another container mounts it. That container is never started.

use std::collections::BTreeSet;

use serde_json::json;
use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_docker_client::objects::ContainerSummary;
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_model::rules::local_volumes::is_anonymous;

const LABEL: &str = "swarmnet.move.keeps-volumes";

pub(super) async fn protect(engine: &Api) -> Result<(), ApiFailure> {
    let containers = engine.all_containers().await?;
    let with_label =
        |label| containers.iter().filter(move |container| container.labels.contains_key(label));
    let kept: BTreeSet<_> = with_label(LABEL).flat_map(volumes).collect();
    let names: BTreeSet<_> = with_label(TASK_ID_LABEL).flat_map(volumes).collect();
    let mount = |name| json!({"Type": "volume", "Source": name, "Target": format!("/{name}")});
    let mounts: Vec<_> = names.difference(&kept).map(mount).collect();
    if mounts.is_empty() {
        return Ok(());
    }
    // Any image will do. The best has no volumes of its own, and some may be gone.
    let images: BTreeSet<_> = containers
        .iter()
        .map(|container| (container.mounts.len(), container.image_id.as_str()))
        .collect();
    let mut created = Ok(());
    for (_, image) in images {
        let host = json!({"NetworkMode": "none", "Mounts": mounts});
        let request =
            json!({"Image": image, "Cmd": ["true"], "Labels": {LABEL: ""}, "HostConfig": host});
        created = engine.post("/containers/create", &request).await;
        if !created.as_ref().is_err_and(|failure| failure.status().is_some()) {
            break;
        }
    }
    created
}

/// Removes the protecting containers, without their volumes.
pub(super) async fn release(engine: &Api) -> Result<(), ApiFailure> {
    let containers = engine.all_containers().await?;
    for container in containers.iter().filter(|container| container.labels.contains_key(LABEL)) {
        engine.delete(&format!("/containers/{}?force=1", container.id)).await?;
    }
    Ok(())
}

fn volumes(container: &ContainerSummary) -> impl Iterator<Item = &str> {
    container
        .mounts
        .iter()
        .filter_map(|mount| mount.name.as_deref())
        .filter(|name| is_anonymous(name))
}
