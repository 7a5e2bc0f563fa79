//! Interrupts a command at one of its steps: a request to the manager, to a node, or a change in a node's engine.

use std::future::pending;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use swarmnet_model::limits::VOLUME_MOVE_LEASE;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, advance};
use tokio_util::sync::CancellationToken;

use crate::clock::TICK;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The command ends before the step, without any cleanup.
    Crash,
    RequestLost,
    /// The step takes effect, but seems to have failed.
    ResponseLost,
    /// The step is delayed until the lease has expired and the tasks have started again.
    Stall,
    DaemonStops,
    /// The user presses Ctrl-C.
    ClientLeaves,
}

impl Fault {
    pub(crate) const ALL: [Self; 6] = [
        Self::Crash,
        Self::RequestLost,
        Self::ResponseLost,
        Self::Stall,
        Self::DaemonStops,
        Self::ClientLeaves,
    ];
}

#[derive(Debug, thiserror::Error)]
#[error("the connection was lost")]
pub(crate) struct ConnectionLost;

#[derive(Default)]
pub(crate) struct Faults {
    /// The next fault, with the number of steps before it.
    planned: Mutex<Option<(Fault, usize)>>,
    stalled_until: Mutex<Option<Instant>>,
    are_steps_instant: AtomicBool,
    pub(crate) crash: Notify,
    pub(crate) client_left: Notify,
    pub(crate) daemon_stop: Mutex<CancellationToken>,
}

impl Faults {
    pub(crate) fn plan(&self, fault: Fault, step: usize) {
        *self.planned.lock().unwrap() = Some((fault, step));
    }

    /// Cancels the planned fault. Returns false if it has already happened.
    pub(crate) fn cancel(&self) -> bool {
        self.planned.lock().unwrap().take().is_some()
    }

    /// Lets steps take no time. Otherwise, the ticks of parallel commands would add up, and end their leases.
    pub(crate) fn make_steps_instant(&self) {
        self.are_steps_instant.store(true, Ordering::Relaxed);
    }

    /// Runs a step. Each takes a tick, so that the database writes between any two.
    pub(crate) async fn step<T>(&self, work: impl Future<Output = T>) -> Result<T, ConnectionLost> {
        if self.is_stalled() {
            return Err(ConnectionLost);
        }
        if self.are_steps_instant.load(Ordering::Relaxed) {
            yield_now().await;
        } else {
            // Virtual time does not pass by itself while a node's thread works on a pass.
            advance(TICK).await;
        }
        match self.due() {
            None => Ok(work.await),
            Some(Fault::Crash) => {
                self.crash.notify_one();
                pending().await
            }
            Some(Fault::DaemonStops) => {
                std::mem::take(&mut *self.daemon_stop.lock().unwrap()).cancel();
                Ok(work.await)
            }
            Some(Fault::ClientLeaves) => {
                self.client_left.notify_waiters();
                Ok(work.await)
            }
            Some(Fault::RequestLost) => Err(ConnectionLost),
            Some(Fault::ResponseLost) => {
                work.await;
                Err(ConnectionLost)
            }
            Some(Fault::Stall) => {
                *self.stalled_until.lock().unwrap() = Some(Instant::now() + 2 * VOLUME_MOVE_LEASE);
                while self.is_stalled() {
                    advance(TICK).await;
                }
                Ok(work.await)
            }
        }
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.stalled_until.lock().unwrap().is_some_and(|end| Instant::now() < end)
    }

    fn due(&self) -> Option<Fault> {
        let mut planned = self.planned.lock().unwrap();
        let (fault, steps) = (*planned)?;
        *planned = steps.checked_sub(1).map(|steps| (fault, steps));
        (steps == 0).then_some(fault)
    }
}
