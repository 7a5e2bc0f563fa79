//! Pure: services.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::rules::task_counts::TaskCounts;
use swarmnet_model::secrets::file_object::Revisions;
use swarmnet_model::{
    Document, Service, ServiceMode, ServiceSpec, Tables, Timestamp, UpdateStatus,
};

use crate::convert::endpoint::{self, EndpointBody};
use crate::convert::service_document::{insert_defaults, show_revisions, strip_call_options};
use crate::convert::task_template::{NetworkBody, TemplateBody, task_spec};
use crate::convert::update::{UpdateBody, update_config};
use crate::error::ApiError;
use crate::json::{member, typed, wire};

wire! {
    ServiceBody {
        "Name" => name: String,
        "Labels" => labels: BTreeMap<String, String>,
        "TaskTemplate" => task: TemplateBody,
        "Mode" => mode: ModeBody,
        "UpdateConfig" => update: Option<UpdateBody>,
        "RollbackConfig" => rollback: Option<UpdateBody>,
        // Former place of the networks; `service_document::gate` moves the list to the task
        // template.
        "Networks" => networks: Vec<NetworkBody>,
        "EndpointSpec" => endpoint: EndpointBody,
    }
}

wire! {
    ModeBody {
        "Replicated" => replicated: Option<Replicated>,
        "Global" => global: Option<Value>,
        "ReplicatedJob" => replicated_job: Option<ReplicatedJob>,
        "GlobalJob" => global_job: Option<Value>,
    }
}

wire! { Replicated { "Replicas" => replicas: Option<u64>, } }

wire! {
    ReplicatedJob {
        "MaxConcurrent" => max_concurrent: Option<u64>,
        "TotalCompletions" => total_completions: Option<u64>,
    }
}

/// Reads a complete document whose network targets are ids.
///
/// # Errors
/// 400 with Docker's texts, 501 for what this version cannot do.
pub(crate) fn spec(document: &Value) -> Result<ServiceSpec, ApiError> {
    let body: ServiceBody = typed(document)?;
    Ok(ServiceSpec {
        mode: mode(&body.mode)?,
        update: body.update.map(update_config).transpose()?,
        rollback: body.rollback.map(update_config).transpose()?,
        endpoint: endpoint::spec(body.endpoint)?,
        task: task_spec(body.task)?,
        name: body.name,
        labels: body.labels.into(),
        document: Document(document.to_string()),
    })
}

fn mode(body: &ModeBody) -> Result<ServiceMode, ApiError> {
    let kinds = [
        body.replicated.is_some(),
        body.global.is_some(),
        body.replicated_job.is_some(),
        body.global_job.is_some(),
    ];
    if kinds.iter().filter(|present| **present).count() > 1 {
        return Err(ApiError::bad_request("must specify only one service mode"));
    }
    if body.global.is_some() {
        return Ok(ServiceMode::Global);
    }
    if body.global_job.is_some() {
        return Ok(ServiceMode::GlobalJob);
    }
    if let Some(job) = &body.replicated_job {
        let max_concurrent = job.max_concurrent.unwrap_or(1);
        let total_completions = job.total_completions.unwrap_or(max_concurrent);
        return Ok(ServiceMode::ReplicatedJob { max_concurrent, total_completions });
    }
    let replicas = body.replicated.as_ref().and_then(|replicated| replicated.replicas);
    Ok(ServiceMode::Replicated { replicas: replicas.unwrap_or(1) })
}

/// Renders a service.
pub(crate) fn service(service: &Service, with_defaults: bool) -> Value {
    let Service {
        id,
        version,
        created_at,
        updated_at,
        spec,
        previous_spec: _,
        is_spec_repeated: _,
        served: _,
        constraints_before_move: _,
        had_several_replicas: _,
        private_ports: _,
        extensions: _,
        images: _,
        endpoint: given,
        update_status: _,
        job,
        revisions,
        // Fields that clients do not see.
        spec_version: _,
        pending_delete: _,
        registry: _,
    } = service;
    let mut value = json!({
        "ID": id,
        "Version": {"Index": version.0},
        "CreatedAt": created_at.to_string(),
        "UpdatedAt": updated_at.to_string(),
        "Spec": render_spec(spec, &revisions.current, with_defaults),
    });
    if let Some((previous, revisions)) = service.spec_before_update() {
        // Docker inserts defaults into the present spec only.
        value["PreviousSpec"] = render_spec(previous, revisions, false);
    }
    value["Endpoint"] = endpoint::endpoint(given.as_ref());
    if let Some(status) = service.status_of_last_update() {
        value["UpdateStatus"] = update_status(status, *updated_at);
    }
    if let Some(job) = job {
        value["JobStatus"] = json!({
            "JobIteration": iteration(job.iteration),
            "LastExecution": job.last_execution.to_string(),
        });
    }
    value
}

/// Renders the number of a job's execution; Docker leaves out the number of the first execution.
pub(crate) fn iteration(index: u64) -> Value {
    if index == 0 { json!({}) } else { json!({"Index": index}) }
}

