//! Sends the log orders of a reader to the nodes, through the leader.

use std::sync::Arc;

use swarmnet_proto::document;
use swarmnet_proto::v1::NodeCommand;

use super::subscription::SendCommands;
use crate::forward::commands::NodeCommands;

/// Returns the function that sends log commands. Errors are only logged, because a node that does not
/// begin to send is asked again.
pub(crate) fn sender(sender: NodeCommands) -> SendCommands {
    Arc::new(move |commands| {
        let sender = sender.clone();
        Box::pin(async move {
            let commands = commands.into_iter().map(|(node, command)| NodeCommand {
                node_id: node.to_string(),
                log: document::encode(&command),
                relay: Vec::new(),
            });
            if let Err(status) = sender.send(commands.collect()).await {
                tracing::debug!(%status, "failed to send log requests");
            }
        })
    })
}
