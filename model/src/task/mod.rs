//! Pure: tasks. A task is a single attempt to run a container of a service on a node.

pub mod container;
pub mod image_content;
pub mod restart;
pub mod slot_history;
pub mod slot_record;
pub mod state;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::defaults::STOP_GRACE_PERIOD;
use crate::document::Document;
use crate::extensions::Extensions;
use crate::id::{NetworkId, NodeId, ServiceId, TaskId};
use crate::labels::ServiceLabels;
use crate::network::endpoint::{Attachment, EndpointSpec, PublishMode, PublishedPort};
use crate::network::node_network::NodeNetworkAttachment;
use crate::network::predefined::PredefinedNetwork;
use crate::node::placement::Placement;
use crate::node::resources::{GenericResource, Resources};
use crate::object_version::Version;
use crate::reason::TaskReason;
use crate::secrets::file_object::Revisions;
use crate::task::container::{ContainerSpec, LogDriver};
use crate::task::restart::RestartPolicy;
use crate::task::slot_record::SlotFacts;
use crate::task::state::{DesiredState, TaskState};

/// Spec of every task of a service. A task with another spec is outdated; see
/// [`crate::rules::up_to_date`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskSpec {
    pub container: ContainerSpec,
    pub resources: Resources,
    pub restart: Option<RestartPolicy>,
    pub placement: Placement,
    pub networks: Vec<NetworkAttachmentSpec>,
    /// Networks that the engine of each node creates.
    pub node_networks: Vec<NodeNetworkAttachment>,
    /// Predefined network of the engine, if the user wants the tasks on such a network.
    pub predefined: Option<PredefinedNetwork>,
    pub log_driver: Option<LogDriver>,
    pub force_update: u64,
}

impl TaskSpec {
    /// True if the tasks are to be on the network.
    pub fn wants(&self, network: &NetworkId) -> bool {
        self.networks.iter().any(|wanted| wanted.network_id == *network)
            || self.node_networks.iter().any(|wanted| wanted.network_id == *network)
    }
}

/// Network on which the user wants the tasks; the API has resolved names to ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkAttachmentSpec {
    pub network_id: NetworkId,
    pub aliases: Vec<String>,
    pub driver_options: BTreeMap<String, String>,
}

/// Task with the managers' bookkeeping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Task {
    pub id: TaskId,
    pub version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub service_id: ServiceId,
    /// Name and labels of the service when the task was created.
    pub service_name: String,
    pub service_labels: ServiceLabels,
    /// Number of the slot: from 1 for replicated services, from 0 for replicated jobs; 0 for
    /// services with a slot per node.
    pub slot: u64,
    /// Execution of the job that the task belongs to.
    pub job_iteration: Option<u64>,
    /// Node of the task, which never changes once set.
    pub node_id: Option<NodeId>,
    pub spec: TaskSpec,
    /// Endpoint spec of the service when the task was created: for host ports and the up-to-date
    /// check.
    pub endpoint_spec: EndpointSpec,
    /// The task template as the user wrote it.
    pub document: Document,
    pub desired_state: DesiredState,
    pub status: TaskStatus,
    /// Addresses from the allocator, in the order of `spec.networks`.
    pub attachments: Vec<Attachment>,
    /// Address on the ingress network, for a task without another address to show: clients look for
    /// an address, but no packet ever has this one. The mesh delivers to `status.gateway`.
    #[serde(default)]
    pub mesh: Option<Attachment>,
    /// Generic resources that the scheduler has assigned for `spec.resources.reserve_generic`.
    #[serde(default)]
    pub assigned_generic: Vec<GenericResource>,
    /// Host-mode ports whose number the user left open, as chosen for the task's node.
    #[serde(default)]
    pub chosen_ports: Vec<PublishedPort>,
    /// Log driver of the swarm when the task was created, for a spec without a log driver.
    #[serde(default)]
    pub default_log_driver: Option<LogDriver>,
    /// Earlier states, each with the time at which the task reached the state.
    #[serde(default)]
    pub history: Vec<(TaskState, Timestamp)>,
    /// Revisions of the task's secrets and configs.
    #[serde(default)]
    pub revisions: Revisions,
    #[serde(default, skip_serializing)]
    pub slot_facts: SlotFacts,
    #[serde(default, skip_serializing_if = "Extensions::is_empty")]
    pub extensions: Extensions,
}

