//! Watches the engine: availability, facts and container events.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use swarmnet_model::{Backoff, TaskId};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::{Engine, EngineError, EngineEvent, EngineFacts, local_volumes};

/// Period in which the engine's facts are read, as in Docker.
const REFRESH: Duration = Duration::from_secs(20);
/// First and longest wait between attempts to reach an unavailable engine.
const AWAY_WAITS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));
/// Most events waiting for the runner; a full queue holds back the engine's stream.
pub const EVENT_QUEUE: usize = 1_024;

/// Reason for the runner to check tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wake {
    Task(TaskId),
    /// The engine has returned, or events were missed: all tasks must be checked.
    All,
    /// The engine has stopped without `live-restore`: it has ended its containers, or does so at its next start.
    EngineStopped,
}

/// Follows the engine until cancelled. `facts` is `None` while the engine does not answer; `standalone`
/// counts events of standalone containers.
pub async fn follow(
    engine: Arc<dyn Engine>,
    facts: watch::Sender<Option<EngineFacts>>,
    wakes: mpsc::Sender<Wake>,
    standalone: watch::Sender<u64>,
    stop: CancellationToken,
    seed: u64,
) {
    let backoff = Backoff::new(AWAY_WAITS.0, AWAY_WAITS.1).with_jitter(seed);
    let mut watcher = Watcher { facts, wakes, standalone, backoff, has_live_restore: false };
    stop.run_until_cancelled(watcher.run(engine.as_ref())).await;
}

struct Watcher {
    facts: watch::Sender<Option<EngineFacts>>,
    wakes: mpsc::Sender<Wake>,
    standalone: watch::Sender<u64>,
    backoff: Backoff,
    /// The engine's setting in its last answer.
    has_live_restore: bool,
}

impl Watcher {
    async fn run(&mut self, engine: &dyn Engine) {
        loop {
            let Err(error) = self.listen(engine).await;
            // The runner must know of the stop before it checks the tasks of an absent engine.
            if !self.has_live_restore {
                self.wake(Wake::EngineStopped).await;
            }
            self.report_absence(&error);
            sleep(self.backoff.next_wait()).await;
        }
    }

    /// Reads an event stream until the engine stops. The subscription comes before the first check, so that no
    /// event is missed in between.
    async fn listen(&mut self, engine: &dyn Engine) -> Result<Infallible, EngineError> {
        let mut events = engine.events().await?;
        let mut answers = pin!(periodic_facts(engine));
        loop {
            tokio::select! {
                event = events.next() => match event {
                    Some(EngineEvent::Task(task_id)) => self.wake(Wake::Task(task_id)).await,
                    Some(EngineEvent::Standalone) => self.standalone.send_modify(|count| *count += 1),
                    Some(EngineEvent::Volume) => read_volumes(&self.facts).await,
                    None => return Err(EngineError::Away { reason: "its event stream ended".to_owned() }),
                },
                Some(answer) = answers.next() => match answer {
                    Ok(facts) => self.publish(facts).await,
                    // While its stream is open, a silent engine may only be stalled.
                    Err(error @ EngineError::TimedOut { .. }) => self.report_absence(&error),
                    Err(error) => return Err(error),
                },
            }
        }
    }

    async fn publish(&mut self, mut facts: EngineFacts) {
        let had_live_restore =
            std::mem::replace(&mut self.has_live_restore, facts.has_live_restore);
        let volumes = self.facts.borrow().as_ref().map(|known| known.volumes.clone());
        if had_live_restore && !facts.has_live_restore && volumes.is_none() {
            // An engine that starts without the setting ends the containers that it finds.
            self.wake(Wake::EngineStopped).await;
        }
        facts.volumes = local_volumes::list(&facts.data_folder, &volumes.unwrap_or_default()).await;
        let version = facts.version.clone();
        if self.facts.send_replace(Some(facts)).is_none() {
            self.backoff.reset();
            info!(version, "the Docker Engine is available");
            self.standalone.send_modify(|count| *count += 1);
            self.wake(Wake::All).await;
        }
    }

    fn report_absence(&self, error: &EngineError) {
        if self.facts.send_replace(None).is_some() {
            warn!(
                %error,
                "the Docker Engine is unavailable; tasks cannot start or stop on this node until \
                 it responds"
            );
        }
    }

    async fn wake(&self, wake: Wake) {
        // The runner ends only together with this watcher.
        let _stopping = self.wakes.send(wake).await;
    }
}

/// Requests the engine's facts immediately, and then periodically. As a stream, a slow request delays no event.
fn periodic_facts(engine: &dyn Engine) -> impl Stream<Item = Result<EngineFacts, EngineError>> {
    futures::stream::unfold(None, move |pause| async move {
        if let Some(pause) = pause {
            sleep(pause).await;
        }
        let answer = engine.facts().await;
        let pause = if answer.is_ok() { REFRESH } else { AWAY_WAITS.0 };
        Some((answer, Some(pause)))
    })
}

/// Reads the engine's volumes again, without a call to the engine.
async fn read_volumes(facts: &watch::Sender<Option<EngineFacts>>) {
    let Some(before) = facts.borrow().clone() else { return };
    let volumes = local_volumes::list(&before.data_folder, &before.volumes).await;
    facts.send_if_modified(|facts| {
        facts
            .as_mut()
            .is_some_and(|known| std::mem::replace(&mut known.volumes, volumes) != known.volumes)
    });
}
