//! Test connection of a trace, and the node that has dropped the packets.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use swarmnet_model::NodeId;
use swarmnet_model::diagnostics::query::{Connected, Loss, Question};

use super::Tracer;
use crate::ask::ask;
use crate::error::ApiError;

/// Dropped packets of a node, by cause.
type Drops = Vec<(String, u64)>;

impl Tracer<'_> {
    /// Connects from the task; without an answer, names the node whose drop counters have grown
    /// meanwhile.
    pub(super) async fn connect_live(
        &mut self,
        node: &NodeId,
        task: &str,
        to: Ipv4Addr,
        port: u16,
    ) -> Result<(), ApiError> {
        let before = self.drops().await;
        let question = Question::Connect { task: task.to_owned(), to, port };
        let connected: Connected = ask(self.app, node, &question).await?;
        let host = self.host(node);
        match connected {
            Connected::Yes { micros } => {
                let what = format!("connected in {}.{:03} ms", micros / 1000, micros % 1000);
                self.add_step(&host, what);
                (self.trace.lost, self.trace.uncertain) = (None, false);
            }
            Connected::Refused { why } => {
                let (why, remedy) = (format!("a real connection fails: {why}"), String::new());
                self.trace.lost.get_or_insert(Loss { host, why, remedy });
            }
            Connected::Silent => {
                let loss = grown(&before, &self.drops().await).map_or_else(
                    || Loss {
                        host: host.clone(),
                        why: "a real connection got no response, and no node dropped it"
                            .to_owned(),
                        remedy: "swarmnet connectivity test: it may be lost between the nodes"
                            .to_owned(),
                    },
                    |(node, cause)| Loss {
                        host: self.host(&node),
                        why: format!("a real connection got no response, and meanwhile this node dropped: {cause}"),
                        remedy: "swarmnet debug drops, on this node".to_owned(),
                    },
                );
                self.trace.lost.get_or_insert(loss);
            }
        }
        Ok(())
    }

    /// Returns the drop counters of the nodes on the path of the trace.
    async fn drops(&self) -> BTreeMap<NodeId, Drops> {
        let mut drops = BTreeMap::new();
        for node in &self.visited {
            // A node that does not answer counts as a node without drops.
            let counted: Drops = ask(self.app, node, &Question::Drops).await.unwrap_or_default();
            drops.insert(node.clone(), counted);
        }
        drops
    }
}

/// Returns the first cause whose counter has grown.
fn grown(
    before: &BTreeMap<NodeId, Drops>,
    after: &BTreeMap<NodeId, Drops>,
) -> Option<(NodeId, String)> {
    after.iter().find_map(|(node, counts)| {
        let earlier = |cause: &str| {
            let known = before.get(node)?.iter().find(|(name, _)| name == cause)?;
            Some(known.1)
        };
        let more = counts.iter().find(|(cause, n)| *n > earlier(cause).unwrap_or_default())?;
        Some((node.clone(), more.0.clone()))
    })
}
