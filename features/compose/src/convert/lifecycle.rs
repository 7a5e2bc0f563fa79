//! Pure: start order, jobs, restarts and updates.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{add_to_label, entry, members_mut, remove, set_default};
use super::lenient::read;
use super::schema::{Project, Service};

pub(super) fn translate_dependencies(stack: &mut Value) {
    let Project { services, .. } = read(stack);
    let mut jobs = BTreeSet::new();
    for (_, service) in members_mut(stack, "services") {
        let Service { depends_on, .. } = read(service);
        remove(service, &["depends_on"]);
        // An optional dependency may belong to a disabled profile.
        for (name, dependency) in depends_on.iter().filter(|(name, _)| services.contains(name)) {
            add_to_label(service, labels::AFTER.name, name);
            if dependency.condition == "service_completed_successfully" {
                jobs.insert(name.clone());
            }
        }
    }
    for job in jobs {
        let is_global = services.get(&job).is_some_and(Service::is_global);
        *entry(stack, &["services", &job, "deploy", "mode"]) =
            json!(if is_global { "global-job" } else { "replicated-job" });
    }
}

pub(super) fn translate(service: &mut Value) {
    let given: Service = read(service);
    remove(service, &["scale", "restart"]);
    if let Some(scale) = given.scale.clone() {
        set_default(service, &["deploy", "replicas"], scale);
    }
    let restart = given.restart.as_str();
    let policy = match (restart, given.is_job()) {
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
    if can_overlap(&given) {
        for key in ["update_config", "rollback_config"] {
            set_default(service, &["deploy", key, "order"], "start-first");
        }
    }
}

/// True for a server whose old and new task can run side by side, and which shows when it is ready.
fn can_overlap(service: &Service) -> bool {
    let Service { deploy, ports, .. } = service;
    let shows_readiness = !ports.is_empty() || service.healthcheck.test.is_some();
    let writes_data = service.volumes.iter().any(|mount| mount.kind != "tmpfs" && !mount.read_only);
    let holds_port = ports.iter().any(|port| port.mode == "host") || service.is_on_host_network();
    let holds_device = [labels::DEVICES.name, labels::GPUS.name]
        .iter()
        .any(|label| deploy.labels.contains_key(*label));
    let is_unwanted = service.is_job() || deploy.update_config.order == "stop-first";
    shows_readiness && !(writes_data || holds_port || holds_device || is_unwanted)
}
