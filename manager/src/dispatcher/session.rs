//! Pure: state of an agent's session: sent view, applied generation, heartbeat deadline.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use swarmnet_model::defaults::HEARTBEATS_MISSED_MAX;
use swarmnet_model::{Item, Task};
use tokio::time::Instant;

use super::encoded::{EncodedChanges, PackedCache};
use crate::discovery::node_backends::NodeBackends;
use crate::discovery::views::ViewParts;

/// Missing changes of a node, as fields of `SessionMessage`.
#[derive(Debug)]
pub struct EncodedUpdate {
    pub view_update: Vec<u8>,
    pub shared_changes: Bytes,
    /// True if the node's own tasks change, so that it will report their states.
    pub has_tasks: bool,
}

/// State of a session. The caller sends the messages.
#[derive(Debug)]
pub struct Session {
    pub id: String,
    /// Advertised address of the node, or the source address of the node's call.
    pub addr: IpAddr,
    /// Time of the last message from the node.
    pub heard: Instant,
    /// Time at which the session ends, unless a message arrives before.
    pub deadline: Instant,
    /// Time until the next heartbeat, from the reply to the last heartbeat: a shorter interval
    /// counts only once the node knows this interval.
    interval: Duration,
    /// View of the node after `generation` is applied.
    view: ViewParts,
    generation: u64,
    backends: NodeBackends,
}

impl Session {
    /// Creates a session that has sent only the heartbeat interval.
    pub fn new(id: String, addr: IpAddr, now: Instant, interval: Duration) -> Self {
        Self {
            id,
            addr,
            heard: now,
            deadline: deadline(now, interval),
            interval,
            view: ViewParts::default(),
            generation: 0,
            backends: NodeBackends::default(),
        }
    }

    /// Notes a message from the node.
    pub fn note_message(&mut self, now: Instant) {
        self.heard = now;
        self.deadline = deadline(now, self.interval);
    }

    /// Returns the time since the last message from the node.
    pub fn silence(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.heard)
    }

    /// True if a heartbeat is overdue.
    pub fn is_silent(&self, now: Instant) -> bool {
        self.silence(now) >= self.interval * 3 / 2
    }

    /// Moves the deadline as if the node sent heartbeats in this longer interval.
    pub fn extend_deadline(&mut self, interval: Duration) {
        self.deadline = self.deadline.max(deadline(self.heard, interval));
    }

    /// Notes a heartbeat; the reply gives the node `interval` as the time until the next heartbeat.
    pub fn heartbeat(&mut self, now: Instant, interval: Duration) {
        self.interval = interval;
        self.note_message(now);
    }

    /// Notes the generation that the node has in the kernel. A generation above the last one sent
    /// counts as the last one sent.
    pub fn acknowledge(&mut self, generation: u64) {
        self.backends.acknowledge(generation.min(self.generation));
    }

    /// Returns the backends to which the node may still send new flows.
    pub fn backends(&self) -> &NodeBackends {
        &self.backends
    }

    /// Returns the changes that bring the node to `view`; `None` if the node has this view. The
    /// first update is full even if the view is empty: it tells the agent to keep no older items.
    pub fn advance(&mut self, view: ViewParts, cache: &mut PackedCache) -> Option<EncodedUpdate> {
        if self.generation > 0 && self.view.is_same(&view) {
            return None;
        }
        let full = self.generation == 0;
        let (shared, mut own) = if full {
            (cache.packed(None, &view.shared), EncodedChanges::whole(&view.own))
        } else {
            let own = EncodedChanges::difference(&self.view.own, &view.own, is_echo);
            (cache.packed(Some(&self.view.shared), &view.shared), own)
        };
        self.view = view;
        let has_tasks = !own.is_empty();
        own.extend(&shared.plain);
        if !full && shared.changes.is_empty() && own.is_empty() {
            return None;
        }
        self.generation += 1;
        if full {
            self.backends.note_full(self.generation);
        }
        for (task, active) in shared.backends.iter().chain(&own.backends) {
            self.backends.note(task, *active, self.generation);
        }
        Some(EncodedUpdate {
            view_update: own.update(self.generation, full),
            shared_changes: shared.changes.clone(),
            has_tasks,
        })
    }
}

/// True if the item differs only in the node's own report about a task that has not ended. Such a
/// change is not sent back. Only a full view contains these reports, so that the node sees which
/// reports the managers lack.
fn is_echo(old: &Item, new: &Item) -> bool {
    let (Item::Task(old), Item::Task(new)) = (old, new) else { return false };
    let goes_on = |task: &Task| !task.status.state.is_terminal();
    if !goes_on(&old.task) || !goes_on(&new.task) || old.policy != new.policy {
        return false;
    }
    if (old.withdrawn, old.stop_delay, &old.registry_auth, &old.newest_registry_auth)
        != (new.withdrawn, new.stop_delay, &new.registry_auth, &new.newest_registry_auth)
    {
        return false;
    }
    let reported = Task {
        status: new.task.status.clone(),
        history: new.task.history.clone(),
        version: new.task.version,
        updated_at: new.task.updated_at,
        ..Task::clone(&old.task)
    };
    reported == *new.task
}

