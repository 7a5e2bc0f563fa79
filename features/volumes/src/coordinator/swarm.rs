//! Interface between the volume commands and the swarm. `engine-api` implements it, and so do the tests.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::volume_move::{VolumeCommand, VolumePass};
use swarmnet_model::{CallError, NodeId, Reply, SecretText, Service, Tables, VolumeCall};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The manager on which a command runs.
#[async_trait]
pub trait Manager: Send + Sync {
    /// Returns the cluster's state, not older than any write that was confirmed before the call.
    async fn read(&self) -> Result<Arc<Tables>, CallError>;

    /// Returns the state that this manager holds now; `None` after its demotion.
    fn known_tables(&self) -> Option<Arc<Tables>>;

    /// Sends a change to the leader. After an error, the change may still have been made.
    async fn call(&self, call: VolumeCall) -> Result<Reply, CallError>;

    /// Returns the registry credentials that the tasks of a service get: its own, and a newer login.
    fn registry_logins(&self, tables: &Tables, service: &Service) -> [Option<SecretText>; 2];
}

/// All nodes of the swarm, including this one.
#[async_trait]
pub trait Nodes: Send + Sync {
    /// Sends a command to a node. The command determines the type of the response.
    async fn command(&self, node: &NodeId, command: VolumeCommand) -> Result<Value, NodeError>;

    /// Begins a node's part of a pass over a volume, which ends when the stream is dropped.
    async fn begin_pass(
        &self,
        node: &NodeId,
        pass: VolumePass,
    ) -> Result<Box<dyn ByteStream>, NodeError>;
}

/// A node has refused a request, or cannot be reached. The text is for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NodeError(pub String);

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

pub struct Swarm {
    pub manager: Arc<dyn Manager>,
    pub nodes: Arc<dyn Nodes>,
    /// Cancelled when the daemon stops.
    pub cancel: CancellationToken,
    /// Longest wait of a command for other commands.
    pub wait_limit: Duration,
}

impl Swarm {
    pub(super) async fn tables(&self) -> Result<Arc<Tables>, CallError> {
        timeout(CALL_TIMEOUT, self.manager.read()).await.map_err(|_| CallError::deadline())?
    }

    pub(super) async fn command<T: DeserializeOwned>(
        &self,
        node: &NodeId,
        command: VolumeCommand,
    ) -> Result<T, NodeError> {
        let response = self.nodes.command(node, command).await?;
        serde_json::from_value(response).map_err(|error| {
            NodeError(format!("node {node} runs a different version of swarmnet: {error}"))
        })
    }
}
