//! Pure: a deployed service as the daemon lists it, with the progress of a job.

use serde::Deserialize;
use swarmnet_docker_client::objects::{Labels, TaskSpec, UpdateStatus, nullable};
use swarmnet_model::labels::SCHEDULE;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct DeployedService {
    pub(super) spec: Spec,
    #[serde(deserialize_with = "nullable")]
    pub(super) update_status: UpdateStatus,
    #[serde(deserialize_with = "nullable")]
    service_status: TaskCounts,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Spec {
    pub(super) name: String,
    pub(super) task_template: TaskSpec,
    #[serde(deserialize_with = "nullable")]
    labels: Labels,
    mode: Mode,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Mode {
    replicated_job: Option<ReplicatedJob>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ReplicatedJob {
    total_completions: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TaskCounts {
    running_tasks: u64,
    desired_tasks: u64,
    completed_tasks: u64,
}

impl DeployedService {
    pub(super) fn lacks_tasks(&self) -> bool {
        if self.spec.labels.contains_key(SCHEDULE.name) {
            return false;
        }
        let TaskCounts { running_tasks, desired_tasks, completed_tasks } = self.service_status;
        match &self.spec.mode.replicated_job {
            Some(job) => completed_tasks < job.total_completions.unwrap_or(desired_tasks),
            None => running_tasks < desired_tasks,
        }
    }
}
