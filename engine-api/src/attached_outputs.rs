//! Clients that are attached to a container and have not yet received its whole output.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

/// The newest attachment of each container, by the name that the client used.
#[derive(Default)]
pub(crate) struct AttachedOutputs(Mutex<BTreeMap<String, watch::Receiver<()>>>);

/// Output of a container on its way to a client; dropped when the output has ended.
pub(crate) struct OpenOutput {
    _end: watch::Sender<()>,
}

impl AttachedOutputs {
    pub(crate) fn begin(&self, container: &str) -> OpenOutput {
        let (end_tx, end_rx) = watch::channel(());
        let mut outputs = self.lock();
        // The number of open connections therefore bounds the table.
        outputs.retain(|_, end| end.has_changed().is_ok());
        outputs.insert(container.to_owned(), end_rx);
        OpenOutput { _end: end_tx }
    }

    /// Returns a future that waits for the end of the output that is the container's newest now.
    pub(crate) fn end_of_newest(&self, container: &str) -> impl Future<Output = ()> + use<> {
        let newest = self.lock().get(container).cloned();
        async move {
            if let Some(mut end) = newest {
                // The channel carries no message.
                let _closed = end.changed().await;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, watch::Receiver<()>>> {
        // Safe after a panic: no operation leaves the map half changed.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
