//! Pure: services: the user's spec and the managers' bookkeeping.

pub mod image_name;
pub mod image_push;

pub mod registry;
pub mod served;
pub mod short_name;
pub mod update;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::document::Document;
use crate::extensions::Extensions;
use crate::id::{NodeId, ServiceId};
use crate::labels::{ServiceLabels, ServiceOptions};
use crate::network::endpoint::{EndpointSpec, ServiceEndpoint};
use crate::network::private_ports::PrivatePorts;
use crate::object_version::Version;
use crate::secrets::file_object::{FileRevisions, Revisions};
use crate::service::registry::RegistryAccess;
use crate::service::served::ServedVersions;
use crate::service::update::{UpdateConfig, UpdateState, UpdateStatus};
use crate::task::image_content::ServiceImages;
use crate::task::{Task, TaskSpec};

/// Spec of a service, from the user. Never edited by the system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceSpec {
    pub name: String,
    pub labels: ServiceLabels,
    pub task: TaskSpec,
    pub mode: ServiceMode,
    pub update: Option<UpdateConfig>,
    pub rollback: Option<UpdateConfig>,
    pub endpoint: EndpointSpec,
    /// The whole spec as the user wrote it.
    pub document: Document,
}

impl ServiceSpec {
    pub fn options(&self) -> &ServiceOptions {
        self.labels.options()
    }

    /// True for a job that runs by the clock, and not at each update.
    pub fn is_scheduled(&self) -> bool {
        self.mode.is_job() && self.options().schedule.is_some()
    }

    /// Finds a service by its name in a label: first in the same stack, then by its whole name.
    pub fn find<T>(&self, name: &str, by_name: impl Fn(&str) -> Option<T>) -> Option<T> {
        let in_stack = stack_of(&self.labels).and_then(|stack| by_name(&format!("{stack}_{name}")));
        in_stack.or_else(|| by_name(name))
    }
}

/// Label with the stack of a service or network.
pub const STACK_LABEL: &str = "com.docker.stack.namespace";
/// Label in which `docker stack deploy` notes the image of the stack file.
pub const STACK_IMAGE_LABEL: &str = "com.docker.stack.image";
/// Label of a task's container with the name of its service.
pub const SERVICE_NAME_LABEL: &str = "com.docker.swarm.service.name";

/// Returns the stack of a service or a task, from the labels of the service.
pub fn stack_of(labels: &BTreeMap<String, String>) -> Option<&str> {
    labels.get(STACK_LABEL).map(String::as_str)
}

/// Mode of a service, which determines the number of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServiceMode {
    Replicated { replicas: u64 },
    Global,
    ReplicatedJob { max_concurrent: u64, total_completions: u64 },
    GlobalJob,
}

impl ServiceMode {
    /// True for jobs, whose tasks run to completion, once per slot.
    pub fn is_job(self) -> bool {
        matches!(self, Self::ReplicatedJob { .. } | Self::GlobalJob)
    }

    /// True if the service has a slot per node instead of numbered slots.
    pub fn is_per_node(self) -> bool {
        matches!(self, Self::Global | Self::GlobalJob)
    }
}

/// Present execution of a job. Every update of the service begins a new execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobStatus {
    pub iteration: u64,
    pub last_execution: Timestamp,
}

/// Service with the managers' bookkeeping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Service {
    pub id: ServiceId,
    pub version: Version,
    /// Index of the last write that changed the spec; `?version=` is accepted if no newer write has
    /// touched the spec.
    pub spec_version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub spec: ServiceSpec,
    /// Spec that a rollback returns to.
    pub previous_spec: Option<ServiceSpec>,
    /// True if the last update changed nothing, and `previous_spec` is absent or from an earlier one.
    #[serde(default, skip_serializing)]
    pub is_spec_repeated: bool,
    /// `None` until the allocator has assigned VIPs and ports for the present spec.
    pub endpoint: Option<ServiceEndpoint>,
    pub update_status: Option<UpdateStatus>,
    /// Present only for jobs.
    pub job: Option<JobStatus>,
    /// True after `docker service rm`: first the tasks are removed, then the service.
    pub pending_delete: bool,
    #[serde(default)]
    pub registry: RegistryAccess,
    #[serde(default)]
    pub revisions: FileRevisions,
    #[serde(default, skip_serializing)]
    pub images: ServiceImages,
    #[serde(default, skip_serializing)]
    pub served: ServedVersions,
    /// Constraints that the last move of a volume has replaced, for a move back.
    #[serde(default, skip_serializing)]
    pub constraints_before_move: Vec<String>,
    /// True if an earlier version had several replicas; see `model/src/rules/scale_up.rs`.
    #[serde(default, skip_serializing)]
    pub had_several_replicas: bool,
    /// Database ports that `docker stack deploy` has published; see `model/src/rules/private_ports.rs`.
    #[serde(default, skip_serializing)]
    pub private_ports: PrivatePorts,
    #[serde(default, skip_serializing_if = "Extensions::is_empty")]
    pub extensions: Extensions,
}

