//! Tells the leader that this node leaves the swarm.

use std::time::Duration;

use swarmnet_proto::v1;
use tracing::{info, warn};

use crate::managers::KnownManagers;

/// Longest wait for the leader: enough to write the change, and a cluster without a leader cannot
/// hold the node back.
const BOUND: Duration = Duration::from_secs(2);

/// Tells the managers that this node leaves. Without an answer, the managers notice the missing
/// heartbeats.
pub(crate) async fn notify(managers: &KnownManagers) {
    let leave = |mut client: crate::managers::Client| async move {
        client.leave(v1::LeaveRequest {}).await.map(drop)
    };
    match managers.ask(BOUND, leave).await {
        Ok(()) => info!("notified the managers that this node is leaving"),
        Err(status) => warn!(
            %status,
            "no manager confirmed that this node is leaving; the managers will notice its missing \
             heartbeats"
        ),
    }
}
