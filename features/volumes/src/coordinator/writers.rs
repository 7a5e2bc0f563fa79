//! The check and the stop that move, export and import share. The nodes' containers decide, not the specs: only
//! they show the volumes that an image declares, standalone containers, and a writer that is still stopping.

use std::collections::BTreeSet;
use std::time::Duration;

use swarmnet_model::feature::Feature;
use swarmnet_model::volume_move::{TaskContainer, VolumeCommand};
use swarmnet_model::{MovePhase, NodeId, Tables, Task, VolumeCall, VolumeMove};
use tokio::time::{Instant, sleep};

use super::error::{AnonymousData, Blocker, MoveError};
use super::operation::{Facts, Operation, Outcome, TASKS_TIMEOUT, record};
use super::users;

const CONTAINER_POLL: Duration = Duration::from_millis(500);
/// Exit code of a container that has received SIGKILL.
const KILLED: i64 = 137;

impl Operation<'_> {
    /// Checks that the users of the volumes can be stopped without a loss.
    pub(super) async fn check_users(&self, moved: &VolumeMove) -> Outcome {
        for node in nodes(moved) {
            let facts = self.inspect_users(node, &moved.volumes).await?;
            let Some(data) = self.find_anonymous_data(node, &facts, users::transient_path)? else {
                continue;
            };
            if moved.is_lock() {
                let tables = self.known()?;
                let known = tables.nodes.get(node);
                if !known.is_some_and(|node| node.supports(Feature::KeptAnonymousVolumes)) {
                    return Err(MoveError::LostByRestart(data));
                }
            } else if !self.discards_anonymous {
                return Err(MoveError::LostByMove { data });
            }
        }
        Ok(())
    }

    /// Returns the first container in the facts of a node for which `find_path` has a result.
    pub(super) fn find_anonymous_data(
        &self,
        node: &NodeId,
        facts: &Facts,
        find_path: impl Fn(&Tables, &TaskContainer) -> Option<String>,
    ) -> Outcome<Option<AnonymousData>> {
        let tables = self.known()?;
        let mut containers = facts.values().flat_map(|volume| &volume.containers);
        Ok(containers.find_map(|container| {
            let path = find_path(&tables, container)?;
            Some(AnonymousData { container: container.name.clone(), host: self.host(node), path })
        }))
    }

    /// Like [`Self::find_anonymous_data`], for files that hide a part of `volume`.
    pub(super) fn find_hidden_data(
        &self,
        node: &NodeId,
        facts: &Facts,
        volume: &str,
    ) -> Outcome<Option<AnonymousData>> {
        self.find_anonymous_data(node, facts, |tables, container| {
            users::hidden_path(tables, container, volume)
        })
    }

    /// Checks that no container will keep the volumes of `target` mounted after the stop. The node cannot replace the
    /// data under any container, not even under a reader.
    pub(super) async fn check_target(&self, moved: &VolumeMove, target: &NodeId) -> Outcome {
        let stops_tasks = nodes(moved).contains(target);
        for (volume, facts) in self.inspect_users(target, &moved.volumes).await? {
            let tasks = facts.containers.into_iter().filter(|task| !stops_tasks && !task.is_writer);
            let mut readers = tasks.map(|task| task.name).chain(facts.standalone_readers);
            if let Some(container) = readers.next() {
                return Err(MoveError::Reader { container, volume, host: self.host(target) });
            }
        }
        Ok(())
    }

    /// Stops the users of the volumes, and returns a warning for each one that had to be killed.
    pub(super) async fn stop_users(&self, moved: &VolumeMove) -> Outcome<BTreeSet<String>> {
        // A copy may have taken hours since the first check.
        self.check_users(moved).await?;
        let before = self.known()?;
        let mut stopping = users::of(&before, moved);
        stopping.retain(|user| !user.task.status.state.is_terminal());
        self.call(VolumeCall::Stop(moved.id.clone())).await?;
        let mut warnings = BTreeSet::new();
        self.wait(TASKS_TIMEOUT, |tables| {
            // An ended task may be deleted before the others have stopped.
            let tasks = stopping.iter().filter_map(|user| tables.tasks.get(&user.task.id));
            warnings.extend(tasks.filter_map(|task| kill_warning(task)));
            Ok((record(tables, &moved.id)?.phase != MovePhase::Stopped)
                .then_some(Blocker::UsersRun))
        })
        .await?;
        for node in nodes(moved) {
            self.await_no_writer(node, &moved.volumes).await?;
        }
        Ok(warnings)
    }

    /// Waits until no container writes the volumes. The managers may no longer know a task that is still stopping.
    pub(super) async fn await_no_writer(
        &self,
        node: &NodeId,
        volumes: &BTreeSet<String>,
    ) -> Outcome {
        let deadline = Instant::now() + TASKS_TIMEOUT;
        loop {
            let facts = self.inspect_users(node, volumes).await?;
            let mut containers = facts.into_values().flat_map(|volume| volume.containers);
            let Some(writer) = containers.find(|container| container.is_writer) else {
                return Ok(());
            };
            if Instant::now() > deadline {
                let blocker =
                    Blocker::ContainerRuns { container: writer.name, host: self.host(node) };
                return Err(MoveError::TimedOut { after: TASKS_TIMEOUT, blocker });
            }
            sleep(CONTAINER_POLL).await;
        }
    }

    /// Returns the facts of all volumes at the source, unless a standalone container can write them.
    pub(super) async fn inspect_source(
        &self,
        moved: &VolumeMove,
        skips_files: bool,
    ) -> Outcome<Facts> {
        let volumes = moved.volumes.iter().cloned().collect();
        without_standalone_writer(
            self.inspect(&moved.from, volumes, skips_files).await?,
            self.host(&moved.from),
        )
    }

    /// Returns the facts of those volumes that a node has, unless a standalone container can write them.
    pub(super) async fn inspect_users(
        &self,
        node: &NodeId,
        volumes: &BTreeSet<String>,
    ) -> Outcome<Facts> {
        let command = VolumeCommand::Inspect {
            volumes: volumes.iter().cloned().collect(),
            skips_files: true,
            flushes: false,
        };
        without_standalone_writer(self.command(node, command).await?, self.host(node))
    }
}

fn nodes(moved: &VolumeMove) -> BTreeSet<&NodeId> {
    [&moved.from, &moved.to].into()
}

fn without_standalone_writer(facts: Facts, host: String) -> Outcome<Facts> {
    match facts.values().flat_map(|volume| &volume.standalone_writers).next() {
        Some(writer) => Err(MoveError::StandaloneWriter { container: writer.clone(), host }),
        None => Ok(facts),
    }
}

fn kill_warning(task: &Task) -> Option<String> {
    let signal = task.spec.container.stop_signal.as_deref().unwrap_or_default().to_uppercase();
    let is_intended = matches!(signal.trim_start_matches("SIG"), "KILL" | "9");
    (task.status.container.as_ref()?.exit_code == KILLED && !is_intended).then(|| {
        format!("WARNING: task {} was killed, because it did not stop within its grace period. Its files are as after a crash", task.name())
    })
}
