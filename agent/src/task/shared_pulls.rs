//! Pulls that several tasks share: the replicas of a service ask their registry once, not once
//! each. Registries limit the number of requests, and the engine waits after a refusal.
//!
//! A task takes only the result of a pull that began after its own request: an earlier pull may
//! have missed an image that was pushed for this task.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use swarmnet_model::SecretText;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;

/// Image and credentials: the result for one login says nothing about another login.
type PullKey = (String, Option<SecretText>);
/// Start and result of the last pull; locked during a pull.
type LastPull<T> = AsyncMutex<Option<(Instant, T)>>;

/// Pulls that tasks run or wait for, with results of the type `T`.
pub(super) struct SharedPulls<T> {
    pulls: Mutex<Vec<(PullKey, Weak<LastPull<T>>)>>,
}

impl<T: Clone> SharedPulls<T> {
    pub(super) fn new() -> Self {
        Self { pulls: Mutex::default() }
    }

    /// Returns the result of a pull that begins from now on: that of `pull`, or of another task's.
    /// If the future is dropped during its pull, the next waiting task pulls.
    pub(super) async fn run(&self, key: PullKey, pull: impl Future<Output = T>) -> T {
        let asked = Instant::now();
        let shared = self.join(key);
        let mut last = shared.lock().await;
        if let Some((_, result)) = last.as_ref().filter(|(began, _)| *began >= asked) {
            return result.clone();
        }
        let began = Instant::now();
        let result = pull.await;
        *last = Some((began, result.clone()));
        result
    }

    fn join(&self, key: PullKey) -> Arc<LastPull<T>> {
        let mut pulls = self.pulls.lock().unwrap_or_else(PoisonError::into_inner);
        pulls.retain(|(_, pull)| pull.strong_count() > 0);
        let known = pulls.iter().find(|(other, _)| *other == key);
        known.and_then(|(_, pull)| pull.upgrade()).unwrap_or_else(|| {
            let shared = Arc::default();
            pulls.push((key, Arc::downgrade(&shared)));
            shared
        })
    }
}
