//! Pure: volumes, bind mounts and tmpfs.

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{
    entry, items, items_mut, literal, members_mut, push, set_default, take, text,
};
use super::facts::Facts;
use super::report::Report;

/// Gives anonymous volumes a name. Compose passes them on to the next container, but a new task would start empty.
pub(super) fn name_anonymous_volumes(
    stack: &mut Value,
    project: &str,
    facts: &Facts,
    report: &mut Report,
) {
    let mut volumes = Vec::new();
    for (name, service) in members_mut(stack, "services") {
        let existing = facts.anonymous_volumes.get(name).cloned().unwrap_or_default();
        // The image may declare further volumes.
        for target in existing.keys() {
            if items(&service["volumes"]).iter().all(|mount| target_of(mount) != *target) {
                push(service, &["volumes"], json!({"type": "volume", "target": target}));
            }
        }
        let per_task = if has_replicas(service) { "-{{.Task.Slot}}" } else { "" };
        for mount in items_mut(service, "volumes")
            .filter(|mount| mount["type"] == "volume" && mount["source"].is_null())
        {
            let target = target_of(mount);
            let key = format!(
                "{name}.anonymous{}",
                target.replace(
                    |character: char| !character.is_ascii_alphanumeric()
                        && !"_.-".contains(character),
                    "-"
                )
            );
            let volume = existing
                .get(&target)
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

fn target_of(mount: &Value) -> String {
    text(&mount["target"]).trim_end_matches('/').to_owned()
}

pub(super) fn has_replicas(service: &Value) -> bool {
    service["deploy"]["replicas"].as_u64().or(service["scale"].as_u64()) > Some(1)
}

/// Translates the mounts of a service, and returns the bind sources that Compose would create.
pub(super) fn translate(service: &mut Value, path: &str, report: &mut Report) -> Vec<String> {
    for tmpfs in items(&take(service, "tmpfs").unwrap_or_default()).iter().map(text) {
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
        if !["bind", "volume", "tmpfs"].contains(&text(&mount["type"]).as_str()) {
            report.refuse(&format!("{path}.volumes.type"), "use bind, volume or tmpfs");
        }
        if let Some(size) = mount.pointer_mut("/tmpfs/size") {
            match labels::container::size(&text(size)) {
                Ok(bytes) => *size = json!(bytes),
                Err(error) => report.refuse(&format!("{path}.tmpfs"), &error),
            }
        }
        if let Some(bind) = mount.get_mut("bind")
            && take(bind, "create_host_path") != Some(json!(false))
        {
            directories.push(literal(&mount["source"]));
        }
        for options in ["bind", "volume", "tmpfs"] {
            if mount[options] == json!({}) {
                take(mount, options);
            }
        }
    }
    directories
}
