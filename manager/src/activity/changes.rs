//! Pure: adds the difference between two states of the tables to a manager's record.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swarmnet_model::diagnostics::activity::{Activity, EntryKind, HistoryEntry};
use swarmnet_model::difference::{MapDifference, differences};
use swarmnet_model::rules::job_runs::{JobRun, RunResult};
use swarmnet_model::{
    Node, NodeState, Service, ServiceMode, Tables, Task, Timestamp, UpdateState, Version,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    /// Last log entry that the record covers. A restarted manager applies earlier entries again.
    version: Version,
    pub(crate) activity: Activity,
}

impl Record {
    /// Returns true if the record has changed.
    pub(super) fn follow(&mut self, before: &Tables, after: &Tables, now: Timestamp) -> bool {
        if after.version <= self.version {
            return false;
        }
        let mut entries = super::volumes::entries(before, after, self.version);
        for MapDifference { old, new, .. } in differences(&before.nodes, &after.nodes) {
            if new.map_or(before.version >= self.version, |node| node.version > self.version) {
                entries.extend(of_node(old.map(AsRef::as_ref), new.map(AsRef::as_ref), now));
            }
        }
        for MapDifference { key, old, new } in differences(&before.services, &after.services) {
            if new.map_or(before.version >= self.version, |service| service.version > self.version)
            {
                entries.extend(of_service(old.map(AsRef::as_ref), new.map(AsRef::as_ref), now));
            }
            if new.is_none() {
                self.activity.services.remove(key);
            }
        }
        let has_changed = self.follow_tasks(before, after) || !entries.is_empty();
        for entry in entries {
            self.activity.add(entry);
        }
        self.version = after.version;
        has_changed
    }

    fn follow_tasks(&mut self, before: &Tables, after: &Tables) -> bool {
        let mut has_changed = false;
        let mut runs = BTreeSet::new();
        for MapDifference { old, new, .. } in differences(&before.tasks, &after.tasks) {
            let was_over = old.is_some_and(|task| task.status.state.is_terminal());
            let has_ended =
                |task: &&Arc<Task>| task.status.ended_by_itself() || task.status.is_interrupted();
            let Some(task) = new.filter(has_ended) else { continue };
            if was_over
                || task.version <= self.version
                || !after.services.contains_key(&task.service_id)
            {
                continue;
            }
            has_changed = true;
            runs.extend(task.job_iteration.map(|iteration| (&task.service_id, iteration)));
            if task.job_iteration.is_none() || task.status.err.is_some() {
                self.activity.services.entry(task.service_id.clone()).or_default().restarts += 1;
            }
            if let Some(error) = &task.status.err {
                let kind = if task.job_iteration.is_some() { "job" } else { "a task of service" };
                let host = after.node_of(task).map_or("a removed node", Node::hostname);
                let what = format!("{kind} {} failed on {host}: {error}", task.service_name);
                self.activity.add(HistoryEntry::new(
                    task.updated_at,
                    EntryKind::Failure,
                    &task.service_name,
                    &what,
                ));
            }
        }
        for (id, iteration) in runs {
            if let Some(run) = JobRun::of(&after.services[id], after, iteration)
                && run.result != RunResult::Running
            {
                self.activity.services.entry(id.clone()).or_default().add_run(run);
            }
        }
        has_changed
    }
}

fn of_node(old: Option<&Node>, new: Option<&Node>, now: Timestamp) -> Vec<HistoryEntry> {
    // Until its first session, a node has no name.
    let old = old.filter(|node| node.description.is_some());
    let Some(node) = new.or(old).filter(|node| node.description.is_some()) else {
        return Vec::new();
    };
    let entry = |time, text: &str| {
        HistoryEntry::new(
            time,
            EntryKind::Node,
            node.hostname(),
            &format!("node {} {text}", node.hostname()),
        )
    };
    let Some(old) = old else { return vec![entry(node.created_at, "joined the swarm")] };
    let Some(new) = new else { return vec![entry(now, "was removed")] };
    let mut texts = Vec::new();
    if new.status.state == NodeState::Down && old.status.state != NodeState::Down {
        texts.push(format!("went down: {}", new.status.message));
    } else if new.status.is_overdue() && !old.status.is_overdue() {
        texts.push("stopped responding".to_owned());
    } else if new.status.state == NodeState::Ready
        && (old.status.state == NodeState::Down || old.status.is_overdue())
    {
        texts.push("came back".to_owned());
    }
    if old.spec.availability != new.spec.availability {
        texts.push(format!("was set to {}", new.spec.availability.as_str()));
    }
    if old.role != new.role {
        texts.push(format!("became a {}", new.role.as_str()));
    }
    texts.iter().map(|text| entry(new.updated_at, text)).collect()
}

fn of_service(old: Option<&Service>, new: Option<&Service>, now: Timestamp) -> Vec<HistoryEntry> {
    let old = old.filter(|service| !service.pending_delete);
    let new = new.filter(|service| !service.pending_delete);
    let Some(service) = new.or(old) else { return Vec::new() };
    let name = &service.spec.name;
    let entry = |time, text: &str| {
        HistoryEntry::new(time, EntryKind::Service, name, &format!("service {name} {text}"))
    };
    let Some(old) = old else { return vec![entry(service.created_at, "was created")] };
    let Some(new) = new else { return vec![entry(now, "was removed")] };
    let mut entries = Vec::new();
    if old.spec.mode != new.spec.mode
        && let ServiceMode::Replicated { replicas } = new.spec.mode
    {
        entries.push(entry(new.updated_at, &format!("was scaled to {replicas}")));
    }
    let stage = |service: &Service| {
        service.update_status.as_ref().map(|update| (update.state, update.started_at))
    };
    if let Some(update) = new.update_status.as_ref().filter(|_| stage(old) != stage(new)) {
        let image = new.spec.task.container.image.split('@').next().unwrap_or_default();
        let text = match update.state {
            UpdateState::Updating => format!("began an update, with image {image}"),
            UpdateState::Completed => "completed its update".to_owned(),
            UpdateState::RollbackStarted => format!("began a rollback: {}", update.message),
            UpdateState::RollbackCompleted => "completed its rollback".to_owned(),
            UpdateState::Paused | UpdateState::RollbackPaused => {
                format!("has a problem: {}", update.message)
            }
        };
        entries.push(entry(new.updated_at, &text));
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn a_replayed_log_is_not_counted_again() {
        let mut world = World::given("node n1\nservice web replicas=1\ntask web.1 t1 n1 running");
        let before = world.tables.clone();
        world.report("t1", "failed");
        let mut record = Record::default();
        assert!(record.follow(&before, &world.tables, world.now));
        world.drain("n1", true);
        record.follow(&before, &world.tables, world.now);
        assert_eq!(
            Vec::from_iter(record.activity.services.values().map(|service| service.restarts)),
            [1]
        );
    }
}
