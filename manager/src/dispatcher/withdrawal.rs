//! Waits until no node sends new connections to a node that is about to stop.

use std::time::Duration;

use swarmnet_model::NodeId;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::inbox::{Inbox, not_leading};
use super::run::LoopRequest;
use crate::store::Store;

/// Longest wait. A node that does not confirm must not hold up a shutdown.
const TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn wait(store: &Store, inbox: &Inbox, node_id: &NodeId) -> Result<(), Status> {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if !inbox.is_open() {
            return Err(not_leading());
        }
        // The node's description arrives by another request.
        let tables = store.snapshot();
        if tables.nodes.get(node_id).is_some_and(|node| node.is_stopping()) {
            let tasks = tables.tasks.on(node_id).filter(|task| task.is_live());
            let tasks = tasks.map(|task| task.id.clone()).collect();
            if inbox.query(|reply| LoopRequest::AreWithdrawn { tasks, reply }).await? {
                break;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
