//! Warning about nodes that cannot take part in a new encrypted network.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::name::short_list;
use swarmnet_model::{Node, NodeState, Tables};
use tokio::time::{Instant, sleep};

use crate::app::App;

/// Longest wait for the reports of all nodes. Nodes make their keys with the swarm's first
/// encrypted network, and tasks that come sooner would gather on the fastest node.
const REPORTS_WAIT: Duration = Duration::from_secs(5);
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// Waits for the keys of the nodes, and names the nodes that cannot encrypt.
pub(super) async fn warning(app: &App) -> Option<String> {
    let deadline = Instant::now() + REPORTS_WAIT;
    let has_reported =
        |node: &Arc<Node>| node.tunnel_key().is_some() || node.encryption_blocker().is_some();
    loop {
        let tables = app.tables().await.ok()?;
        if ready_nodes(&tables).all(has_reported) || Instant::now() >= deadline {
            return unable_nodes(&tables);
        }
        sleep(POLL_PAUSE).await;
    }
}

fn ready_nodes(tables: &Tables) -> impl Iterator<Item = &Arc<Node>> {
    tables.nodes.values().filter(|node| node.status.state == NodeState::Ready)
}

fn unable_nodes(tables: &Tables) -> Option<String> {
    let named =
        |node: &Arc<Node>| Some(format!("{} ({})", node.hostname(), node.encryption_blocker()?));
    let mut unable: Vec<_> = ready_nodes(tables).filter_map(named).collect();
    unable.sort();
    (!unable.is_empty()).then(|| {
        format!(
            "{} cannot encrypt and will not run containers of this network",
            short_list(&unable)
        )
    })
}
