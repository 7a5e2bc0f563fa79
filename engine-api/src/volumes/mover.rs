//! Steps of a move. This manager may die between any two: the move then expires, and the source stays the home.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::TryFutureExt as _;
use serde::de::DeserializeOwned;
use swarmnet_model::limits::{CALL_TIMEOUT, VOLUME_MOVE_LEASE};
use swarmnet_model::volume_move::{
    IncomingCopy, MoveProgress, VolumeCommand, VolumeFacts, VolumePass, size_text,
};
use swarmnet_model::{Call, MoveId, MovePhase, NodeId, NodeState, Tables, VolumeCall, VolumeMove};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::error::{Blocker, MoveError};
use super::plan::{MovePlan, live_users, not_running, targets};
use super::{node, pass};
use crate::app::App;
use crate::error::ApiError;
use crate::reply::created_id;

const POLL: Duration = Duration::from_millis(50);
const REPORT_EVERY: Duration = Duration::from_secs(3);
/// A lease survives one renewal that times out.
const RENEW_EVERY: Duration = VOLUME_MOVE_LEASE.checked_div(5).unwrap();
const RENEW_TIMEOUT: Duration = VOLUME_MOVE_LEASE.checked_div(3).unwrap();
/// Longest wait for tasks to stop, and to start, which includes the pull of an image.
const TASKS_TIMEOUT: Duration = Duration::from_secs(600);
/// Passes after the stop. The first copies, and the second verifies; changed hard links may need a further one.
const FINAL_PASSES_MAX: usize = 4;

type Outcome<T = ()> = Result<T, MoveError>;

pub(super) struct Mover<'a> {
    pub(super) app: &'a App,
    pub(super) lines: &'a mpsc::Sender<MoveProgress>,
}

/// Node with the volumes after an abort.
enum Home {
    Source,
    /// A commit whose answer was lost has come before the abort.
    Target,
}

fn copies(moved: &VolumeMove) -> impl Iterator<Item = IncomingCopy> {
    moved.volumes.iter().map(|volume| IncomingCopy { volume: volume.clone(), id: moved.id.clone() })
}

