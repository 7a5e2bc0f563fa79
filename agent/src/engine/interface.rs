//! Interface of the container engine for tasks: trait, errors and answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use ipnetwork::Ipv4Network;
use serde::Deserialize;
use swarmnet_docker_client::objects::Image;
use swarmnet_docker_client::objects::nullable;
use swarmnet_model::{LogOptions, NodeId, NodeNetworkAttachment, SecretText, TaskId};

use super::container::{ContainerRequest, EndpointRequest};
use super::events::EngineEvent;
use super::facts::EngineFacts;
use crate::wiring::EngineNetworkSpec;

/// Error of the container engine.
#[derive(Debug, Clone, thiserror::Error)]
pub enum EngineError {
    /// The engine cannot be reached, or the answer cannot be read.
    #[error("the Docker Engine does not answer: {reason}")]
    Away { reason: String },
    /// The engine did not answer in time; the request may still take effect.
    #[error("the Docker Engine did not answer within {} s", .after.as_secs())]
    TimedOut { after: Duration },
    /// The object does not exist.
    #[error("{message}")]
    Missing { message: String },
    /// An object with the same name exists.
    #[error("{message}")]
    Conflict { message: String },
    /// The engine refused the request; `message` is the engine's text.
    #[error("{message}")]
    Refused { message: String },
}

impl EngineError {
    /// True if the same call may succeed later without any change.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Away { .. } | Self::TimedOut { .. } => true,
            Self::Missing { .. } | Self::Conflict { .. } | Self::Refused { .. } => false,
        }
    }
}

/// Exit code of a killed process.
pub const KILLED: i64 = 137;
/// Exit code that the engine reports if it has lost the real one, because containerd or the host has restarted.
pub const EXIT_CODE_LOST: i64 = 255;

/// Result of a container's health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The container has no health check.
    Unchecked,
    /// The checks have no result since the container was started or paused, or since it exited.
    Starting,
    Healthy,
    Unhealthy,
}

/// State of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContainerState {
    /// Created, never started.
    Created,
    Running {
        pid: i64,
        health: Health,
    },
    /// Ended, or failed to start (`error` then has the reason).
    Exited {
        code: i64,
        error: String,
        health: Health,
    },
    /// Partly removed by the engine: no process runs, and the container cannot be started.
    Dead,
}

/// State of a task's container in the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerFacts {
    pub id: String,
    pub task_id: Option<TaskId>,
    pub state: ContainerState,
    /// Names of the container's networks, attached or to be attached at the start.
    pub networks: Vec<String>,
    pub mounts: Vec<WritableMount>,
    pub is_oom_killed: bool,
    /// Output of the last health check, if it has failed.
    pub failed_check: Option<String>,
}

/// Volume or path of the node that a container can write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WritableMount {
    pub target: String,
    /// Path on the node.
    pub path: PathBuf,
    pub volume: Option<String>,
}

/// Engine network that the agent created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineNetwork {
    pub id: String,
    pub name: String,
    pub driver: String,
    /// Value of [`crate::wiring::NETWORK_LABEL`].
    pub label: String,
    /// `None` if the network's driver assigns no IPv4 addresses.
    pub subnet: Option<Ipv4Network>,
}

/// Driver and options of a volume at its creation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct EngineVolume {
    pub driver: String,
    /// Also empty if the driver does not report options.
    #[serde(default, deserialize_with = "nullable")]
    pub options: BTreeMap<String, String>,
}

/// Container that belongs to no task, with its networks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandaloneContainer {
    pub id: String,
    pub name: String,
    /// Also true for a container that is about to start.
    pub running: bool,
    /// Network names, with the address requested in the container's settings.
    pub endpoints: Vec<(String, Ipv4Addr)>,
    /// True if the container's settings name the bridge for published ports.
    pub is_on_ports_bridge: bool,
}

/// Log of a container in the engine's format: framed, or raw if the container has a terminal.
pub type LogBytes = BoxStream<'static, Result<Bytes, EngineError>>;

