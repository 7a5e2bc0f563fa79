//! Pure: decides which services restart and which jobs run.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use swarmnet_model::labels::compose;
use swarmnet_model::name::short_list;
use swarmnet_model::{Timestamp, labels, moment};

use crate::convert::Conversion;
use crate::convert::document::{entry, remove, take};
use crate::convert::schema::{Project, Service};
use crate::convert::values::literal;
use crate::observed::Observed;
use crate::observed::deployed::DeployedService;

const DIGEST_BYTES: usize = 8;
const DEFAULT_REPLICAS: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Create,
    Restart,
    /// The deployed service has no record of its deploy, as after another tool.
    Unknown,
    /// Only the replicas or the constraints differ, so the containers that still fit keep running.
    Reschedule,
    Unchanged,
    Run,
    /// The job is left out of the stack file, because every update would run it again.
    Skip,
}

/// Job that is left out of the stack file, unless one of its secrets or configs turns out to have new data.
///
/// Only the managers can compare the data: they do not return a secret, and a digest in a label would let its
/// readers test guesses. So the answer is known only after the stack is deployed.
pub(crate) struct SkippedJob {
    pub(crate) key: String,
    pub(crate) service: Value,
    /// Its secrets and configs, as their section and name.
    pub(crate) files: Vec<(&'static str, String)>,
    last_execution: String,
}

impl SkippedJob {
    /// Takes the times at which its files have last changed. If a time is unknown, the job runs.
    pub(crate) fn is_due(&self, update_times: &[String], now: Timestamp) -> bool {
        let last_execution = moment::parse(&self.last_execution, now);
        update_times.iter().any(|time| {
            moment::parse(time, now).zip(last_execution).is_none_or(|(update, run)| update > run)
        })
    }
}

pub(crate) fn digest(text: &str) -> String {
    Sha256::digest(text)[..DIGEST_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Adds the labels by which the next deploy recognizes a change.
pub(super) fn mark(
    conversion: &mut Conversion,
    stack: &Project,
    observed: &Observed,
) -> BTreeMap<String, Change> {
    let mut services = entry(&mut conversion.stack, &["services"]).clone();
    let digests: BTreeMap<_, _> = stack
        .services
        .iter()
        .map(|(key, given)| (key.clone(), container_digest(&services[key], given, stack)))
        .collect();
    for (_, service) in services.as_object_mut().into_iter().flatten() {
        remove_own_labels(service);
    }
    let stack_digest = digest(&json!([services, digests]).to_string());
    let mut changes = BTreeMap::new();
    for (key, given) in stack.services.iter() {
        let service = entry(&mut conversion.stack, &["services", key]);
        let runs_at_deploy =
            given.is_job() && !given.deploy.labels.contains_key(labels::SCHEDULE.name);
        let digest = if runs_at_deploy { &stack_digest } else { &digests[key] };
        *entry(service, &["deploy", "labels", compose::DIGEST]) = json!(digest);
        let Some(deployed) = observed.deployed(key) else {
            changes.insert(key.clone(), Change::Create);
            continue;
        };
        let is_same = deployed.label(compose::DIGEST).map(|noted| noted == digest);
        let has_ended = !given.is_job() && has_ended(deployed, observed);
        let starts = deployed
            .container()
            .labels
            .get(compose::START)
            .and_then(|count| count.parse::<u32>().ok());
        let starts = starts.unwrap_or_default().wrapping_add(has_ended.into());
        if starts > 0 {
            *entry(service, &["labels", compose::START]) = json!(starts.to_string());
        }
        // Bound files may have changed.
        let is_done =
            given.binds().next().is_none() && !observed.failed_jobs.contains(&deployed.spec.name);
        let change = match is_same {
            Some(true) if runs_at_deploy && is_done => Change::Skip,
            _ if runs_at_deploy || has_ended => Change::Run,
            Some(true) if scheduling_differences(given, deployed).is_empty() => Change::Unchanged,
            Some(true) => Change::Reschedule,
            Some(false) => Change::Restart,
            None => Change::Unknown,
        };
        if change == Change::Skip {
            let remedy = format!("docker service update --force {}", deployed.spec.name);
            let reason = if given.has_files() {
                "unless a secret or config has new data"
            } else {
                "because the project is unchanged"
            };
            conversion.report.note(
                &format!("services.{key}"),
                &format!("the job does not run again, {reason}. To run it: {remedy}"),
            );
        }
        if change == Change::Run && runs_at_deploy && deployed.has_running_tasks() {
            conversion.report.note(
                &format!("services.{key}"),
                "the job is still running; the deploy stops it, and starts it again",
            );
        }
        changes.insert(key.clone(), change);
    }
    changes
}

/// Takes the jobs with [`Change::Skip`] out of the stack file.
pub(super) fn take_skipped_jobs(
    document: &mut Value,
    stack: &Project,
    changes: &BTreeMap<String, Change>,
    observed: &Observed,
) -> Vec<SkippedJob> {
    let mut jobs = Vec::new();
    for (key, job) in stack.services.iter().filter(|(key, _)| changes[key] == Change::Skip) {
        let used = stack.files().filter(|(section, file, _)| job.uses_file(section, file));
        let status = observed.deployed(key).map(|deployed| &deployed.job_status);
        jobs.push(SkippedJob {
            key: key.clone(),
            service: take(entry(document, &["services"]), key).unwrap_or_default(),
            files: used
                .map(|(section, _, definition)| (section, definition.name.to_string()))
                .collect(),
            last_execution: status.map(|status| status.last_execution.clone()).unwrap_or_default(),
        });
    }
    jobs
}

/// Describes new replicas and constraints. The digest leaves them out, because they do not change a container.
pub(super) fn scheduling_differences(service: &Service, deployed: &DeployedService) -> Vec<String> {
    let mut differences = Vec::new();
    let replicas = service.deploy.replicas.unwrap_or(DEFAULT_REPLICAS);
    if let Some(present) = deployed.replicas().filter(|present| *present != replicas) {
        differences.push(format!("replicas {replicas} instead of {present}"));
    }
    let constraints: BTreeSet<_> =
        service.constraints().map(|constraint| literal(&constraint)).collect();
    let placement = &deployed.spec.task_template.placement;
    let present: BTreeSet<_> =
        placement.constraints.iter().map(|constraint| constraint.replace(' ', "")).collect();
    if constraints != present {
        differences.push(format!(
            "constraints {} instead of {}",
            list_or_none(&constraints),
            list_or_none(&present)
        ));
    }
    differences
}

fn list_or_none(constraints: &BTreeSet<String>) -> String {
    if constraints.is_empty() { "none".to_owned() } else { short_list(constraints) }
}

/// True if all containers have exited, and the swarm will not start them again.
fn has_ended(service: &DeployedService, observed: &Observed) -> bool {
    service.lacks_tasks()
        && !observed.tasks.iter().any(|task| task.belongs_to(&service.id) && task.is_wanted())
}

fn remove_own_labels(service: &mut Value) {
    if let Some(labels) = entry(service, &["deploy", "labels"]).as_object_mut() {
        labels.retain(|name, _| !name.starts_with(compose::PREFIX));
    }
}

/// Returns a digest of the settings whose change replaces the containers.
fn container_digest(service: &Value, given: &Service, stack: &Project) -> String {
    let mut settings = service.clone();
    remove(
        entry(&mut settings, &["deploy"]),
        &["labels", "replicas", "placement", "update_config", "rollback_config"],
    );
    let sources: Vec<_> = given.volumes.iter().map(|mount| stack.source_of(mount)).collect();
    let networks: Vec<_> = stack.networks_of(given).map(|network| network.name.as_str()).collect();
    let mut all = json!([
        settings,
        labels::OF_CONTAINER.map(|name| given.deploy.labels.get(name)),
        sources,
        networks
    ]);
    all.sort_all_objects();
    digest(&all.to_string())
}
