//! openraft's runtime: tokio, with a tick timer that can be paused.
//!
//! openraft's own switch only discards the ticks. The timer still wakes the process seven times a second, which is half
//! of the CPU time of an idle single manager. The timer is openraft's only use of `sleep_until`, so this call waits
//! while the ticks are paused. Calls of a runtime have no instance, so the switch is a task-local value.

use std::pin::Pin;
use std::time::Duration;

use openraft::{AsyncRuntime, OptionalSend, TokioRuntime as Tokio};
use tokio::sync::watch;

tokio::task_local! {
    static PAUSED: watch::Receiver<bool>;
}

/// Switch for the ticks of one Raft instance.
#[derive(Clone, Debug, Default)]
pub(super) struct TickSwitch {
    paused: watch::Sender<bool>,
}

impl TickSwitch {
    /// Runs the start of a Raft instance, whose ticks then obey this switch.
    pub(super) async fn control<T>(&self, start: impl Future<Output = T>) -> T {
        PAUSED.scope(self.paused.subscribe(), start).await
    }

    pub(super) fn set_paused(&self, paused: bool) {
        self.paused.send_if_modified(|was| std::mem::replace(was, paused) != paused);
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PausableRuntime;

impl AsyncRuntime for PausableRuntime {
    type JoinError = <Tokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::JoinHandle<T>;
    type Sleep = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;
    type Instant = <Tokio as AsyncRuntime>::Instant;
    type TimeoutError = <Tokio as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Tokio as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Tokio as AsyncRuntime>::ThreadLocalRng;
    type OneshotSender<T: OptionalSend> = <Tokio as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiverError = <Tokio as AsyncRuntime>::OneshotReceiverError;
    type OneshotReceiver<T: OptionalSend> = <Tokio as AsyncRuntime>::OneshotReceiver<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        match PAUSED.try_with(Clone::clone) {
            Ok(paused) => Tokio::spawn(PAUSED.scope(paused, future)),
            Err(_) => Tokio::spawn(future),
        }
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Box::pin(Tokio::sleep(duration))
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        let paused = PAUSED.try_with(Clone::clone);
        Box::pin(async move {
            if let Ok(mut paused) = paused {
                // Without a switch, the ticks go on.
                let _dropped = paused.wait_for(|paused| !paused).await.is_err();
            }
            Tokio::sleep_until(deadline).await;
        })
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        Tokio::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        Tokio::thread_rng()
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        Tokio::oneshot()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_tick_waits_until_its_own_switch_lets_it_go_on() {
        let [paused, running] = [true, false].map(|paused| {
            let switch = TickSwitch::default();
            switch.set_paused(paused);
            switch
        });
        let start = || async {
            let tick = async { PausableRuntime::sleep_until(Instant::now()).await };
            [PausableRuntime::spawn(tick)]
        };
        let ([mut waiting], [other]) =
            (paused.control(start()).await, running.control(start()).await);
        other.await.unwrap();
        assert!(timeout(Duration::from_secs(3_600), &mut waiting).await.is_err());
        paused.set_paused(false);
        waiting.await.unwrap();
    }
}
