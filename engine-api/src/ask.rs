//! Questions to any node about its data plane: directly to this node, by API socket to another
//! node.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::iter;
use futures::{Stream, StreamExt as _};
use serde::de::DeserializeOwned;
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::{Node, NodeId, NodeState};
use tokio::time::timeout;

use crate::app::App;
use crate::error::ApiError;
use crate::other_node;

const NODES_ASKED_AT_ONCE: usize = 16;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a question to a node, and reads the answer as the type that belongs to the question.
///
/// # Errors
/// The node's refusal; 503 if the node cannot be reached.
pub(crate) async fn ask<T: DeserializeOwned>(
    app: &App,
    node: &NodeId,
    question: &Question,
) -> Result<T, ApiError> {
    let answer = if other_node::is_other(app, node) {
        other_node::post(app, node, "/swarm/look", question).await?
    } else {
        app.control.query(question.clone()).await?
    };
    other_node::typed(node, answer)
}

/// Asks several nodes, and yields each host name with the answer; `None` for a node that is down,
/// refuses or is too slow.
pub(crate) fn ask_each<T: DeserializeOwned>(
    app: &App,
    nodes: Vec<Arc<Node>>,
    question: &Question,
) -> impl Stream<Item = (String, Option<T>)> {
    let answers = iter(nodes).map(move |node| async move {
        let answer = match node.status.state == NodeState::Down {
            true => None,
            false => timeout(ANSWER_TIMEOUT, ask(app, &node.id, question)).await.ok(),
        };
        (node.hostname().to_owned(), answer.and_then(Result::ok))
    });
    answers.buffered(NODES_ASKED_AT_ONCE)
}
