//! Clients that are attached to a container and have not yet received its whole output.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use crate::client_stream::ClientProcess;

/// The attachments of each container, oldest first, by the name that the client used.
#[derive(Default)]
pub(crate) struct AttachedOutputs(Mutex<BTreeMap<String, Vec<Attachment>>>);

struct Attachment {
    client: ClientProcess,
    /// Closed at the end of the output. It carries no message.
    end: watch::Receiver<()>,
}

/// Output of a container on its way to a client; dropped when the output has ended.
pub(crate) struct OpenOutput {
    _end: watch::Sender<()>,
}

impl AttachedOutputs {
    pub(crate) fn begin(&self, container: &str, client: ClientProcess) -> OpenOutput {
        let (end_tx, end_rx) = watch::channel(());
        let mut outputs = self.lock();
        // The number of open connections therefore bounds the table.
        outputs.retain(|_, attachments| {
            attachments.retain(|attachment| attachment.end.has_changed().is_ok());
            !attachments.is_empty()
        });
        outputs.entry(container.to_owned()).or_default().push(Attachment { client, end: end_rx });
        OpenOutput { _end: end_tx }
    }

    /// Returns a future that waits for the end of the output that is the container's newest now, among
    /// those of `client` if that is given.
    pub(crate) fn end_of_newest(
        &self,
        container: &str,
        client: Option<ClientProcess>,
    ) -> impl Future<Output = ()> + use<> {
        let is_wanted =
            |attachment: &&Attachment| client.is_none_or(|client| client == attachment.client);
        let outputs = self.lock();
        let newest =
            outputs.get(container).and_then(|attachments| attachments.iter().rfind(is_wanted));
        let end = newest.map(|attachment| attachment.end.clone());
        async move {
            if let Some(mut end) = end {
                let _closed = end.changed().await;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Attachment>>> {
        // Safe after a panic: no operation leaves the map half changed.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_client_does_not_wait_for_the_output_of_another_process() {
        let outputs = AttachedOutputs::default();
        let [attached, other] = [1, 2].map(|id| ClientProcess(Some(id)));
        let output = outputs.begin("job", attached);
        let has_ended =
            |client| outputs.end_of_newest("job", Some(client)).now_or_never().is_some();
        assert!(has_ended(other) && !has_ended(attached));
        drop(output);
        assert!(has_ended(attached));
    }
}
