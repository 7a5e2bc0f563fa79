//! Pure: gives new tasks a logical time if the leader's clock would sort them before older tasks.
//!
//! The leader does this before it proposes a transaction, so that all managers store the same tasks.
//!
//! Tasks therefore sort in the order of the Raft log, whatever the leaders' clocks show. The simulation checks this.

use std::sync::Arc;

use swarmnet_model::{Tables, Timestamp};

use super::change::{Change, Transaction};

impl Transaction {
    /// Creates a transaction whose new tasks are younger than all tasks in `tables`.
    pub(crate) fn after(tables: &Tables, now: Timestamp, mut changes: Arc<[Change]>) -> Self {
        if let Some(time) = logical_time(tables, now, &changes).filter(|time| *time > now) {
            for change in Arc::make_mut(&mut changes) {
                if let Change::CreateTask(task) = change {
                    task.slot_facts.logical_time = Some(time);
                }
            }
        }
        Self::new(now, changes)
    }
}

/// Returns `None` without new tasks. They also follow the start of their service's update, which finds them by that.
fn logical_time(tables: &Tables, now: Timestamp, changes: &[Change]) -> Option<Timestamp> {
    if !changes.iter().any(|change| matches!(change, Change::CreateTask(_))) {
        return None;
    }
    let update_starts = changes.iter().filter_map(|change| update_start(tables, change));
    update_starts.chain([tables.logical_time(now)]).max()
}

fn update_start(tables: &Tables, change: &Change) -> Option<Timestamp> {
    let status = if let Change::SetUpdateStatus { status, .. } = change {
        status
    } else if let Change::CreateTask(task) = change {
        &tables.services.get(&task.service_id)?.update_status
    } else {
        return None;
    };
    status.as_ref().map(|status| status.started_at)
}
