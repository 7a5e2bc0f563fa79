//! Watches the engine: availability, facts and container events.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use swarmnet_model::TaskId;
use tokio::sync::{mpsc, watch};
use tokio::time::{interval, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::{Engine, EngineError, EngineEvent, EngineFacts, local_volumes};
use crate::backoff::Backoff;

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
    let mut backoff = Backoff::new(AWAY_WAITS.0, AWAY_WAITS.1, seed);
    let follow = async {
        loop {
            let error =
                match listen(engine.as_ref(), &facts, &wakes, &standalone, &mut backoff).await {
                    Ok(()) => EngineError::Away { reason: "its event stream ended".to_owned() },
                    Err(error) => error,
                };
            if facts.send_replace(None).is_some() {
                warn!(%error, "the Docker Engine is away");
            }
            sleep(backoff.next_wait()).await;
        }
    };
    tokio::select! {
        () = follow => {}
        () = stop.cancelled() => {}
    }
}

/// Reads an event stream until the end. The subscription comes before the first check, so that no
/// event is missed in between.
async fn listen(
    engine: &dyn Engine,
    facts: &watch::Sender<Option<EngineFacts>>,
    wakes: &mpsc::Sender<Wake>,
    standalone: &watch::Sender<u64>,
    backoff: &mut Backoff,
) -> Result<(), EngineError> {
    let mut events = engine.events().await?;
    let mut refresh = interval(REFRESH);
    let mut first = true;
    loop {
        let wake = tokio::select! {
            event = events.next() => match event {
                Some(EngineEvent::Task(task_id)) => Wake::Task(task_id),
                Some(EngineEvent::Standalone) => {
                    standalone.send_modify(|count| *count += 1);
                    continue;
                }
                Some(EngineEvent::Volume) => {
                    read_volumes(facts).await;
                    continue;
                }
                None => return Ok(()),
            },
            _ = refresh.tick() => {
                let mut known = engine.facts().await?;
                let before = facts.borrow().as_ref().map(|it| it.volumes.clone()).unwrap_or_default();
                known.volumes = local_volumes::list(&known.data_folder, &before).await;
                let version = known.version.clone();
                let back = facts.send_replace(Some(known)).is_none();
                if back {
                    backoff.reset();
                    info!(version, "the Docker Engine answers");
                }
                if !std::mem::take(&mut first) {
                    continue;
                }
                standalone.send_modify(|count| *count += 1);
                Wake::All
            }
        };
        if wakes.send(wake).await.is_err() {
            return Ok(());
        }
    }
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