/// Container engine for the agent's tasks.
#[async_trait]
pub trait Engine: Send + Sync + 'static {
    /// Returns facts about the engine and its machine.
    async fn facts(&self) -> Result<EngineFacts, EngineError>;

    /// Returns id and task of all containers of this node's tasks, including stopped containers.
    async fn task_containers(&self, node: &NodeId)
    -> Result<BTreeMap<String, TaskId>, EngineError>;

    /// Returns the standalone containers on any of these networks, including stopped containers.
    async fn standalone_containers(
        &self,
        networks: &[String],
    ) -> Result<Vec<StandaloneContainer>, EngineError>;

    /// True if a container, also a stopped one, has this network as its `NetworkMode`.
    async fn is_network_mode(&self, network: &str) -> Result<bool, EngineError>;

    /// Returns those of the given host files that a container mounts, also a stopped container.
    async fn mounted(&self, files: &BTreeSet<PathBuf>) -> Result<BTreeSet<PathBuf>, EngineError>;

    /// Returns the container with this id or name, or `None`.
    async fn container(&self, reference: &str) -> Result<Option<ContainerFacts>, EngineError>;

    /// Returns the image with this reference or id, or `None`.
    async fn image(&self, reference: &str) -> Result<Option<Image>, EngineError>;

    /// Gives the image with this id a further name.
    async fn tag_image(&self, id: &str, name: &str) -> Result<(), EngineError>;

    /// Pulls an image. With `answer_within`, gives up if no registry answers in that time; a
    /// started transfer is never interrupted.
    async fn pull_image(
        &self,
        image: &str,
        credentials: Option<&SecretText>,
        answer_within: Option<Duration>,
    ) -> Result<(), EngineError>;

    /// Creates a container on its first network and returns the id. Meanwhile the engine copies
    /// files of the image into empty volumes, and continues even if the caller stops waiting.
    async fn create_container(&self, request: &ContainerRequest) -> Result<String, EngineError>;

    /// Returns the volume with this name, or `None`.
    async fn volume(&self, name: &str) -> Result<Option<EngineVolume>, EngineError>;

    /// Removes a volume; a missing volume is no error. `Conflict` if a container has it.
    async fn remove_volume(&self, name: &str) -> Result<(), EngineError>;

    /// Returns the tasks whose containers run with a volume.
    async fn running_tasks_with(&self, volume: &str) -> Result<Vec<TaskId>, EngineError>;

    /// Connects a container that has not started to a further network.
    async fn connect(&self, id: &str, endpoint: &EndpointRequest) -> Result<(), EngineError>;

    /// Disconnects a container in any state from a network; a missing container or network is no
    /// error.
    async fn disconnect(&self, network: &str, id: &str) -> Result<(), EngineError>;

    /// Starts a container; a running container stays as it is.
    async fn start_container(&self, id: &str) -> Result<(), EngineError>;

    /// Sends the stop signal, waits for the grace period, then kills. A stopped container stays as
    /// it is.
    async fn stop_container(&self, id: &str, grace: Duration) -> Result<(), EngineError>;

    /// Removes a container by force, with its anonymous volumes; a missing container is no error.
    async fn remove_container(&self, id: &str) -> Result<(), EngineError>;

    /// Like `remove_container`, but all volumes stay.
    async fn remove_container_only(&self, id: &str) -> Result<(), EngineError>;

    /// Returns the networks with the agent's label.
    async fn networks(&self) -> Result<Vec<EngineNetwork>, EngineError>;

    /// Creates a network and returns the id; `Conflict` if the name is taken.
    async fn create_network(
        &self,
        name: &str,
        spec: &EngineNetworkSpec,
    ) -> Result<String, EngineError>;

    /// Creates a node-local network with a driver of the engine and the user's settings, adds the
    /// agent's label, and returns the id. `Conflict` if the name is taken, `Missing` if the network
    /// named in `ConfigFrom` does not exist.
    async fn create_node_network(
        &self,
        network: &NodeNetworkAttachment,
    ) -> Result<String, EngineError>;

    /// Creates the bridge for the published ports of standalone containers, and returns the id.
    /// `Conflict` if the name is taken.
    async fn create_ports_bridge(&self) -> Result<String, EngineError>;

    /// Removes a network; a missing network is no error.
    async fn remove_network(&self, id: &str) -> Result<(), EngineError>;

    /// Returns a container's log. The engine sends only as fast as the stream is read; dropping the
    /// stream ends the request.
    ///
    /// # Errors
    /// `Refused` with the engine's text, for example if the log driver does not support reading.
    async fn logs(&self, container: &str, wanted: &LogOptions) -> Result<LogBytes, EngineError>;

    /// Returns events of containers from now on. The stream ends when the engine stops.
    async fn events(&self) -> Result<BoxStream<'static, EngineEvent>, EngineError>;
}

/// Disconnects the users' containers from an agent's network, then removes the network.
///
/// # Errors
/// Errors of the engine; a later call finds the remaining network by its label.
pub async fn take_down(engine: &dyn Engine, network: &EngineNetwork) -> Result<(), EngineError> {
    for container in engine.standalone_containers(std::slice::from_ref(&network.name)).await? {
        engine.disconnect(&network.id, &container.id).await?;
    }
    engine.remove_network(&network.id).await
}