/// Status of a task. [`TaskState`] tells which state is written by the managers, and which by the
/// agent of the task's node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct TaskStatus {
    /// Time at which the task reached the state, by the writer's clock.
    pub timestamp: Timestamp,
    pub state: TaskState,
    pub message: String,
    pub err: Option<String>,
    #[serde(default, skip_serializing)]
    pub reason: Option<TaskReason>,
    /// Digest that the image's tag had on the node, or the id of a locally built image; `None` for a pinned or a
    /// pushed image.
    #[serde(default, skip_serializing)]
    pub image_digest: Option<String>,
    pub container: Option<ContainerStatus>,
    /// Address of the task's gateway interface, local to the node, to which the mesh delivers.
    pub gateway: Option<Ipv4Addr>,
    /// Host-mode ports that the node actually serves.
    pub ports: Vec<PublishedPort>,
}

impl TaskStatus {
    /// Docker's message for a task that may not stay on its node.
    pub const ENFORCED: &str = "task rejected by constraint enforcer";

    /// Error of a task whose container was ended by the stop of its engine or host.
    pub const INTERRUPTED: &str = "the Docker Engine or its host was stopped";

    /// Error of a running task whose container is out of sight because the engine is unavailable.
    pub const ENGINE_AWAY: &str = "the Docker Engine does not answer";

    /// Docker's error of a task whose container has failed its health check.
    pub const UNHEALTHY: &str = "dockerexec: unhealthy container";

    /// Returns the scheduler's reason to hold the task back. The report of an assigned task is its
    /// node's word, and does not count.
    pub fn pending_reason(&self) -> Option<TaskReason> {
        self.reason.filter(|_| self.state <= TaskState::Pending)
    }

    /// True if the start order holds the task back.
    pub fn waits_for_service(&self) -> bool {
        matches!(
            self.pending_reason(),
            Some(TaskReason::WaitsForService | TaskReason::AwaitedJobFailed)
        )
    }

    /// True if the managers have ended the task because the node no longer meets the task's
    /// constraints or reservations.
    pub fn is_enforced(&self) -> bool {
        self.reason == Some(TaskReason::Enforced)
    }

    /// True if the task ended together with the engine or host, which is neither a success nor a
    /// failure of the program.
    ///
    /// The state is then `Failed` for every exit code, because many programs exit with 0 when they
    /// are stopped.
    pub fn is_interrupted(&self) -> bool {
        self.state == TaskState::Failed && self.reason == Some(TaskReason::Interrupted)
    }

    /// True if the container is unhealthy but still running: the agent stops the container once no
    /// node sends new flows.
    pub fn is_unhealthy(&self) -> bool {
        self.state == TaskState::Running && self.reason == Some(TaskReason::Unhealthy)
    }

    /// True if the program ended by itself or could not start. An end that the managers or a stop
    /// of the Docker Engine caused is neither a success nor a failed attempt.
    pub fn ended_by_itself(&self) -> bool {
        matches!(self.state, TaskState::Complete | TaskState::Failed | TaskState::Rejected)
            && !self.is_enforced()
            && !self.is_interrupted()
            && self.reason != Some(TaskReason::NodeLost)
    }

    /// True if the program could not start, or has ended by itself with an error.
    pub fn has_failed(&self) -> bool {
        self.ended_by_itself() && self.state != TaskState::Complete
    }

    /// True if the container is out of sight, because the engine is unavailable.
    pub fn is_engine_away(&self) -> bool {
        self.reason == Some(TaskReason::EngineAway)
    }

    /// True if the process has ended, and the absent engine has not reported its exit code yet.
    pub fn lacks_exit_code(&self) -> bool {
        let has_no_process = self.container.as_ref().is_some_and(|container| container.pid == 0);
        self.state == TaskState::Running && self.is_engine_away() && has_no_process
    }

    /// Returns the status with an error and its reason.
    #[must_use]
    pub fn with_error(&self, reason: TaskReason, err: &str) -> Self {
        Self { err: Some(err.to_owned()), reason: Some(reason), ..self.clone() }
    }

