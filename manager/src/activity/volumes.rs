//! Pure: the history of volumes: what commands have done with them, and which tasks have started without data.

use swarmnet_model::diagnostics::activity::{EntryKind, HistoryEntry};
use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::rules::local_volumes;
use swarmnet_model::{Tables, Task, Version};

/// Returns the entries for the changes after the log entry `known`.
pub(super) fn entries(before: &Tables, after: &Tables, known: Version) -> Vec<HistoryEntry> {
    let mut entries = Vec::new();
    for event in &after.volume_records().events {
        if !before.volume_records().events.contains(event) {
            entries.push(HistoryEntry::new(
                event.time,
                EntryKind::Volume,
                &event.volume,
                &event.text,
            ));
        }
    }
    for MapDifference { old, new, .. } in differences(&before.tasks, &after.tasks) {
        if let Some(task) = new.filter(|task| task.version > known)
            && old.is_none_or(|task| task.node_id.is_none())
        {
            let volumes = local_volumes::bound_to(after, task);
            entries.extend(
                volumes.iter().filter_map(|volume| start_without_data(before, after, task, volume)),
            );
        }
    }
    entries
}

fn start_without_data(
    before: &Tables,
    after: &Tables,
    task: &Task,
    volume: &str,
) -> Option<HistoryEntry> {
    let node = after.node_of(task)?;
    let earlier = before.node_of(task)?;
    let records = after.volume_records();
    let copy = if node.volume_uses.contains_key(volume) || node.has_shared_volume(volume) {
        return None;
    } else if !earlier.has_data_in(volume) {
        "an empty"
    } else if records.is_in_doubt(volume) || records.successor(volume, &node.id).is_some() {
        "an older copy of"
    } else {
        return None;
    };
    let text =
        format!("task {} starts on {} with {copy} volume {volume}", task.name(), node.hostname());
    Some(HistoryEntry::new(task.assigned_at()?, EntryKind::Volume, volume, &text))
}
