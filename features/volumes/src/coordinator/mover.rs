//! Steps of a move. This manager may die between any two: the move then expires, and the source stays the home.
//!
//! ```text
//!   begin ─► check the target ─► transfer ─► commit ─► the users start ─► their old containers are removed
//!                                                            └─ none of them can ─► move back, without a copy
//! ```
//!
//! A move changes the home of a volume in one write, after a pass has found no difference while no task was using the
//! volume. A copy gets the volume's name only when it is complete.

use std::collections::BTreeSet;
use std::time::Duration;

use swarmnet_model::rules::{service_images, unnamed_data};
use swarmnet_model::volume_move::{MoveProgress, Purpose, TaskCheck, VolumeCommand, size_text};
use swarmnet_model::{NodeId, Task, VolumeCall, VolumeMove};
use tokio::sync::mpsc;

use super::arrival::Arrival;
use super::error::MoveError;
use super::operation::{Facts, Operation, Outcome, TASKS_TIMEOUT};
use super::plan::{MovePlan, purpose, targets};
use super::progress::Progress;
use super::swarm::Swarm;
use super::transfer::Transfer;
use super::turn::Nobody;
use super::users;

/// Moves volumes, and sends a line for each step. The move ends if the receiver of the lines is dropped.
pub async fn move_volumes(swarm: Swarm, plan: MovePlan, lines: mpsc::Sender<MoveProgress>) {
    let operation = Operation {
        swarm: &swarm,
        moves_pins: plan.request.update_constraint,
        discards_anonymous: plan.request.discard_anonymous_volumes,
    };
    let progress = Progress { lines };
    let moved = Mover { operation, progress: &progress, plan: &plan }.run().await;
    let last = match moved {
        Ok(()) => MoveProgress::Done,
        Err(error) => MoveProgress::Failed(error.to_string()),
    };
    swarm.cancel.run_until_cancelled(progress.lines.send(last)).await;
}

struct Mover<'a> {
    operation: Operation<'a>,
    progress: &'a Progress,
    plan: &'a MovePlan,
}

/// Node with the volumes after an abort.
enum Home {
    Source,
    /// A commit whose answer was lost has come before the abort.
    Target,
}