    /// Returns a status without container facts.
    pub fn new(timestamp: Timestamp, state: TaskState, message: &str) -> Self {
        Self {
            timestamp,
            state,
            message: message.to_owned(),
            err: None,
            reason: None,
            image_digest: None,
            container: None,
            gateway: None,
            ports: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerStatus {
    pub container_id: String,
    pub pid: i64,
    pub exit_code: i64,
}

impl Task {
    /// Returns a time that is later for each later task in the Raft log, whatever the clocks of the leaders show.
    /// It equals `created_at` unless a clock has gone back. Compare tasks by this time, and never start a timer from it.
    pub fn logical_time(&self) -> Timestamp {
        self.slot_facts.logical_time.unwrap_or(self.created_at)
    }

    /// Returns the key that sorts tasks by age, the oldest first.
    pub fn order(&self) -> (Timestamp, &TaskId) {
        (self.logical_time(), &self.id)
    }

    /// Returns `service.slot`, or `service.<node id>` for slot 0, as clients show the name.
    pub fn name(&self) -> String {
        match (self.slot, &self.node_id) {
            (0, Some(node)) => format!("{}.{node}", self.service_name),
            (slot, _) => format!("{}.{slot}", self.service_name),
        }
    }

    /// Returns the name of the task's container: `<task name>.<task id>`.
    pub fn container_name(&self) -> String {
        format!("{}.{}", self.name(), self.id)
    }

    /// Returns the ports that the task's own node serves for the task. A task in the node's network
    /// namespace listens on the node's addresses itself.
    pub fn host_ports(&self) -> impl Iterator<Item = &PublishedPort> {
        let served = self.spec.predefined != Some(PredefinedNetwork::Host);
        self.endpoint_spec.host_ports().chain(&self.chosen_ports).filter(move |_| served)
    }

    /// True if the task was made with ports that every node serves.
    pub fn has_ingress_ports(&self) -> bool {
        self.endpoint_spec.ports.iter().any(|port| port.mode == PublishMode::Ingress)
    }

    /// True if the container can change its routes and its firewall.
    pub fn has_net_admin(&self) -> bool {
        let spec = &self.spec.container;
        container::has_net_admin(&spec.capability_add, &spec.capability_drop)
            || self.service_labels.options().privileged == Some(true)
    }

    /// Returns the log driver; `None`: the engine's default.
    pub fn log_driver(&self) -> Option<&LogDriver> {
        self.spec.log_driver.as_ref().or(self.default_log_driver.as_ref())
    }

    /// Returns the time between stop signal and kill.
    pub fn grace_period(&self) -> Duration {
        self.spec.container.stop_grace_period.unwrap_or(STOP_GRACE_PERIOD)
    }

    /// True if the task's program may have run, and written to its volumes.
    pub fn has_run(&self) -> bool {
        let mut states = self.history.iter().map(|(state, _)| *state).chain([self.status.state]);
        self.status.state == TaskState::Failed
            || states.any(|state| (TaskState::Starting..=TaskState::Complete).contains(&state))
    }

    /// Returns the task's node if its program may have written there, else the node of its predecessors.
    pub fn last_node(&self) -> Option<&NodeId> {
        self.node_id.as_ref().filter(|_| self.has_run()).or(self.slot_facts.last_node.as_ref())
    }

    /// Returns the time at which the scheduler has assigned the task.
    pub fn assigned_at(&self) -> Option<Timestamp> {
        self.reached_at(TaskState::Assigned)
    }

    /// Returns the time at which the task reached a state, by the clock of that state's writer.
    pub fn reached_at(&self, wanted: TaskState) -> Option<Timestamp> {
        let mut states =
            self.history.iter().copied().chain([(self.status.state, self.status.timestamp)]);
        states.find(|(state, _)| *state == wanted).map(|(_, at)| at)
    }

    /// True if the task has failed by itself, or a predecessor with the same spec has.
    pub fn shows_failure(&self) -> bool {
        let record = self.slot_facts.record.as_ref();
        self.status.has_failed() || record.is_some_and(|record| !record.failures.is_empty())
    }

    /// True if the scheduler holds the task back for the sake of a volume.
    pub fn waits_for_volume(&self) -> bool {
        self.is_live()
            && matches!(
                self.status.pending_reason(),
                Some(TaskReason::WaitsForVolume | TaskReason::AmbiguousVolume)
            )
    }

    /// True if the task still takes part: desired to run and not ended.
    pub fn is_live(&self) -> bool {
        !self.desired_state.is_terminal() && !self.status.state.is_terminal()
    }

    /// True if the task runs, and is meant to.
    pub fn is_running(&self) -> bool {
        self.is_live() && self.status.state == TaskState::Running
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pending_task_has_a_reason_of_the_scheduler() {
        let reason = Some(TaskReason::WaitsForVolume);
        let read = |state| {
            TaskStatus { reason, ..TaskStatus::new(Timestamp::UNSET, state, "") }.pending_reason()
        };
        assert_eq!([TaskState::Pending, TaskState::Assigned].map(read), [reason, None]);
    }
}
