//! `swarmnet debug client`: asks the nodes about an IPv6 visitor, because only its entry nodes know it.

use std::net::IpAddr;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::iter;
use swarmnet_model::NodeState;
use swarmnet_model::diagnostics::look::{ClientAnswer, Question, Visitor};
use tokio::time::timeout;

use super::ask::ask;
use crate::app::App;
use crate::error::ApiError;

const NODES_ASKED_AT_ONCE: usize = 16;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the visitors with this alias or IPv6 address.
///
/// # Errors
/// This node is no manager.
pub(super) async fn find(app: &App, address: IpAddr) -> Result<ClientAnswer, ApiError> {
    let tables = app.tables().await?;
    let up = tables.nodes.values().filter(|node| node.status.state != NodeState::Down);
    let nodes: Vec<_> = up.map(|node| (node.id.clone(), node.hostname().to_owned())).collect();
    let answers = iter(nodes).map(|(id, host)| async move {
        let question = Question::Visitors(address);
        (host, timeout(ANSWER_TIMEOUT, ask::<Vec<Visitor>>(app, &id, &question)).await)
    });
    let (mut answers, mut all) = (answers.buffered(NODES_ASKED_AT_ONCE), ClientAnswer::default());
    while let Some((host, answer)) = answers.next().await {
        match answer {
            Ok(Ok(visitors)) => all.seen.extend(visitors.into_iter().map(|it| (host.clone(), it))),
            Ok(Err(_)) | Err(_) => all.silent.push(host),
        }
    }
    Ok(all)
}