impl Mover<'_> {
    /// Moves the volumes one after the other; the first failure ends the run.
    async fn run(&self) -> Outcome {
        self.plan.notes.iter().for_each(|note| self.progress.say(note.clone()));
        let mut done = BTreeSet::new();
        let mut planned = Vec::new();
        for volume in &self.plan.volumes {
            if done.contains(volume) {
                continue;
            }
            let (moved, facts) = self.begin(volume, &planned).await?;
            if self.plan.request.dry_run {
                self.operation.release(&moved.id).await;
                self.show_plan(&moved, &facts)?;
                planned.push(moved.to);
            } else {
                self.move_group(&moved, volume, &facts).await?;
            }
            done.extend(moved.volumes);
        }
        Ok(())
    }

    /// Begins the move to the first target that passes all checks.
    async fn begin(&self, volume: &str, planned: &[NodeId]) -> Outcome<(VolumeMove, Facts)> {
        let mut refusal = MoveError::NoTarget { volume: volume.to_owned() };
        for to in targets(&*self.operation.swarm.tables().await?, self.plan, volume, planned) {
            match self.begin_to(volume, to).await {
                Err(
                    error @ (MoveError::Refused(_)
                    | MoveError::CannotStart { .. }
                    | MoveError::LacksVolume { .. }),
                ) => refusal = error,
                decided => return decided,
            }
        }
        Err(refusal)
    }

    async fn begin_to(&self, volume: &str, to: NodeId) -> Outcome<(VolumeMove, Facts)> {
        let begin =
            VolumeCall::Begin { volume: volume.to_owned(), from: self.plan.from.clone(), to };
        let moved = self.operation.begin(begin, self.progress).await?;
        let checked = self
            .operation
            .under_lease(&moved, self.progress.while_attached(self.check(&moved)))
            .await;
        if checked.is_err() {
            self.abort(&moved).await;
        }
        Ok((moved, checked?))
    }

    /// Lets the target prove that it can start each user, and returns the facts of the volumes.
    async fn check(&self, moved: &VolumeMove) -> Outcome<Facts> {
        let facts = self.operation.inspect_source(moved, false).await?;
        self.operation.check_users(moved).await?;
        self.operation.check_target(moved, &moved.to).await?;
        let root = facts.values().next().ok_or(MoveError::VolumeRemoved)?.root;
        let tables = self.operation.known()?;
        for (task, key) in users::unnamed_data(&tables, moved) {
            let service = task.service_name.clone();
            let task = task.name();
            match unnamed_data::directory_of(&key) {
                Some(path) => {
                    return Err(MoveError::Directory { task, path: path.to_owned(), service });
                }
                None if self.operation.discards_anonymous => {}
                None => return Err(MoveError::AnonymousDatabase { task }),
            }
        }
        let host = self.operation.host(&moved.to);
        for user in users::of(&tables, moved) {
            let mut task = Task { spec: user.service.spec.task.clone(), ..user.task.clone() };
            task.slot_facts.images = service_images::of_next_task(&tables, user.service);
            let name = task.name();
            if let Some(volume) = users::missing_shared_volume(&tables, moved, &task) {
                return Err(MoveError::LacksVolume { task: name, host, volume });
            }
            self.progress.say(format!("checking that {name} can start on {host}"));
            let logins = self.operation.swarm.manager.registry_logins(&tables, user.service);
            let check = TaskCheck { task, logins, root, pulls: !self.plan.request.dry_run };
            let checked = self
                .operation
                .command::<()>(&moved.to, VolumeCommand::Check(Box::new(check)))
                .await;
            checked
                .map_err(|cause| MoveError::CannotStart { task: name, cause: Box::new(cause) })?;
        }
        Ok(facts)
    }

    fn show_plan(&self, moved: &VolumeMove, facts: &Facts) -> Outcome {
        let from = self.operation.host(&moved.from);
        let to = self.operation.host(&moved.to);
        for (volume, facts) in facts {
            self.progress.say(format!(
                "would move {volume} ({}) from {from} to {to}",
                size_text(facts.bytes)
            ));
            self.progress
                .show(MoveProgress::Planned { volume: volume.clone(), to: moved.to.clone() });
        }
        for user in
            users::of(&*self.operation.known()?, moved).iter().filter(|user| user.task.is_live())
        {
            self.progress.say(format!("would restart {} on {to}", user.task.name()));
        }
        Ok(())
    }

    /// Moves `volume`, and those that its users write.
    async fn move_group(&self, moved: &VolumeMove, volume: &str, facts: &Facts) -> Outcome {
        let Self { operation, progress, .. } = self;
        let volumes = names(moved);
        let from = operation.host(&moved.from);
        let to = operation.host(&moved.to);
        let before = operation.known()?;
        let arrival = Arrival::expect(&before, moved);
        let transfer = Transfer { operation, progress, moved, purpose: purpose(&before, moved) };
        let copied =
            operation.under_lease(moved, progress.while_attached(transfer.run(facts))).await;
        let stopped_at = copied.as_ref().ok().copied();
        if let Err(error) = self.commit(moved, copied.map(drop)).await {
            tracing::warn!(
                volumes,
                from,
                to,
                why = error.to_string(),
                "cannot complete a volume move; discarding any incomplete copy on the target node"
            );
            operation.swarm.cancel.run_until_cancelled(transfer.discard()).await;
            return Err(error);
        }
        tracing::info!(volumes, from, to, "volumes moved");
        progress.say(format!("{volumes} is on {to}; the copy on {from} is kept as outdated"));
        if operation.discards_anonymous {
            let left = users::unnamed_data(&before, moved).into_iter();
            for (_, key) in left.filter(|(_, key)| unnamed_data::directory_of(key).is_none()) {
                operation.call(VolumeCall::AcceptLoss { volume: key }).await?;
            }
        }

        match self.await_users(&arrival).await {
            Err(cause @ MoveError::StartFailed { has_any_run: false, .. })
                if transfer.purpose == Purpose::Move =>
            {
                return Err(self.undo(moved, volume, &arrival, cause).await);
            }
            started => started?,
        }
        if arrival.has_users() {
            let downtime = stopped_at.map_or(Duration::ZERO, |at| at.elapsed());
            progress.say(format!("the tasks that use {volumes} are running on {to}"));
            progress.say(format!("actual downtime: {:.1} s", downtime.as_secs_f64()));
        }
        if operation.moves_pins {
            users::changed_constraints(&before, &*operation.swarm.tables().await?, moved)
                .into_iter()
                .for_each(|note| progress.say(note));
        }
        // The containers of the ended tasks would keep the user from removing the old copy.
        for volume in moved.volumes.iter().cloned() {
            operation
                .clean_up(&moved.from, VolumeCommand::Release { volume, removes_volume: false })
                .await;
        }
        Ok(())
    }

    /// Commits a move whose preparation has succeeded, and aborts any other.
    async fn commit(&self, moved: &VolumeMove, prepared: Outcome) -> Outcome {
        let committed = match prepared {
            Ok(()) => self.operation.call(VolumeCall::Commit(moved.id.clone())).await.map(drop),
            failed => failed,
        };
        let Err(cause) = committed.map_err(Box::new) else { return Ok(()) };
        let volumes = names(moved);
        match self.abort(moved).await {
            Some(Home::Target) => Ok(()),
            Some(Home::Source) => {
                Err(MoveError::Aborted { volumes, host: self.operation.host(&moved.from), cause })
            }
            None => Err(MoveError::Undecided { volumes, cause }),
        }
    }

    /// Ends the move, and returns where the volumes are; `None` without a leader.
    async fn abort(&self, moved: &VolumeMove) -> Option<Home> {
        if !self.operation.release(&moved.id).await {
            return None;
        }
        let tables = self.operation.swarm.tables().await.ok()?;
        let is_moved =
            |name: &String| tables.volume_records().successor(name, &moved.from) == Some(&moved.to);
        Some(if moved.volumes.iter().all(is_moved) { Home::Target } else { Home::Source })
    }

    async fn await_users(&self, arrival: &Arrival) -> Outcome {
        let waiting = self.operation.wait(TASKS_TIMEOUT, |tables| arrival.blocker(tables));
        let started =
            self.operation.swarm.cancel.run_until_cancelled(self.progress.while_attached(waiting));
        started.await.unwrap_or(Err(MoveError::DaemonStops))
    }

    /// Moves back after a failed start, and returns the error for the user.
    async fn undo(
        &self,
        moved: &VolumeMove,
        volume: &str,
        arrival: &Arrival,
        cause: MoveError,
    ) -> MoveError {
        let host = self.operation.host(&moved.from);
        self.progress.say(cause.to_string());
        self.progress.say(format!("moving back to {host}"));
        match self.move_back(moved, volume, arrival).await {
            Ok(()) => MoveError::Aborted { volumes: names(moved), host, cause: Box::new(cause) },
            Err(error) => MoveError::NotMovedBack(Box::new(error)),
        }
    }

    async fn move_back(&self, moved: &VolumeMove, volume: &str, arrival: &Arrival) -> Outcome {
        let volume = volume.to_owned();
        let begin = VolumeCall::Begin { volume, from: moved.to.clone(), to: moved.from.clone() };
        // The tasks are down, so this step does not end when the user leaves.
        let back = self.operation.begin(begin, &Nobody).await?;
        let arrival = arrival.redirected(&*self.operation.known()?, &back.to);
        let is_unchanged = self.operation.under_lease(&back, self.check_unchanged(&back)).await;
        self.commit(&back, is_unchanged).await?;
        self.await_users(&arrival).await
    }

    /// Stops the users, and checks that the old copies still equal the new ones. A task that has never counted as
    /// running may have written all the same, while its health check failed.
    async fn check_unchanged(&self, back: &VolumeMove) -> Outcome {
        self.operation.stop_users(back).await?;
        let (new, old) = tokio::try_join!(
            self.operation.inspect_source(back, false),
            self.operation.inspect(&back.to, back.volumes.iter().cloned().collect(), false),
        )?;
        let is_equal =
            new.values().zip(old.values()).all(|(new, old)| new.fingerprint == old.fingerprint);
        if is_equal { Ok(()) } else { Err(MoveError::Written) }
    }
}

fn names(moved: &VolumeMove) -> String {
    Vec::from_iter(moved.volumes.iter().cloned()).join(", ")
}
