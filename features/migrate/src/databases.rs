//! Finds the databases of this node's tasks that no spec shows: those in anonymous volumes, and SQLite files. After a
//! migration, such a task waits for its node. `replicas.rs` lists the others.

use std::path::Path;
use std::time::SystemTime;

use serde::Deserialize as _;
use serde_json::Value;
use swarmnet_agent::slot_data::has_sqlite_file;
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::{MountPoint, Service};
use swarmnet_model::ContainerSpec;
use swarmnet_model::labels::{Labels, ServiceLabels};
use swarmnet_model::rules::databases::holds_database;
use swarmnet_model::rules::local_volumes::is_anonymous;
use swarmnet_model::task::container::{Mount, MountKind};
use tokio::task::spawn_blocking;

use super::inspector::TASK_LABEL;
use super::replicas::is_data_directory;

/// Returns a note for each such database. Only a manager knows the services, and omits those that do not wait.
pub(crate) async fn notes(engine: &Api, is_manager: bool) -> anyhow::Result<Vec<String>> {
    let services = if is_manager { engine.services().await? } else { Vec::new() };
    let mut notes = Vec::new();
    for listed in engine.all_containers().await?.into_iter().filter(|listed| listed.is_running()) {
        let Some(name) = listed.labels.get(TASK_LABEL).and_then(|task| replicated_service(task))
        else {
            continue;
        };
        let service = services.iter().find(|service| service.spec.name == name);
        if service.is_some_and(never_waits) {
            continue;
        }
        let path = format!("/containers/{}/json", listed.id);
        let Some(details) = engine.find::<Value>(&path).await? else { continue };
        let may_be_single = service.is_none_or(|service| service.replicas() == 1);
        for mount in listed.mounts.iter().filter(|mount| mount.is_writable) {
            let mount = mount.clone();
            let container = container_spec(&details);
            let found = spawn_blocking(move || describe(&container, &mount, may_be_single)).await?;
            notes.extend(found.map(|text| format!("{name} {text}")));
        }
    }
    notes.sort();
    notes.dedup();
    Ok(notes)
}

/// Returns the service in a name of the form `SERVICE.SLOT.ID`. A global task has its node in place of the slot.
fn replicated_service(task: &str) -> Option<&str> {
    let (service, rest) = task.split_once('.')?;
    let (slot, _) = rest.split_once('.')?;
    slot.parse::<u64>().is_ok().then_some(service)
}

fn never_waits(service: &Service) -> bool {
    let labels = Labels::deserialize(&service.spec.json()["Labels"]).unwrap_or_default();
    service.is_job() || ServiceLabels::from(labels).options().sticky_volumes == Some(false)
}

/// Returns the image of a container, and the volumes that its service mounts.
fn container_spec(details: &Value) -> ContainerSpec {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let requested = details["HostConfig"]["Mounts"].as_array().into_iter().flatten();
    let volumes = requested.filter(|mount| mount["Type"] == "volume").map(|mount| Mount {
        kind: MountKind::Volume {
            no_copy: false,
            labels: Labels::new(),
            driver: None,
            subpath: None,
        },
        source: text(&mount["Source"]),
        target: text(&mount["Target"]),
        read_only: mount["ReadOnly"] == true,
        consistency: None,
    });
    ContainerSpec {
        image: text(&details["Config"]["Image"]),
        mounts: volumes.collect(),
        ..ContainerSpec::default()
    }
}

/// Returns the note about a mount, without the name of the service. Reads the disk.
fn describe(container: &ContainerSpec, mount: &MountPoint, may_be_single: bool) -> Option<String> {
    let directory = Path::new(&mount.source);
    let target = &mount.destination;
    if mount.name.as_deref().is_some_and(is_anonymous) {
        // Files that are older than the volume have come from the image.
        let created = directory.parent()?.metadata().and_then(|volume| volume.modified());
        let has_file = has_sqlite_file(directory, created.unwrap_or(SystemTime::UNIX_EPOCH));
        return holds_database(container, target, has_file).then(|| {
            format!(
                "keeps data in an anonymous volume at {target}. From now on it waits for this node"
            )
        });
    }
    let is_candidate = mount.kind == "bind" && may_be_single && is_data_directory(&mount.source);
    (is_candidate && has_sqlite_file(directory, SystemTime::UNIX_EPOCH)).then(|| {
        format!(
            "keeps an SQLite file in {}. From now on a single replica waits for this node, unless the \
             directory is on shared storage",
            mount.source
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_task_with_a_slot_has_a_replicated_service() {
        assert_eq!(["db.1.t", "db.n0de.t"].map(replicated_service), [Some("db"), None]);
    }

    #[test]
    fn the_volume_of_a_database_image_is_listed_but_not_that_of_a_cache() {
        let volume = tempfile::tempdir().unwrap();
        let is_listed = |image: &str, target: &str| {
            let container = container_spec(&json!({"Config": {"Image": image}}));
            let mount = json!({
                "Type": "volume", "Name": "a".repeat(64), "Source": volume.path(), "Destination": target, "RW": true,
            });
            describe(&container, &MountPoint::deserialize(&mount).unwrap(), true).is_some()
        };
        assert!(is_listed("mysql:8", "/var/lib/mysql"));
        assert!(!is_listed("redis:7", "/data"));
        assert!(!is_listed("nginx", "/var/cache/nginx"));
    }
}
