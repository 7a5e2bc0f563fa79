//! Pure: the node's records of anonymous volumes and bind-mounted directories, and the decisions about them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use swarmnet_model::limits::{NAME_LIST_BYTES_MAX, VOLUME_RECORDS_MAX};
use swarmnet_model::rules::unnamed_data::{anonymous_key, can_be_held, directory_of};
use swarmnet_model::rules::up_to_date::is_same_but_placement;
use swarmnet_model::view::assigned;
use swarmnet_model::{NodeView, Task, TaskId, Timestamp, UnnamedData};

/// Bytes that an entry of the report needs beside its key.
const REPORT_ENTRY_BYTES: usize = 64;

/// False if the service's label gives up its data.
pub(super) fn keeps_databases(task: &Task) -> bool {
    task.service_labels.options().sticky_volumes != Some(false)
}

/// Anonymous volume or directory that tasks of a slot mount.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MountRecord {
    /// Key under which the managers know the data.
    pub(super) key: String,
    /// Name of the volume, or path of the directory.
    pub(super) source: String,
    pub(super) target: PathBuf,
    /// Path on the node; empty until a task has started.
    pub(super) path: PathBuf,
    /// Tasks with this mount that the node still has.
    pub(super) tasks: BTreeSet<TaskId>,
    /// Logical time of the last task that has started with this mount.
    pub(super) written_at: Timestamp,
    /// True if the slot's newest task on this node has started with this mount.
    pub(super) is_current: bool,
    /// False for global services, which no manager moves, and for a volume or directory that only the container of an
    /// ended task has shown: its slot may have gone on elsewhere.
    pub(super) is_reported: bool,
    /// True if the service's label gives up the data.
    pub(super) is_disposable: bool,
    /// True if the path tells that this mount is for a database. A volume has one as soon as it has a file.
    pub(super) expects_database: bool,
    /// Stays true, because a search may miss a file that an earlier one has found.
    pub(super) is_database: bool,
}

impl MountRecord {
    pub(super) fn is_volume(&self) -> bool {
        directory_of(&self.key).is_none()
    }

    /// True if a database could still turn up in this mount.
    pub(super) fn is_undecided(&self) -> bool {
        !self.is_database && !self.is_disposable && self.path.is_absolute()
    }

    /// True for a volume that no task needs any longer.
    pub(super) fn is_unneeded(&self) -> bool {
        self.is_volume() && self.tasks.is_empty() && !self.is_database
    }

    /// Orders the records by what their loss would cost.
    fn importance(&self) -> (bool, bool, Timestamp) {
        (!self.tasks.is_empty(), self.is_database, self.written_at)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountRecords {
    pub(super) mounts: Vec<MountRecord>,
}

impl MountRecords {
    /// Returns the anonymous volume that a task takes over at a path.
    pub(super) fn volume_for(&self, task: &Task, target: &str, view: &NodeView) -> Option<&str> {
        let key = anonymous_key(task);
        // A slot that returns from another node must not find its files of long ago.
        let was_here =
            task.slot_facts.last_node.is_none() || task.slot_facts.last_node == task.node_id;
        let is_restart = |record: &MountRecord| {
            let mut earlier = record.tasks.iter().filter_map(|id| assigned(view, id));
            let is_same = earlier
                .clone()
                .any(|earlier| is_same_but_placement(&earlier.task.spec, &task.spec));
            // A prepared successor that has never run does not count as a user.
            let is_in_use = earlier.any(|earlier| earlier.task.is_live() && earlier.task.has_run());
            was_here && record.is_current && is_same && !is_in_use
        };
        let is_taken_over = |record: &&MountRecord| {
            record.tasks.contains(&task.id)
                || record.is_database && keeps_databases(task)
                || is_restart(record)
        };
        let records =
            self.mounts.iter().filter(|record| record.key == key && record.target == *target);
        let newest = records.filter(is_taken_over).max_by_key(|record| record.written_at);
        newest.map(|record| record.source.as_str())
    }

    /// Returns the anonymous volumes with the databases that a task needs.
    pub(super) fn current_databases(&self, task: &Task) -> Vec<MountRecord> {
        let key = anonymous_key(task);
        let is_needed = |record: &&MountRecord| {
            record.key == key && record.is_current && record.is_database && keeps_databases(task)
        };
        self.mounts.iter().filter(is_needed).cloned().collect()
    }

    /// Notes that a task has a mount, and returns the record.
    pub(super) fn add(
        &mut self,
        task: &Task,
        key: &str,
        source: &str,
        target: &str,
    ) -> &mut MountRecord {
        let known =
            self.mounts.iter().position(|record| record.key == key && record.source == source);
        let index = known.unwrap_or_else(|| {
            self.mounts.push(MountRecord {
                key: key.to_owned(),
                source: source.to_owned(),
                target: target.into(),
                ..MountRecord::default()
            });
            self.mounts.len() - 1
        });
        let record = &mut self.mounts[index];
        record.tasks.insert(task.id.clone());
        record
    }

    /// Notes the start of a task whose mounts have been added. A restarted daemon finds the tasks in any order.
    pub(super) fn note_start(&mut self, task: &Task) {
        let time = task.logical_time();
        let key = anonymous_key(task);
        let is_newest =
            self.mounts.iter().all(|record| record.key != key || record.written_at <= time);
        for record in &mut self.mounts {
            let is_mounted = record.tasks.contains(&task.id);
            if is_mounted && record.written_at <= time {
                record.written_at = time;
                record.is_disposable = !keeps_databases(task);
                record.is_current |= !record.is_volume();
                record.is_reported |= can_be_held(task) && task.is_live();
            }
            if record.key == key && is_newest {
                record.is_current = is_mounted;
            }
        }
        self.trim();
    }

    /// Forgets the least important mounts without tasks. Their files stay.
    fn trim(&mut self) {
        let mut unused: Vec<_> =
            self.mounts.extract_if(.., |record| record.tasks.is_empty()).collect();
        unused.sort_by_key(|record| Reverse(record.importance()));
        self.mounts.extend(unused.into_iter().take(VOLUME_RECORDS_MAX));
    }

    /// Returns the part of the node's description. If it does not fit, the mounts of present tasks come first.
    pub(crate) fn report(&self) -> BTreeMap<String, UnnamedData> {
        let current = self.mounts.iter().filter(|record| record.is_reported && record.is_current);
        let mut current: Vec<_> = current.collect();
        current.sort_by_key(|record| Reverse(record.importance()));
        let mut report = BTreeMap::new();
        let mut bytes = 0;
        for MountRecord { key, written_at, is_database, .. } in current {
            if !report.contains_key(key)
                && bytes + key.len() + REPORT_ENTRY_BYTES <= NAME_LIST_BYTES_MAX
            {
                bytes += key.len() + REPORT_ENTRY_BYTES;
                report.insert(
                    key.clone(),
                    UnnamedData { written_at: *written_at, is_database: *is_database },
                );
            }
        }
        report
    }
}
