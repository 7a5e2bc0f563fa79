//! Requests with a large JSON body take turns. Parsed, such a body takes up to 25 times its size.

use std::sync::Arc;

use http::Request;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

use crate::limits::LARGE_BODY_BYTES;

/// Place of one request among those with a large body. It is free again when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Turn {
    places: Arc<Semaphore>,
    taken: Arc<OnceCell<Option<OwnedSemaphorePermit>>>,
}

impl Turn {
    /// Gives a request a turn that it has not yet taken. The caller keeps the result until it has the answer.
    pub(crate) fn attach<B>(request: &mut Request<B>, places: &Arc<Semaphore>) -> Self {
        let turn = Self { places: Arc::clone(places), taken: Arc::default() };
        request.extensions_mut().insert(turn.clone());
        turn
    }

    pub(crate) fn of<B>(request: &Request<B>) -> Option<Self> {
        request.extensions().get().cloned()
    }

    /// Waits for a place if the body is large, and the request has none yet.
    pub(crate) async fn take(&self, body_bytes: usize) {
        if body_bytes >= LARGE_BODY_BYTES {
            // The semaphore is never closed.
            let acquire = async || Arc::clone(&self.places).acquire_owned().await.ok();
            self.taken.get_or_init(acquire).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn only_a_large_body_waits_for_the_end_of_another() {
        let places = Arc::new(Semaphore::new(1));
        let [first, second] = [(); 2].map(|()| Turn::attach(&mut Request::new(()), &places));
        let passes = |turn: &Turn, bytes| turn.take(bytes).now_or_never().is_some();
        assert!(passes(&first, LARGE_BODY_BYTES));
        assert!(passes(&first, LARGE_BODY_BYTES), "a request may read its body again");
        assert!(passes(&second, LARGE_BODY_BYTES - 1));
        assert!(!passes(&second, LARGE_BODY_BYTES));
        drop(first);
        assert!(passes(&second, LARGE_BODY_BYTES));
    }
}
