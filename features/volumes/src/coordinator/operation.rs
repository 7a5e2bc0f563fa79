//! Steps that all commands about volumes share: calls to the leader and to nodes, the lease, and waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use swarmnet_model::limits::{CALL_TIMEOUT, VOLUME_MOVE_LEASE};
use swarmnet_model::volume_move::{VolumeCommand, VolumeFacts, VolumePass};
use swarmnet_model::{
    CallError, Code, MoveId, NodeId, NodeState, Reply, Tables, VolumeCall, VolumeMove,
};
use tokio::time::{Instant, sleep, timeout};

use super::error::{Blocker, MoveError};
use super::swarm::{ByteStream, NodeError, Swarm};

pub(super) const POLL: Duration = Duration::from_millis(50);
/// A lease survives one renewal that times out.
const RENEW_EVERY: Duration = VOLUME_MOVE_LEASE.checked_div(5).unwrap();
const RENEW_TIMEOUT: Duration = VOLUME_MOVE_LEASE.checked_div(3).unwrap();
/// Longest wait for tasks to stop, and to start.
pub(super) const TASKS_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) type Outcome<T = ()> = Result<T, MoveError>;
pub(super) type Facts = BTreeMap<String, VolumeFacts>;

pub(super) struct Operation<'a> {
    pub(super) swarm: &'a Swarm,
    /// True if the constraints that pin the users move, too.
    pub(super) moves_pins: bool,
    /// True if tasks may move although they have files in anonymous volumes.
    pub(super) discards_anonymous: bool,
}

impl<'a> Operation<'a> {
    pub(super) fn new(swarm: &'a Swarm) -> Self {
        Self { swarm, moves_pins: false, discards_anonymous: false }
    }

    pub(super) async fn call(&self, call: VolumeCall) -> Outcome<Reply> {
        let call = if self.moves_pins { VolumeCall::WithPins(Box::new(call)) } else { call };
        let attempts = async {
            loop {
                match self.swarm.manager.call(call.clone()).await {
                    // The call has lost its races against other writers of the records, and has changed nothing.
                    Err(error) if error.code == Code::Conflict => sleep(POLL).await,
                    answer => return answer,
                }
            }
        };
        let answer = timeout(CALL_TIMEOUT, attempts).await;
        answer.unwrap_or_else(|_| Err(CallError::deadline())).map_err(MoveError::Refused)
    }

    /// Runs work for as long as the lease of its record lasts.
    pub(super) async fn under_lease<T>(
        &self,
        moved: &VolumeMove,
        work: impl Future<Output = Outcome<T>>,
    ) -> Outcome<T> {
        tokio::select! {
            done = work => done,
            Err(expired) = self.renew(moved) => Err(expired),
            () = self.swarm.cancel.cancelled() => Err(MoveError::DaemonStops),
        }
    }

    /// Runs work under a lease, and then removes the record. Without a leader, the record expires.
    pub(super) async fn and_release<T>(
        &self,
        moved: &VolumeMove,
        work: impl Future<Output = Outcome<T>>,
    ) -> Outcome<T> {
        let done = self.under_lease(moved, work).await;
        self.release(&moved.id).await;
        done
    }

    /// Waits until the target has reported the volumes. Only then does the scheduler send their users there.
    pub(super) async fn await_report(&self, moved: &VolumeMove) -> Outcome {
        let host = self.host(&moved.to);
        self.wait(CALL_TIMEOUT, |tables| Ok(unreported(tables, moved, &host))).await
    }

    /// Returns the facts of all these volumes on a node.
    pub(super) async fn inspect(
        &self,
        node: &NodeId,
        volumes: Vec<String>,
        skips_files: bool,
    ) -> Outcome<Facts> {
        let command =
            VolumeCommand::Inspect { volumes: volumes.clone(), skips_files, flushes: false };
        let facts: Facts = self.command(node, command).await?;
        if facts.keys().eq(&volumes) { Ok(facts) } else { Err(MoveError::VolumeRemoved) }
    }

    /// Adds an event to the history. A failure does not undo what has happened, and so is only logged.
    pub(super) async fn report(&self, volume: &str, text: String) {
        if let Err(error) = self.call(VolumeCall::Report { volume: volume.to_owned(), text }).await
        {
            tracing::warn!(
                %error,
                volume,
                "cannot add an event to the history; the command continues without it"
            );
        }
    }

    /// Sends a command whose failure leaves only something that `swarmnet volume prune` removes.
    pub(super) async fn clean_up(&self, node: &NodeId, command: VolumeCommand) {
        let _done = timeout(CALL_TIMEOUT, self.command::<()>(node, command)).await;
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
    pub(super) async fn wait(
        &self,
        time_limit: Duration,
        mut blocker: impl FnMut(&Tables) -> Outcome<Option<Blocker>>,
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

    pub(super) async fn command<T: DeserializeOwned>(
        &self,
        node: &NodeId,
        command: VolumeCommand,
    ) -> Outcome<T> {
        self.swarm.command(node, command).await.map_err(|error| self.about(node, error))
    }

    pub(super) async fn begin_pass(
        &self,
        node: &NodeId,
        pass: VolumePass,
    ) -> Outcome<Box<dyn ByteStream>> {
        self.swarm.nodes.begin_pass(node, pass).await.map_err(|error| self.about(node, error))
    }

    fn about(&self, node: &NodeId, error: NodeError) -> MoveError {
        MoveError::Node { host: self.host(node), error }
    }

    pub(super) fn known(&self) -> Outcome<Arc<Tables>> {
        self.swarm.manager.known_tables().ok_or(MoveError::Demoted)
    }

    pub(super) fn host(&self, id: &NodeId) -> String {
        let known =
            self.known().ok().and_then(|tables| Some(tables.nodes.get(id)?.hostname().to_owned()));
        known.unwrap_or_else(|| id.to_string())
    }
}

pub(super) fn record<'t>(tables: &'t Tables, id: &MoveId) -> Outcome<&'t VolumeMove> {
    tables.volume_records().find(id).ok_or(MoveError::Expired)
}

fn unreported(tables: &Tables, moved: &VolumeMove, host: &str) -> Option<Blocker> {
    let target = tables.nodes.get(&moved.to);
    let is_reported = |name: &String| target.is_some_and(|node| node.may_have_volume(name));
    (!moved.volumes.iter().all(is_reported)).then(|| Blocker::Unreported { host: host.to_owned() })
}