impl Service {
    /// Returns a service that has not been stored yet. The store sets its versions, and chooses the newest revisions
    /// of its secrets and configs.
    pub fn new(id: ServiceId, spec: ServiceSpec, now: Timestamp) -> Self {
        Self {
            id,
            version: Version::default(),
            spec_version: Version::default(),
            created_at: now,
            updated_at: now,
            job: spec.mode.is_job().then_some(JobStatus { iteration: 0, last_execution: now }),
            spec,
            previous_spec: None,
            is_spec_repeated: false,
            endpoint: None,
            update_status: None,
            pending_delete: false,
            registry: RegistryAccess::default(),
            revisions: FileRevisions::default(),
            images: ServiceImages::default(),
            served: ServedVersions::default(),
            constraints_before_move: Vec::new(),
            had_several_replicas: false,
            private_ports: PrivatePorts::new(),
            extensions: Extensions::new(),
        }
    }

    /// Keeps the present spec, with credentials and data, for a rollback. Exception: if the present
    /// spec differs from the kept spec only by newer data, and no update has brought these data to
    /// the tasks yet, the kept spec stays. `docker stack deploy` sends changed configs one by one,
    /// and then the services.
    pub(crate) fn keep_for_rollback(&mut self) {
        if self.has_untried_data() {
            return;
        }
        self.previous_spec = Some(self.spec.clone());
        self.is_spec_repeated = false;
        self.registry.previous.clone_from(&self.registry.current);
        self.revisions.previous.clone_from(&self.revisions.current);
        self.images.previous.clone_from(&self.images.current);
        self.served.previous = self.served.current;
    }

    /// Records an update that changes nothing. A rollback still returns to the last spec that was different.
    pub fn repeat_spec(&mut self) {
        if self.has_completed_data_update() {
            // Without their status, the data would count as untried, and the next rollback would skip them.
            self.is_spec_repeated = true;
        } else {
            self.is_spec_repeated = self.previous_spec.as_ref() != Some(&self.spec);
            self.update_status = None;
        }
    }

    /// Returns the status of the last update: the `UpdateStatus` of Docker's API.
    pub fn status_of_last_update(&self) -> Option<&UpdateStatus> {
        let is_of_earlier_update = self.is_spec_repeated && self.has_completed_data_update();
        self.update_status.as_ref().filter(|_| !is_of_earlier_update)
    }

    /// Returns the spec before the last update, with its revisions: the `PreviousSpec` of Docker's API.
    pub fn spec_before_update(&self) -> Option<(&ServiceSpec, &Revisions)> {
        if self.is_spec_repeated {
            return Some((&self.spec, &self.revisions.current));
        }
        Some((self.previous_spec.as_ref()?, &self.revisions.previous))
    }

    /// True if the last update was a rollback.
    pub fn is_rolled_back(&self) -> bool {
        matches!(
            self.update_status.as_ref().map(|status| status.state),
            Some(
                UpdateState::RollbackStarted
                    | UpdateState::RollbackPaused
                    | UpdateState::RollbackCompleted
            )
        )
    }

    /// True while an update or a rollback replaces tasks.
    pub fn is_updating(&self) -> bool {
        matches!(
            self.update_status.as_ref().map(|status| status.state),
            Some(UpdateState::Updating | UpdateState::RollbackStarted)
        )
    }

    /// True if newer data are the only change of the present update.
    pub fn has_untried_data(&self) -> bool {
        let state = self.update_status.as_ref().map(|status| status.state);
        matches!(state, None | Some(UpdateState::Updating)) && self.differs_only_by_data()
    }

    fn has_completed_data_update(&self) -> bool {
        let state = self.update_status.as_ref().map(|status| status.state);
        state == Some(UpdateState::Completed) && self.differs_only_by_data()
    }

    /// True if a rollback would change only the data of secrets and configs.
    fn differs_only_by_data(&self) -> bool {
        self.revisions.previous != self.revisions.current
            && self.previous_spec.as_ref() == Some(&self.spec)
    }

    /// Returns the slot of a task: its number, and its node if the service has a slot per node.
    pub fn slot_of<'t>(&self, task: &'t Task) -> (u64, Option<&'t NodeId>) {
        (task.slot, task.node_id.as_ref().filter(|_| self.spec.mode.is_per_node()))
    }

    /// Begins the next execution of a job; a service that is no job stays unchanged.
    pub fn execute_again(&mut self, now: Timestamp) {
        if let Some(job) = &mut self.job {
            *job = JobStatus { iteration: job.iteration + 1, last_execution: now };
        }
    }
}