fn deadline(now: Instant, interval: Duration) -> Instant {
    now + interval * HEARTBEATS_MISSED_MAX
}

#[cfg(test)]
mod tests {
    use swarmnet_model::view::Settings;
    use swarmnet_model::{
        DesiredState, ItemKey, NodeView, TaskState, TaskStatus, Timestamp, Version, ViewUpdate,
        testing,
    };
    use swarmnet_proto::{v1, view};

    use super::*;

    fn session() -> Session {
        Session::new("s".into(), [1, 2, 3, 4].into(), Instant::now(), Duration::from_secs(5))
    }

    fn advance(session: &mut Session, view: ViewParts) -> Option<ViewUpdate> {
        let EncodedUpdate { view_update, shared_changes, .. } =
            session.advance(view, &mut PackedCache::default())?;
        let message =
            v1::SessionMessage { view_update, shared_changes, ..v1::SessionMessage::default() };
        view::Incoming::default().take(&message).unwrap()
    }

    fn assigned_task() -> Task {
        let status = TaskStatus::new(Timestamp(1), TaskState::Assigned, "");
        Task { version: Version(1), status, ..testing::task("t1", "s1") }
    }

    fn view(port: u16) -> ViewParts {
        let settings = Settings { data_path_port: port, ..testing::settings() };
        ViewParts { shared: testing::view([settings.into()]), own: NodeView::new() }
    }

    #[test]
    fn a_shorter_interval_counts_from_the_heartbeat_that_tells_it() {
        let mut session = session();
        let (now, [old, new]) = (Instant::now(), [5, 1].map(Duration::from_secs));
        session.note_message(now);
        assert_eq!(session.deadline, now + old * HEARTBEATS_MISSED_MAX);
        session.heartbeat(now, new);
        session.note_message(now + new);
        assert_eq!(session.deadline, now + new + new * HEARTBEATS_MISSED_MAX);
    }

    #[test]
    fn the_first_update_is_full_and_later_ones_are_differences() {
        let mut session = session();
        let first = advance(&mut session, ViewParts::default()).unwrap();
        assert!(first.full && first.generation == 1 && first.put.is_empty());
        let second = advance(&mut session, view(4789)).unwrap();
        assert!(!second.full && second.generation == 2 && second.put.len() == 1);
        assert_eq!(advance(&mut session, view(4789)), None);
        let third = advance(&mut session, ViewParts::default()).unwrap();
        assert_eq!((third.generation, third.removed), (3, vec![ItemKey::Settings]));
    }

    #[test]
    fn shared_changes_alone_bring_no_tasks() {
        assert!(!session().advance(view(4789), &mut PackedCache::default()).unwrap().has_tasks);
    }

    #[test]
    fn only_long_changes_are_compressed_and_all_arrive_with_the_own() {
        for (devices, is_compressed) in [(1, false), (100, true)] {
            let settings = |n| Settings {
                devices: (0..n).map(|n| format!("/dev/device{n}")).collect(),
                ..testing::settings()
            };
            let shared = testing::view([settings(devices).into()]);
            let own = testing::view([testing::assigned(assigned_task()).into()]);
            let parts = ViewParts { shared, own };
            let sent = session().advance(parts.clone(), &mut PackedCache::default()).unwrap();
            assert_eq!((!sent.shared_changes.is_empty(), sent.has_tasks), (is_compressed, true));
            let received = NodeView::from_iter(advance(&mut session(), parts.clone()).unwrap().put);
            assert_eq!(received, parts.own.union(parts.shared));
        }
    }

    #[test]
    fn a_node_is_not_told_what_it_said_of_a_task_that_goes_on() {
        let mut task = assigned_task();
        let own = |task: &Task| {
            let own = testing::view([testing::assigned(task.clone()).into()]);
            ViewParts { shared: NodeView::new(), own }
        };
        let mut session = session();
        assert!(advance(&mut session, own(&task)).unwrap().full);
        let mut report = |task: &mut Task, state| {
            task.version = Version(task.version.0 + 1);
            task.status = TaskStatus::new(Timestamp(9), state, "said");
            advance(&mut session, own(task)).map(|update| update.generation)
        };
        assert_eq!(report(&mut task, TaskState::Accepted), None);
        assert_eq!(report(&mut task, TaskState::Running), None);
        task.desired_state = DesiredState::Shutdown;
        assert_eq!(report(&mut task, TaskState::Running), Some(2));
        assert_eq!(report(&mut task, TaskState::Shutdown), Some(3));
        assert_eq!(report(&mut task, TaskState::Orphaned), Some(4));
    }
}
