//! Finds the volumes that are empty after their writers have stopped. The managers let no task wait for those.
//!
//! The engine's facts are not enough: they may be 20 seconds old, and many programs write their files only when they
//! stop. So a volume is read again after the end of its last writer, and is withdrawn as soon as the node gets a new
//! one. Until then, the managers themselves know of that task.
//!
//! Only a volume that has been empty ever since a writer ended under this daemon counts. Any other may have data that
//! is out of sight, such as on a disk that is mounted late after a reboot.

use std::collections::BTreeSet;
use std::convert::Infallible;

use swarmnet_model::rules::local_volumes::written_by;
use swarmnet_model::{Task, TaskState, view};
use tokio::sync::watch;

use super::error::SessionError;
use crate::engine::EngineFacts;
use crate::engine::local_volumes::empty_among;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;

/// Keeps `found` up to date for as long as a session lasts. `watched` outlasts the session: it has the volumes whose
/// writer was seen running, until they are found with files after its end.
pub(super) async fn follow(
    mut facts: watch::Receiver<Option<EngineFacts>>,
    mut views: watch::Receiver<ReceivedView>,
    reporter: &Reporter,
    watched: &mut BTreeSet<String>,
    found: &watch::Sender<BTreeSet<String>>,
) -> Result<Infallible, SessionError> {
    let mut reports = reporter.changes();
    let mut checked = None;
    loop {
        reports.mark_unchanged();
        let received = views.borrow_and_update().clone();
        let listing = facts
            .borrow_and_update()
            .as_ref()
            .filter(|_| received.is_complete())
            .map(|facts| (facts.data_folder.clone(), facts.volumes.empty.clone()));
        if let Some((data_folder, mut listed)) = listing {
            let tasks = || view::tasks(&received.view).map(|assigned| &*assigned.task);
            watched.extend(tasks().filter(|task| runs(task, reporter)).flat_map(written_by));
            let unused = without_writers(watched.clone(), tasks(), reporter);
            // The facts list only local volumes, and show when somebody else has filled one.
            listed.retain(|name| unused.contains(name));
            let inputs = Some((unused.clone(), listed.clone()));
            if inputs != checked {
                // A slow disk must not delay the withdrawal.
                found.send_modify(|found| found.retain(|name| listed.contains(name)));
                let empty = empty_among(&data_folder, unused.clone()).await;
                watched.retain(|name| empty.contains(name) || !unused.contains(name));
                found.send_replace(&empty & &listed);
                checked = inputs;
            }
        } else {
            found.send_if_modified(|found| !std::mem::take(found).is_empty());
            checked = None;
        }
        let changed = tokio::select! {
            changed = facts.changed() => changed,
            changed = views.changed() => changed,
            changed = reports.changed() => changed,
        };
        changed.map_err(|_| SessionError::Ended)?;
    }
}

/// False also for a task that the managers have ended, whose status may be from before a reboot.
fn runs(task: &Task, reporter: &Reporter) -> bool {
    let is_started = |state| matches!(state, TaskState::Starting | TaskState::Running);
    task.is_live() && reporter.status(&task.id).is_some_and(|own| is_started(own.state))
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
    use swarmnet_model::{DesiredState, NodeId, TaskStatus, Timestamp, testing};

    use super::*;
    use crate::managers::received_view::ViewSource;

    const DEADLINE: Duration = Duration::from_secs(20);
    const VOLUMES: [&str; 5] = ["dump", "early", "scratch", "unmounted", "unused"];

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
        let mut tasks = [
            writer("t1", "dump"),
            writer("t2", "scratch"),
            writer("t3", "early"),
            writer("t4", "unmounted"),
        ];
        // This task was stopped while the node was off.
        tasks[3].desired_state = DesiredState::Shutdown;
        let views = watch::Sender::new(view_of(&tasks));
        let reporter = Reporter::new(Default::default());
        let report = |task: &Task, state| {
            reporter.put(&task.id, TaskStatus::new(Timestamp::UNSET, state, ""));
        };
        tasks.iter().for_each(|task| report(task, TaskState::Running));
        let mut watched = BTreeSet::new();
        let found = watch::Sender::<BTreeSet<String>>::default();
        let becomes = async |names: &[&str]| {
            let mut found = found.subscribe();
            let reached = found.wait_for(|found| found.iter().eq(names));
            assert!(tokio::time::timeout(DEADLINE, reached).await.is_ok(), "never {names:?}");
        };
        let steps = async {
            report(&tasks[2], TaskState::Shutdown);
            becomes(&["early"]).await;
            // The facts still list this volume as empty.
            std::fs::write(directory("dump").join("rows"), "").unwrap();
            tasks.iter().for_each(|task| report(task, TaskState::Shutdown));
            becomes(&["early", "scratch"]).await;
            // Files that vanish after the stop release nothing.
            std::fs::remove_file(directory("dump").join("rows")).unwrap();
            views.send_replace(view_of(&[writer("t5", "early")]));
            becomes(&["scratch"]).await;
            views.send_replace(view_of(&[]));
            becomes(&["early", "scratch"]).await;
            facts.send_replace(None);
            becomes(&[]).await;
        };
        let following =
            follow(facts.subscribe(), views.subscribe(), &reporter, &mut watched, &found);
        tokio::select! {
            biased;
            ended = following => panic!("{ended:?}"),
            () = steps => {}
        }
    }
}
