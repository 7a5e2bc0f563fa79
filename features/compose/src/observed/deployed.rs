//! Pure: a deployed service as the daemon lists it, with the progress of a job.

use serde::Deserialize;
use serde::de::IgnoredAny;
use swarmnet_docker_client::objects::{Endpoint, Labels, Placement, nullable};
use swarmnet_model::labels::SCHEDULE;
use swarmnet_model::service::STACK_LABEL;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct DeployedService {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    pub(crate) endpoint: Endpoint,
    pub(crate) spec: Spec,
    #[serde(deserialize_with = "nullable")]
    service_status: TaskCounts,
    #[serde(deserialize_with = "nullable")]
    pub(crate) job_status: JobStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct JobStatus {
    pub(crate) last_execution: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Spec {
    pub(crate) name: String,
    pub(crate) task_template: Template,
    #[serde(deserialize_with = "nullable")]
    labels: Labels,
    mode: Mode,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Template {
    pub(crate) container_spec: ContainerSpec,
    #[serde(deserialize_with = "nullable")]
    pub(crate) placement: Placement,
    #[serde(deserialize_with = "nullable")]
    pub(crate) networks: Vec<Attachment>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Attachment {
    /// Id of the network.
    pub(crate) target: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) aliases: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ContainerSpec {
    pub(crate) image: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) hostname: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) labels: Labels,
    #[serde(deserialize_with = "nullable")]
    pub(crate) mounts: Vec<Mount>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) secrets: Vec<Secret>,
    #[serde(deserialize_with = "nullable")]
    configs: Vec<Config>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Config {
    config_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Mount {
    pub(crate) source: String,
    pub(crate) target: String,
    pub(crate) read_only: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Secret {
    pub(crate) secret_name: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) file: SecretFile,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct SecretFile {
    pub(crate) mode: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Mode {
    replicated: Option<Replicated>,
    global: Option<IgnoredAny>,
    global_job: Option<IgnoredAny>,
    replicated_job: Option<ReplicatedJob>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Replicated {
    replicas: Option<u64>,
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
    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.spec.labels.get(name).map(String::as_str)
    }

    pub(crate) fn is_in(&self, stack: &str) -> bool {
        self.label(STACK_LABEL) == Some(stack)
    }

    pub(crate) fn container(&self) -> &ContainerSpec {
        &self.spec.task_template.container_spec
    }

    /// True if the service has the secret or config with this name.
    pub(crate) fn has_file(&self, section: &str, name: &str) -> bool {
        let container = self.container();
        if section == "secrets" {
            container.secrets.iter().any(|secret| secret.secret_name == name)
        } else {
            container.configs.iter().any(|config| config.config_name == name)
        }
    }

    /// Returns the mode as a stack file writes it.
    pub(crate) fn mode(&self) -> &'static str {
        match self.spec.mode {
            Mode { global: Some(_), .. } => "global",
            Mode { global_job: Some(_), .. } => "global-job",
            Mode { replicated_job: Some(_), .. } => "replicated-job",
            Mode { .. } => "replicated",
        }
    }

    /// Returns `None` for a global service or a job.
    pub(crate) fn replicas(&self) -> Option<u64> {
        self.spec.mode.replicated.as_ref()?.replicas
    }

    pub(crate) fn is_job(&self) -> bool {
        self.mode().ends_with("job")
    }

    /// True if a task runs, or may start without a further command.
    pub(crate) fn is_active(&self) -> bool {
        self.has_running_tasks() || self.lacks_tasks() || self.label(SCHEDULE.name).is_some()
    }

    pub(crate) fn has_running_tasks(&self) -> bool {
        self.service_status.running_tasks > 0
    }

    pub(crate) fn lacks_tasks(&self) -> bool {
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
