//! Pure: counts the sessions that nodes have lost for lack of heartbeats. Each manager reads them from
//! the changes of its tables, so a new leader knows them, too.

use std::collections::BTreeMap;

use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::{Node, NodeId, NodeState, Tables, Timestamp};

use crate::judge::LOSSES_KEPT;

#[derive(Clone, Debug, Default)]
pub(crate) struct LostSessions {
    pub(crate) total: u64,
    /// Times of the last losses of each node, the newest first.
    pub(crate) recent: BTreeMap<NodeId, Vec<Timestamp>>,
}

impl LostSessions {
    /// Counts the losses between two snapshots, without those that a restarted manager reads again.
    pub(crate) fn follow(&mut self, before: &Tables, after: &Tables, since: Timestamp) {
        let is_missed = |node: &Node| {
            node.status.is_overdue()
                || node.status.state == NodeState::Down && node.status.reason.is_none()
        };
        for MapDifference { key, old, new } in differences(&before.nodes, &after.nodes) {
            match (old, new) {
                (Some(old), Some(new))
                    if !is_missed(old) && is_missed(new) && new.updated_at >= since =>
                {
                    let times = self.recent.entry(key.clone()).or_default();
                    times.insert(0, new.updated_at);
                    times.truncate(LOSSES_KEPT);
                    self.total += 1;
                }
                (_, None) => drop(self.recent.remove(key)),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::{START, World};

    #[test]
    fn each_loss_counts_once_and_the_last_ones_are_kept() {
        let [ready, overdue, down] =
            ["", " overdue", " down"].map(|it| World::given(&format!("node n1{it}")).tables);
        let mut lost = LostSessions::default();
        for (total, kept) in [(1, 1), (2, 2), (3, LOSSES_KEPT), (4, LOSSES_KEPT)] {
            for (before, after) in [(&ready, &overdue), (&overdue, &down), (&down, &ready)] {
                lost.follow(before, after, START);
            }
            assert_eq!((lost.total, lost.recent[&NodeId::from_text("n1")].len()), (total, kept));
        }
    }
}
