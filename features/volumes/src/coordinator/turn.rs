//! Takes and releases the record of a move or a lock. The leader grants one for each volume, and only a few at a time;
//! the other commands wait here, on their own managers, and ask again when a record has ended.
//!
//! A waiting command holds nothing. The swarm may change meanwhile, so the command checks its plan again afterwards.

use std::time::Duration;

use swarmnet_model::limits::VOLUME_MOVE_LEASE;
use swarmnet_model::{
    CallError, Code, Layer, MoveId, NodeId, Reply, Tables, VolumeCall, VolumeMove,
};
use tokio::time::{Instant, sleep};

use super::error::MoveError;
use super::operation::{Operation, Outcome, POLL, record};

/// Longest time between two requests of a waiting command, whose manager may have missed a short record.
const ASK_EVERY: Duration = Duration::from_secs(5);
/// Time between two lines about the wait. Writing one also shows whether the user is still there.
const REMIND_EVERY: Duration = Duration::from_secs(300);
const RELEASE_PAUSE: Duration = Duration::from_millis(250);

/// The user of a command that may have to wait.
pub(super) trait Audience: Sync {
    fn tell(&self, line: String);

    fn has_left(&self) -> bool;
}

/// Audience of a step that prints nothing.
pub(super) struct Nobody;

impl Audience for Nobody {
    fn tell(&self, _: String) {}

    fn has_left(&self) -> bool {
        false
    }
}

impl Operation<'_> {
    /// Locks a volume, for a command that has no stream of lines.
    pub(super) async fn lock(&self, volume: &str, node: &NodeId) -> Outcome<VolumeMove> {
        self.begin(lock_call(volume, node), &Nobody).await
    }

    /// Locks a volume on the node that `locate` returns for the tables under the lock. `node` is its earlier answer.
    pub(super) async fn lock_located(
        &self,
        volume: &str,
        mut node: NodeId,
        audience: &dyn Audience,
        mut locate: impl FnMut(&Tables) -> Outcome<NodeId>,
    ) -> Outcome<VolumeMove> {
        loop {
            let lock = self.begin(lock_call(volume, &node), audience).await?;
            let located = self.known().and_then(|tables| locate(&tables));
            if located.as_ref().is_ok_and(|located| *located == node) {
                return Ok(lock);
            }
            self.release(&lock.id).await;
            node = located?;
        }
    }

    /// Begins a move or a lock when its turn has come, and returns its record.
    pub(super) async fn begin(
        &self,
        call: VolumeCall,
        audience: &dyn Audience,
    ) -> Outcome<VolumeMove> {
        let Reply::Created(id) = self.call_in_turn(call, audience).await? else {
            let message = "the managers created an object without returning its ID";
            return Err(CallError::api(Code::Internal, message).into());
        };
        let id = MoveId::from_text(id);
        match self.swarm.tables().await {
            Ok(tables) => record(&tables, &id).cloned(),
            Err(error) => {
                self.release(&id).await;
                Err(error.into())
            }
        }
    }

    /// Removes a record, and returns whether the leader has confirmed that. Otherwise, the record expires.
    pub(super) async fn release(&self, id: &MoveId) -> bool {
        let deadline = Instant::now() + VOLUME_MOVE_LEASE;
        let attempts = async {
            while self.call(VolumeCall::Abort(id.clone())).await.is_err() {
                if Instant::now() > deadline || self.known().is_err() {
                    return false;
                }
                sleep(RELEASE_PAUSE).await;
            }
            true
        };
        self.swarm.cancel.run_until_cancelled(attempts).await.unwrap_or(false)
    }

    async fn call_in_turn(&self, call: VolumeCall, audience: &dyn Audience) -> Outcome<Reply> {
        let began = Instant::now();
        let mut told_at: Option<Instant> = None;
        loop {
            let before = self.known()?;
            let reason = match self.call(call.clone()).await {
                Err(MoveError::Refused(error)) if is_busy(&error) => error.message,
                Ok(reply) if told_at.is_some() => {
                    audience.tell(format!("continuing after {} s", began.elapsed().as_secs()));
                    return Ok(reply);
                }
                answer => return answer,
            };
            let waited = began.elapsed();
            if waited >= self.swarm.wait_limit {
                return Err(MoveError::Busy { reason, waited });
            }
            if told_at.is_none_or(|time| time.elapsed() >= REMIND_EVERY) {
                let minutes = (self.swarm.wait_limit - waited).as_secs().div_ceil(60);
                audience.tell(format!("{reason}: waiting for up to {minutes} minutes"));
                told_at = Some(Instant::now());
            }
            self.await_ended_record(&before, audience).await?;
        }
    }

    /// Waits until one of the earlier records has ended, or it is time to ask again.
    async fn await_ended_record(&self, before: &Tables, audience: &dyn Audience) -> Outcome {
        let deadline = Instant::now() + ASK_EVERY;
        let mut earlier = before.volume_records().moves.clone();
        loop {
            sleep(POLL).await;
            if audience.has_left() {
                return Err(MoveError::ClientLeft);
            }
            if self.swarm.cancel.is_cancelled() {
                return Err(MoveError::DaemonStops);
            }
            let tables = self.known()?;
            let records = tables.volume_records();
            let has_ended = earlier.iter().any(|moved| records.find(&moved.id).is_none());
            if has_ended || Instant::now() > deadline {
                return Ok(());
            }
            // The records that caused the refusal may have reached this manager only now.
            earlier.clone_from(&records.moves);
        }
    }
}

fn lock_call(volume: &str, node: &NodeId) -> VolumeCall {
    VolumeCall::Lock { volume: volume.to_owned(), node: node.clone() }
}

/// True if the leader has refused a call only because of other commands.
fn is_busy(error: &CallError) -> bool {
    error.code == Code::Unavailable && error.layer == Layer::Manager
}
