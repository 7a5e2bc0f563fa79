//! Pure: volumes, bind mounts and tmpfs.

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{
    entry, items_mut, members_mut, push, remove, remove_empty_objects, set_default,
};
use super::facts::Facts;
use super::lenient::read;
use super::report::Report;
use super::schema::{Mount, Service};

/// Gives anonymous volumes a name. Compose passes them on to the next container, but a new task would start empty.
pub(super) fn name_anonymous_volumes(
    stack: &mut Value,
    project: &str,
    facts: &Facts,
    report: &mut Report,
) {
    let mut volumes = Vec::new();
    for (name, service) in members_mut(stack, "services") {
        let given: Service = read(service);
        let existing = facts.anonymous_volumes.get(name).cloned().unwrap_or_default();
        // The image may declare further volumes.
        for target in existing.keys() {
            if given.volumes.iter().all(|mount| mount.target_path() != target) {
                push(service, &["volumes"], json!({"type": "volume", "target": target}));
            }
        }
        let per_task = if given.has_replicas() { "-{{.Task.Slot}}" } else { "" };
        for mount in items_mut(service, "volumes") {
            let declared: Mount = read(mount);
            if declared.kind != "volume" || declared.source.is_some() {
                continue;
            }
            let target = declared.target_path();
            let key = format!(
                "{name}.anonymous{}",
                target.replace(
                    |character: char| !character.is_ascii_alphanumeric()
                        && !"_.-".contains(character),
                    "-"
                )
            );
            let volume = existing
                .get(target)
                .filter(|_| per_task.is_empty())
                .cloned()
                .unwrap_or_else(|| format!("{project}_{key}{per_task}"));
            report.note(
                &format!("services.{name}.volumes"),
                &format!("the data of {target} is kept in the volume {volume}"),
            );
            *entry(mount, &["source"]) = json!(key);
            volumes.push((key, volume));
        }
    }
    for (key, volume) in volumes {
        *entry(stack, &["volumes", &key, "name"]) = json!(volume);
    }
}

/// Translates the mounts of a service, and returns the bind sources that Compose would create.
pub(super) fn translate(service: &mut Value, path: &str, report: &mut Report) -> Vec<String> {
    let given: Service = read(service);
    remove(service, &["tmpfs"]);
    for tmpfs in given.tmpfs {
        let (target, options) = tmpfs.split_once(':').unwrap_or((&tmpfs, "rw"));
        let mut mount = json!({"type": "tmpfs", "target": target});
        for option in options.split(',') {
            match option.split_once('=').unwrap_or((option, "")) {
                ("rw" | "noexec" | "nosuid" | "nodev", _) => {}
                ("ro", _) => set_default(&mut mount, &["read_only"], true),
                ("size", size) => set_default(&mut mount, &["tmpfs", "size"], size),
                _ => report.note(
                    &format!("{path}.tmpfs"),
                    &format!("dropped {option}: a stack file can set only the size"),
                ),
            }
        }
        push(service, &["volumes"], mount);
    }
    let mut directories = Vec::new();
    for mount in items_mut(service, "volumes") {
        let declared: Mount = read(mount);
        if !["bind", "volume", "tmpfs"].contains(&declared.kind.as_str()) {
            report.refuse(&format!("{path}.volumes.type"), "use bind, volume or tmpfs");
        }
        if let Some(size) = &declared.tmpfs.size {
            match labels::container::size(size) {
                Ok(bytes) => *entry(mount, &["tmpfs", "size"]) = json!(bytes),
                Err(error) => report.refuse(&format!("{path}.tmpfs"), &error),
            }
        }
        if let Some(bind) = &declared.bind {
            remove(entry(mount, &["bind"]), &["create_host_path"]);
            if bind.create_host_path != Some(false) {
                directories.push(declared.host_path());
            }
        }
        remove_empty_objects(mount, &["bind", "volume", "tmpfs"]);
    }
    directories
}
