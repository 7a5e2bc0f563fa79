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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_service_needs_running_tasks_and_a_job_completed_ones() {
        let job = json!({"ReplicatedJob": {"TotalCompletions": 2}});
        for (spec, running, completed, lacks_tasks) in [
            (json!({}), 0, 0, true),
            (json!({}), 1, 0, false),
            (json!({"Mode": job}), 1, 1, true),
            (json!({"Mode": job}), 0, 2, false),
            (json!({"Mode": job, "Labels": {SCHEDULE.name: "@daily"}}), 0, 0, false),
        ] {
            let counts =
                json!({"DesiredTasks": 1, "RunningTasks": running, "CompletedTasks": completed});
            let listed = json!({"Spec": spec, "ServiceStatus": counts});
            assert_eq!(
                DeployedService::deserialize(&listed).unwrap().lacks_tasks(),
                lacks_tasks,
                "{listed}"
            );
        }
    }
}
