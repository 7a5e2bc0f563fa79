//! `swarmnet debug client`: asks the nodes about an IPv6 client, because only its entry nodes know it.

use std::net::IpAddr;

use futures::StreamExt as _;
use swarmnet_model::NodeState;
use swarmnet_model::diagnostics::query::{ClientAnswer, Ipv6Client, Question};

use crate::app::App;
use crate::ask::ask_each;
use crate::error::ApiError;

/// Returns the clients with this alias or IPv6 address.
///
/// # Errors
/// This node is no manager.
pub(super) async fn find(app: &App, address: IpAddr) -> Result<ClientAnswer, ApiError> {
    let tables = app.tables().await?;
    let up = tables.nodes.values().filter(|node| node.status.state != NodeState::Down);
    let question = Question::Ipv6Clients(address);
    let mut answers = ask_each::<Vec<Ipv6Client>>(app, up.cloned().collect(), &question);
    let mut all = ClientAnswer::default();
    while let Some((host, answer)) = answers.next().await {
        match answer {
            Some(clients6) => all.seen.extend(clients6.into_iter().map(|it| (host.clone(), it))),
            None => all.silent.push(host),
        }
    }
    Ok(all)
}
