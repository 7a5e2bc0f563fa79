//! Finds the volumes that are empty after their writers have stopped. The managers let no task wait for those.
//!
//! The engine's facts are not enough: they may be 20 seconds old, and many programs write their files only when they
//! stop. So a volume is read again after the end of its last writer, and is withdrawn as soon as the node gets a new
//! one. Until then, the managers themselves know of that task.

use std::collections::BTreeSet;
use std::convert::Infallible;

use swarmnet_model::rules::local_volumes::written_by;
use swarmnet_model::{Task, view};
use tokio::sync::watch;

use super::error::SessionError;
use crate::engine::EngineFacts;
use crate::engine::local_volumes::empty_among;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;

/// Keeps `found` up to date for as long as a session lasts.
pub(super) async fn follow(
    mut facts: watch::Receiver<Option<EngineFacts>>,
    mut views: watch::Receiver<ReceivedView>,
    reporter: &Reporter,
    found: &watch::Sender<BTreeSet<String>>,
) -> Result<Infallible, SessionError> {
    let mut reports = reporter.changes();
    let mut checked = BTreeSet::new();
    loop {
        reports.mark_unchanged();
        let received = views.borrow_and_update().clone();
        let (data_folder, empty) = facts
            .borrow_and_update()
            .as_ref()
            .filter(|_| received.is_complete())
            .map(|facts| (facts.data_folder.clone(), facts.volumes.empty.clone()))
            .unwrap_or_default();
        let tasks = view::tasks(&received.view).map(|assigned| &*assigned.task);
        let unused = without_writers(empty, tasks, reporter);
        if unused != checked {
            // A slow disk must not delay the withdrawal.
            found.send_modify(|found| found.retain(|name| unused.contains(name)));
            found.send_replace(empty_among(&data_folder, unused.clone()).await);
            checked = unused;
        }
        let changed = tokio::select! {
            changed = facts.changed() => changed,
            changed = views.changed() => changed,
            changed = reports.changed() => changed,
        };
        changed.map_err(|_| SessionError::Ended)?;
    }
}

/// Removes the volumes that a task may still write. The managers may have given up a task whose container runs.
fn without_writers<'t>(
    mut volumes: BTreeSet<String>,
    tasks: impl Iterator<Item = &'t Task>,
    reporter: &Reporter,
) -> BTreeSet<String> {
    for task in tasks {
        if volumes.is_empty() {
            break;
        }
        let state = || reporter.status(&task.id).map_or(task.status.state, |own| own.state);
        for name in written_by(task) {
            if volumes.contains(&name) && !state().is_terminal() {
                volumes.remove(&name);
            }
        }
    }
    volumes
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use swarmnet_model::task::container::{Mount, MountKind};
    use swarmnet_model::{NodeId, TaskState, TaskStatus, Timestamp, testing};

    use super::*;
    use crate::managers::received_view::ViewSource;

    const DEADLINE: Duration = Duration::from_secs(20);
    const VOLUMES: [&str; 3] = ["dump", "scratch", "unused"];

    fn writer(id: &str, volume: &str) -> Task {
        let kind = MountKind::Volume {
            no_copy: false,
            labels: Default::default(),
            driver: None,
            subpath: None,
        };
        let mut task = testing::task(id, "web");
        task.status.state = TaskState::Running;
        task.spec.container.mounts.push(Mount {
            kind,
            source: volume.to_owned(),
            target: "/data".to_owned(),
            read_only: false,
            consistency: None,
        });
        task
    }

    fn view_of(tasks: &[Task]) -> ReceivedView {
        let view = testing::view(tasks.iter().map(|task| testing::assigned(task.clone()).into()));
        let source = ViewSource::Managers { generation: 1 };
        ReceivedView::new(NodeId::from_text("n1"), source, Arc::new(view))
    }

    #[tokio::test]
    async fn a_volume_counts_only_if_it_is_empty_after_its_last_writer() {
        let root = tempfile::tempdir().unwrap();
        let directory = |name: &str| root.path().join("volumes").join(name).join("_data");
        let mut facts = EngineFacts::default();
        root.path().to_str().unwrap().clone_into(&mut facts.data_folder);
        for name in VOLUMES {
            std::fs::create_dir_all(directory(name)).unwrap();
            facts.volumes.empty.insert(name.to_owned());
        }
        let facts = watch::Sender::new(Some(facts));
        let tasks = [writer("t1", "dump"), writer("t2", "scratch")];
        let views = watch::Sender::new(view_of(&tasks));
        let reporter = Reporter::new(Default::default());
        let found = watch::Sender::<BTreeSet<String>>::default();
        let becomes = async |names: &[&str]| {
            let mut found = found.subscribe();
            let reached = found.wait_for(|found| found.iter().eq(names));
            assert!(tokio::time::timeout(DEADLINE, reached).await.is_ok(), "never {names:?}");
        };
        let steps = async {
            becomes(&["unused"]).await;
            // The facts still list this volume as empty.
            std::fs::write(directory("dump").join("rows"), "").unwrap();
            for task in &tasks {
                reporter.put(&task.id, TaskStatus::new(Timestamp::UNSET, TaskState::Shutdown, ""));
            }
            becomes(&["scratch", "unused"]).await;
            views.send_replace(view_of(&[writer("t3", "unused")]));
            becomes(&["scratch"]).await;
            facts.send_replace(None);
            becomes(&[]).await;
        };
        tokio::select! {
            ended = follow(facts.subscribe(), views.subscribe(), &reporter, &found) => panic!("{ended:?}"),
            () = steps => {}
        }
    }
}
