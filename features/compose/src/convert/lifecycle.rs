//! Pure: start order, jobs, restarts and updates.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{add_to_label, entry, items, members, members_mut, set_default, take, text};

pub(super) fn translate_dependencies(stack: &mut Value) {
    let names: BTreeSet<_> = members(&stack["services"]).map(|(name, _)| name.clone()).collect();
    let mut jobs = BTreeSet::new();
    for (_, service) in members_mut(stack, "services") {
        let dependencies = take(service, "depends_on").unwrap_or_default();
        // An optional dependency may belong to a disabled profile.
        for (name, dependency) in members(&dependencies).filter(|(name, _)| names.contains(*name)) {
            add_to_label(service, labels::AFTER.name, name);
            if dependency["condition"] == "service_completed_successfully" {
                jobs.insert(name.clone());
            }
        }
    }
    for job in jobs {
        let mode = entry(stack, &["services", &job, "deploy", "mode"]);
        *mode =
            json!(if text(mode).starts_with("global") { "global-job" } else { "replicated-job" });
    }
}

pub(crate) fn is_job(service: &Value) -> bool {
    text(&service["deploy"]["mode"]).ends_with("job")
}

pub(super) fn translate(service: &mut Value) {
    if let Some(scale) = take(service, "scale") {
        set_default(service, &["deploy", "replicas"], scale);
    }
    let restart = text(&take(service, "restart").unwrap_or_default());
    let policy = match (restart.as_str(), is_job(service)) {
        ("no", _) | ("", true) => json!({"condition": "none"}),
        ("always" | "unless-stopped", false) => json!({"condition": "any"}),
        _ => {
            match restart.strip_prefix("on-failure:").and_then(|count| count.parse::<u64>().ok()) {
                Some(attempts) => json!({"condition": "on-failure", "max_attempts": attempts}),
                None => json!({"condition": "on-failure"}),
            }
        }
    };
    set_default(service, &["deploy", "restart_policy"], policy);
    if can_overlap(service) {
        for key in ["update_config", "rollback_config"] {
            set_default(service, &["deploy", key, "order"], "start-first");
        }
    }
}

/// True for a server whose old and new task can run side by side, and which shows when it is ready.
fn can_overlap(service: &Value) -> bool {
    let deploy = &service["deploy"];
    let ports = items(&service["ports"]);
    let shows_readiness = !ports.is_empty() || service["healthcheck"]["test"].is_array();
    let writes_data = items(&service["volumes"])
        .iter()
        .any(|mount| mount["type"] != "tmpfs" && mount["read_only"] != true);
    let holds_port = ports.iter().any(|port| port["mode"] == "host")
        || service["networks"].get("host").is_some();
    let holds_device = [labels::DEVICES.name, labels::GPUS.name]
        .iter()
        .any(|label| deploy["labels"].get(label).is_some());
    let is_unwanted = is_job(service) || deploy["update_config"]["order"] == "stop-first";
    shows_readiness && !(writes_data || holds_port || holds_device || is_unwanted)
}
