//! Commands to nodes, sent through the leader, which alone has sessions with nodes.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::NodeCommand;
use tokio::time::timeout;
use tonic::Status;

use crate::dispatcher::inbox::Inbox;
use crate::dispatcher::run::LoopRequest;
use crate::forward;
use crate::raft::{Leader, RaftGroup};

/// Longest wait for the leader, which answers at once. Callers repeat a command if the node does not react.
const DEADLINE: Duration = Duration::from_secs(2);

/// Sends commands to nodes.
#[derive(Clone)]
pub(crate) struct NodeCommands {
    pub(crate) group: Arc<RaftGroup>,
    pub(crate) inbox: Inbox,
    pub(crate) tls: TlsContext,
}

impl NodeCommands {
    /// Sends commands to their nodes, through the leader's sessions.
    ///
    /// # Errors
    /// `Unavailable` or `DeadlineExceeded` if there is no leader, or no answer from the leader in time.
    pub(crate) async fn send(&self, commands: Vec<NodeCommand>) -> Result<(), Status> {
        let sent = async {
            match self.group.await_leader(DEADLINE).await {
                Leader::Own => self.inbox.ask(LoopRequest::SendCommands { commands }).await,
                Leader::Other(leader) => {
                    forward::send_commands(&self.tls, &leader.addr, commands).await
                }
                Leader::Unknown => Err(Status::unavailable("the swarm does not have a leader")),
            }
        };
        timeout(DEADLINE, sent)
            .await
            .unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")))
    }
}