impl Mover<'_> {
    /// Moves the volumes one after the other; the first failure ends the run.
    pub(super) async fn run(&self, plan: &MovePlan) -> Outcome {
        for name in &plan.staying {
            self.say(format!(
                "{name} stays: its service is global, or does not follow its volumes"
            ));
        }
        if plan.volumes.is_empty() {
            self.say(format!("{} has no volume to move", self.host(&plan.from)));
        }
        let mut done = Vec::new();
        for volume in &plan.volumes {
            if !done.contains(volume) {
                let moved = self.begin(plan, volume).await?;
                self.move_group(&moved).await?;
                done.extend(moved.volumes);
            }
        }
        Ok(())
    }

    async fn begin(&self, plan: &MovePlan, volume: &str) -> Outcome<VolumeMove> {
        let mut refusal = MoveError::NoTarget { volume: volume.to_owned() };
        for to in targets(&*self.app.tables().await?, plan) {
            let begin =
                VolumeCall::Begin { volume: volume.to_owned(), from: plan.from.clone(), to };
            match self.app.ask(Call::Volume(begin)).await.and_then(created_id) {
                Ok(id) => {
                    let tables = self.app.tables().await?;
                    return Ok(record(&tables, &MoveId::from_text(&id))?.clone());
                }
                Err(error) => refusal = error.into(),
            }
        }
        Err(refusal)
    }

    async fn move_group(&self, moved: &VolumeMove) -> Outcome {
        let names = Vec::from_iter(moved.volumes.iter().cloned()).join(", ");
        let from = self.host(&moved.from);
        let to = self.host(&moved.to);
        let users = live_users(&*self.known()?, moved);
        let copied = tokio::select! {
            copied = self.copy(moved) => copied,
            expired = self.renew(moved) => expired,
            () = self.lines.closed() => Err(MoveError::ClientLeft),
            () = self.app.cancel.cancelled() => Err(MoveError::DaemonStops),
        };
        let committed = match copied {
            Ok(()) => self.call(VolumeCall::Commit(moved.id.clone())).await,
            failed => failed,
        };
        if let Err(cause) = committed.map_err(Box::new) {
            tracing::warn!(
                volumes = names,
                from,
                to,
                why = cause.to_string(),
                "move of volumes failed"
            );
            match self.app.cancel.run_until_cancelled(self.abort(moved)).await.flatten() {
                Some(Home::Target) => {}
                Some(Home::Source) => {
                    return Err(MoveError::Aborted { volumes: names, host: from, cause });
                }
                None => return Err(MoveError::Undecided { volumes: names, cause }),
            }
        }
        tracing::info!(volumes = names, from, to, "volumes moved");
        self.say(format!("{names} is on {to}; the copy on {from} is kept as outdated"));
        let waiting = self.wait(TASKS_TIMEOUT, |tables| Ok(not_running(tables, &users, &moved.to)));
        tokio::select! {
            started = waiting => started?,
            () = self.lines.closed() => return Err(MoveError::ClientLeft),
            () = self.app.cancel.cancelled() => return Err(MoveError::DaemonStops),
        }
        if !users.is_empty() {
            self.say(format!("the users of {names} run on {to}"));
        }
        Ok(())
    }

    /// Ends the move, and returns where the volumes are; `None` without a leader.
    async fn abort(&self, moved: &VolumeMove) -> Option<Home> {
        let aborted = self.call(VolumeCall::Abort(moved.id.clone())).await;
        for copy in copies(moved) {
            // The next move to this node removes a copy that is left.
            let _removed = timeout(
                CALL_TIMEOUT,
                self.command::<()>(&moved.to, VolumeCommand::Discard { copy }),
            )
            .await;
        }
        aborted.ok()?;
        let tables = self.app.tables().await.ok()?;
        let is_moved =
            |name: &String| tables.volume_records().successor(name, &moved.from) == Some(&moved.to);
        Some(if moved.volumes.iter().all(is_moved) { Home::Target } else { Home::Source })
    }

    /// Does all steps before the commit.
    async fn copy(&self, moved: &VolumeMove) -> Outcome {
        let facts = self.inspect(moved).await?;
        let to = self.host(&moved.to);
        let total = facts.values().map(|volume| volume.bytes).sum();
        for copy in copies(moved) {
            self.command::<()>(&moved.to, VolumeCommand::Prepare { copy, bytes: total }).await?;
        }
        for (name, facts) in &facts {
            self.say(format!(
                "copying {name} ({}) from {} to {to}",
                size_text(facts.bytes),
                self.host(&moved.from)
            ));
        }
        self.pass(moved, total).await?;
        // A writer has changed more during the long first pass than during this one.
        self.say("copying what has changed meanwhile".to_owned());
        self.pass(moved, 0).await?;
        self.say("stopping the users".to_owned());
        self.call(VolumeCall::Stop(moved.id.clone())).await?;
        self.wait(TASKS_TIMEOUT, |tables| running_users(tables, moved)).await?;
        self.say("copying the last changes, and verifying".to_owned());
        self.settle(moved).await?;
        // A standalone writer may have started during the copy, so the source is inspected again.
        for (copy, facts) in copies(moved).zip(self.inspect(moved).await?.into_values()) {
            let name = copy.volume.clone();
            let activate = VolumeCommand::Activate { copy, labels: facts.labels };
            if let Some(older) = self.command::<Option<String>>(&moved.to, activate).await? {
                self.say(format!("what {name} held on {to} before is kept as {older}"));
            }
        }
        // The scheduler sends the users only to a node that has reported their volumes.
        self.wait(CALL_TIMEOUT, |tables| Ok(unreported(tables, moved, &to))).await
    }

    /// Returns the facts of all volumes at the source, unless a writer would stay behind.
    async fn inspect(&self, moved: &VolumeMove) -> Outcome<BTreeMap<String, VolumeFacts>> {
        let volumes = moved.volumes.iter().cloned().collect();
        let facts: BTreeMap<String, VolumeFacts> =
            self.command(&moved.from, VolumeCommand::Inspect { volumes }).await?;
        if !facts.keys().eq(&moved.volumes) {
            return Err(MoveError::VolumeRemoved);
        }
        match facts.values().flat_map(|volume| &volume.standalone_writers).next() {
            Some(writer) => Err(MoveError::StandaloneWriter { container: writer.clone() }),
            None => Ok(facts),
        }
    }

    /// Repeats passes until one has compared every byte and found no difference.
    async fn settle(&self, moved: &VolumeMove) -> Outcome {
        for _ in 0..FINAL_PASSES_MAX {
            if self.pass(moved, 0).await? == 0 {
                return Ok(());
            }
        }
        Err(MoveError::KeepsDiffering)
    }

    /// Makes a pass over each volume, and returns the number of changes. Shows progress if `total` is known.
    async fn pass(&self, moved: &VolumeMove, total: u64) -> Outcome<u64> {
        let sent = AtomicU64::new(0);
        let mut changes = 0;
        let hosts = [&moved.from, &moved.to].map(|node| self.host(node));

        for copy in copies(moved) {
            let begin = |node, pass| {
                node::begin_pass(self.app, node, pass).map_err(move |error| self.about(node, error))
            };
            let (source, target) = tokio::try_join!(
                begin(&moved.from, VolumePass::Send(copy.clone())),
                begin(&moved.to, VolumePass::Receive(copy)),
            )?;
            changes += tokio::select! {
                outcome = pass::carry(source, target, &sent, hosts.each_ref().map(String::as_str)) => outcome?,
                () = self.report_progress(&sent, total) => 0,
            };
        }
        Ok(changes)
    }

    /// Reports the bytes of a pass until it is dropped.
    async fn report_progress(&self, sent: &AtomicU64, total: u64) {
        loop {
            sleep(REPORT_EVERY).await;
            if total > 0 {
                let bytes = sent.load(Ordering::Relaxed).min(total);
                self.show(MoveProgress::Sent { bytes, total });
            }
        }
    }

    /// Keeps the move alive; returns when it has expired, or one of its nodes is down.
    async fn renew(&self, moved: &VolumeMove) -> Outcome {
        loop {
            sleep(RENEW_EVERY).await;
            // A new leader may be on its way; only the record tells whether the move has expired.
            let _renewed =
                timeout(RENEW_TIMEOUT, self.call(VolumeCall::Renew(moved.id.clone()))).await;
            let tables = self.known()?;
            record(&tables, &moved.id)?;
            let is_down = |id: &&NodeId| {
                tables.nodes.get(*id).is_none_or(|node| node.status.state == NodeState::Down)
            };
            if let Some(node) = [&moved.from, &moved.to].into_iter().find(is_down) {
                return Err(MoveError::NodeDown { host: self.host(node) });
            }
        }
    }

    /// Waits until `blocker` finds none; after the time limit, the blocker is the error.
    async fn wait(
        &self,
        time_limit: Duration,
        blocker: impl Fn(&Tables) -> Outcome<Option<Blocker>>,
    ) -> Outcome {
        let deadline = Instant::now() + time_limit;
        while let Some(blocker) = blocker(&*self.known()?)? {
            if Instant::now() > deadline {
                return Err(MoveError::TimedOut { after: time_limit, blocker });
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    async fn call(&self, call: VolumeCall) -> Outcome {
        self.app.ask(Call::Volume(call)).await.map(drop).map_err(MoveError::Manager)
    }

    async fn command<T: DeserializeOwned>(
        &self,
        node: &NodeId,
        command: VolumeCommand,
    ) -> Outcome<T> {
        node::command(self.app, node, command).await.map_err(|error| self.about(node, error))
    }

    fn about(&self, node: &NodeId, error: ApiError) -> MoveError {
        MoveError::Node { host: self.host(node), error }
    }

    fn known(&self) -> Outcome<Arc<Tables>> {
        self.app.control.known_tables().ok_or(MoveError::Demoted)
    }

    fn host(&self, id: &NodeId) -> String {
        let known =
            self.known().ok().and_then(|tables| Some(tables.nodes.get(id)?.hostname().to_owned()));
        known.unwrap_or_else(|| id.to_string())
    }

    fn say(&self, step: String) {
        self.show(MoveProgress::Step(step));
    }

    /// Queues a line. A client that does not read must not keep a writer stopped.
    fn show(&self, line: MoveProgress) {
        let _queued = self.lines.try_send(line);
    }
}

fn record<'t>(tables: &'t Tables, id: &MoveId) -> Outcome<&'t VolumeMove> {
    tables.volume_records().find(id).ok_or(MoveError::Expired)
}

fn running_users(tables: &Tables, moved: &VolumeMove) -> Outcome<Option<Blocker>> {
    let phase = record(tables, &moved.id)?.phase;
    Ok((phase != MovePhase::Stopped).then_some(Blocker::UsersRun))
}

fn unreported(tables: &Tables, moved: &VolumeMove, host: &str) -> Option<Blocker> {
    let target = tables.nodes.get(&moved.to);
    let is_reported = |name: &String| target.is_some_and(|node| node.may_have_volume(name));
    (!moved.volumes.iter().all(is_reported)).then(|| Blocker::Unreported { host: host.to_owned() })
}
