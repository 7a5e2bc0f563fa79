//! Sends the log orders of a reader to the nodes, through the leader.

use std::sync::Arc;

use swarmnet_proto::document;
use swarmnet_proto::v1::NodeOrder;

use super::subscription::SendOrders;
use crate::forward::orders::Orders;

/// Returns the function that sends log orders. Errors are only logged, because a node that does not
/// begin to send is asked again.
pub(crate) fn sender(sender: Orders) -> SendOrders {
    Arc::new(move |orders| {
        let sender = sender.clone();
        Box::pin(async move {
            let orders = orders.into_iter().map(|(node, order)| NodeOrder {
                node_id: node.to_string(),
                log: document::encode(&order),
                relay: Vec::new(),
            });
            if let Err(status) = sender.send(orders.collect()).await {
                tracing::debug!(%status, "orders of logs not sent");
            }
        })
    })
}