fn render_spec(spec: &ServiceSpec, revisions: &Revisions, with_defaults: bool) -> Value {
    let parsed = serde_json::from_str(&spec.document.0).ok().filter(Value::is_object);
    let mut document = parsed.unwrap_or_else(|| bare_spec(spec));
    // A stored document may have them.
    strip_call_options(&mut document);
    if with_defaults {
        insert_defaults(&mut document);
    }
    let files = &spec.task.container.files;
    show_revisions(member(&mut document, "TaskTemplate"), files, revisions);
    document
}

/// Renders the main fields of a spec whose document cannot be read.
fn bare_spec(spec: &ServiceSpec) -> Value {
    let mode = match spec.mode {
        ServiceMode::Replicated { replicas } => json!({"Replicated": {"Replicas": replicas}}),
        ServiceMode::Global => json!({"Global": {}}),
        ServiceMode::ReplicatedJob { max_concurrent, total_completions } => json!({
            "ReplicatedJob":
                {"MaxConcurrent": max_concurrent, "TotalCompletions": total_completions},
        }),
        ServiceMode::GlobalJob => json!({"GlobalJob": {}}),
    };
    json!({
        "Name": spec.name,
        "Labels": spec.labels,
        "TaskTemplate": {
            "ContainerSpec": {"Image": spec.task.container.image, "Isolation": "default"},
            "ForceUpdate": spec.task.force_update,
            "Runtime": "container",
        },
        "Mode": mode,
    })
}

fn update_status(status: &UpdateStatus, updated_at: Timestamp) -> Value {
    // The logical time lies ahead after the clock was set back.
    let started_at = status.started_at.min(updated_at);
    let mut value = json!({
        "State": status.state.as_str(),
        "StartedAt": started_at.to_string(),
    });
    if let Some(completed) = status.completed_at {
        value["CompletedAt"] = json!(completed.to_string());
    }
    value["Message"] = json!(status.message);
    value
}

/// Counts tasks for `docker service ls`. Running tasks count only if they should run, and only on ready nodes; for a
/// job, only tasks of the present execution count.
pub(crate) fn status(service: &Service, tables: &Tables) -> Value {
    let TaskCounts { running, desired, completed } = TaskCounts::of(service, tables);
    json!({"RunningTasks": running, "DesiredTasks": desired, "CompletedTasks": completed})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(document: Value) -> String {
        spec(&document).unwrap_err().message().to_owned()
    }

    #[test]
    fn unknown_words_are_refused_in_dockers_texts() {
        let template = |template: Value| json!({"TaskTemplate": template});
        let container = |spec: Value| json!({"TaskTemplate": {"ContainerSpec": spec}});
        let endpoint = |spec: Value| json!({"EndpointSpec": spec});
        let port = |spec: Value| json!({"EndpointSpec": {"Ports": [spec]}});
        let update = |spec: Value| json!({"UpdateConfig": spec});
        for (document, text) in [
            (
                json!({"Mode": {"Global": {}, "Replicated": {}}}),
                "must specify only one service mode",
            ),
            (endpoint(json!({"Mode": "x"})), "invalid resolution mode: \"x\""),
            (port(json!({"Protocol": "icmp"})), "invalid protocol: \"icmp\""),
            (port(json!({"TargetPort": 65536})), "invalid JSON: EndpointSpec.Ports[0].TargetPort"),
            (update(json!({"FailureAction": "x"})), "unrecognized update failure action x"),
            (update(json!({"Order": "x"})), "unrecognized update order x"),
            (update(json!({"Delay": -1})), "TaskSpec: update-delay cannot be negative"),
            (update(json!({"MaxFailureRatio": 2})), "update-maxfailureratio cannot be less than 0"),
            (template(json!({"Runtime": "x"})), "unsupported runtime"),
            (template(json!({"Runtime": "attachment"})), "mismatched Runtime and *Spec fields"),
            (
                template(json!({"RestartPolicy": {"Condition": "x"}})),
                "invalid RestartCondition: \"x\"",
            ),
            (
                container(json!({"Healthcheck": {"Interval": 5}})),
                "ContainerSpec: Interval in HealthConfig cannot be less than 1ms",
            ),
            (container(json!({"Secrets": [{}]})), "malformed secret reference"),
            (container(json!({"Configs": [{}]})), "malformed config reference"),
            (
                container(json!({"Privileges": {"Seccomp": {"Mode": "x"}}})),
                "invalid Privileges.Seccomp.Mode: \"x\"",
            ),
        ] {
            let message = refused(document.clone());
            assert!(message.contains(text), "{document}: {message}");
        }
    }

    #[test]
    fn a_spec_without_documents_text_still_shows_its_core() {
        let mut bare = spec(&json!({"Name": "x", "Mode": {"Global": {}}})).unwrap();
        bare.document = Document("broken".to_owned());
        assert_eq!(render_spec(&bare, &Revisions::new(), false)["Mode"], json!({"Global": {}}));
    }
}
