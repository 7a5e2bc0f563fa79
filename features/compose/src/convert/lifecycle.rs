//! Pure: start order, jobs, restarts and updates.

use serde_json::{Value, json};
use swarmnet_model::labels;
use swarmnet_model::labels::value::entries;
use swarmnet_model::name::short_list;

use super::document::{add_to_label, entry, remove, set_default, take, text};
use super::ports::Published;
use super::report::Report;
use super::schema::{Port, Project, Service};
use super::{resources, stack_key};

pub(super) fn translate_dependencies(stack: &mut Value, project: &Project) {
    let services = &project.services;
    for (key, given) in services.iter() {
        let service = entry(stack, &["services", key]);
        let Service { depends_on, deploy, .. } = given;
        let written = deploy.labels.get(labels::AFTER.name).map(text).unwrap_or_default();
        remove(service, &["depends_on"]);
        // An optional dependency may belong to a disabled profile.
        for (name, dependency) in depends_on.iter().filter(|(name, _)| services.contains(name)) {
            let condition = match dependency.condition.as_str() {
                // Compose has no jobs, so such a file expects to wait for the end.
                _ if services.get(name).is_some_and(Service::has_job_mode) => "",
                "service_started" => ":started",
                "service_healthy" => ":healthy",
                _ => "",
            };
            let key = stack_key(name);
            add_to_label(service, labels::AFTER.name, &format!("{key}{condition}"));
            // An entry that the user has written also applies to restarts.
            if !entries(&written).any(|entry| entry.split(':').next() == Some(&key)) {
                add_to_label(service, labels::compose::DEPENDS_ON, &key);
            }
        }
        if given.must_complete {
            let mode = if given.is_global() { "global-job" } else { "replicated-job" };
            *entry(service, &["deploy", "mode"]) = json!(mode);
        }
    }
}

/// The managers refuse a job with these settings, which a file often shares between services through an anchor.
pub(super) fn drop_update_settings_of_jobs(
    stack: &mut Value,
    project: &Project,
    report: &mut Report,
) {
    for (name, _) in project.services.iter().filter(|(_, service)| service.is_job()) {
        let service = entry(stack, &["services", name]);
        for key in ["update_config", "rollback_config"] {
            if take(entry(service, &["deploy"]), key).is_some() {
                let path = format!("services.{name}.deploy.{key}");
                report.note(&path, "dropped: a job has no rolling updates");
            }
        }
    }
}

pub(super) fn note_default_restarts(project: &Project, report: &mut Report) {
    let has_default = |service: &Service| {
        service.restart.is_empty() && service.deploy.restart_policy.is_none() && !service.is_job()
    };
    let names = short_list(
        project.services.iter().filter(|(_, service)| has_default(service)).map(|(name, _)| name),
    );
    if !names.is_empty() {
        report.note(
            &format!("services.{names}"),
            "starts again after a failure, unless you set `restart: \"no\"`",
        );
    }
}

pub(super) fn translate(
    service: &mut Value,
    given: &Service,
    published: &Published<'_>,
    has_added_volumes: bool,
    path: &str,
    report: &mut Report,
) {
    remove(service, &["scale", "restart"]);
    if let Some(scale) = given.scale {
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
    // Any other single replica may be a worker or a scheduler that must not run twice.
    let order = &given.deploy.update_config.order;
    let is_server = given.has_replicas() || published.is_public || *order == "start-first";
    if is_server && !has_added_volumes && can_overlap(given, published.ports) {
        if !given.has_replicas() && order.is_empty() {
            report.note(path, "an update starts the new container before it stops the old one, unless you set `deploy.update_config.order: stop-first`");
        }
        for key in ["update_config", "rollback_config"] {
            set_default(service, &["deploy", key, "order"], "start-first");
        }
    }
}

/// True for a server whose old and new task can run side by side, and which shows when it is ready.
fn can_overlap(service: &Service, ports: &[Port]) -> bool {
    let shows_readiness = !ports.is_empty() || service.healthcheck.test.is_some();
    let writes_data = service.volumes.iter().any(|mount| mount.kind != "tmpfs" && !mount.read_only);
    let holds_port = ports.iter().any(|port| port.mode == "host") || service.is_on_host_network();
    let holds_device = resources::holds_device(service);
    let is_unwanted = service.is_job() || service.deploy.update_config.order == "stop-first";
    shows_readiness && !(writes_data || holds_port || holds_device || is_unwanted)
}
