//! Reads the session stream: views, managers and commands for this node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use swarmnet_model::diagnostics::connectivity::ProbeCommand;
use swarmnet_model::view::tasks;
use swarmnet_model::{NodeId, NodeView};
use swarmnet_proto::view::Incoming;
use swarmnet_proto::{document, v1};
use tokio::sync::mpsc;
use tonic::Streaming;
use tracing::debug;

use crate::managers::received_view::{ReceivedView, ViewSource};
use crate::session::assignment::{Assignment, GenerationMap, UpdateResult, locked};
use crate::session::error::{SessionError, refused};
use crate::session::parts::SessionParts;

/// Latest generation passed to the data plane. Global to the process, because the data plane
/// outlives agents (leave, join again).
static PROCESS_GENERATION: AtomicU64 = AtomicU64::new(0);

/// Reads the messages of a session.
pub(super) struct SessionReader<'a> {
    pub(super) parts: &'a SessionParts,
    pub(super) assignment: &'a mut Assignment,
    pub(super) generations: &'a Mutex<GenerationMap>,
    pub(super) commands: mpsc::Sender<ProbeCommand>,
    pub(super) incoming: Incoming,
}

impl SessionReader<'_> {
    pub(super) async fn read(
        &mut self,
        mut stream: Streaming<v1::SessionMessage>,
    ) -> Result<std::convert::Infallible, SessionError> {
        loop {
            // No timeout here: heartbeats watch the connection.
            let message = stream.message().await.map_err(|status| refused("Session", status))?;
            self.take(message.ok_or(SessionError::Ended)?)?;
        }
    }

    pub(super) fn take(&mut self, message: v1::SessionMessage) -> Result<(), SessionError> {
        if !message.managers.is_empty() {
            let named = message.managers.iter();
            let managers: Vec<_> =
                named.map(|m| (NodeId::from_text(m.node_id.as_str()), m.addr.clone())).collect();
            self.parts.learned.send_if_modified(|known| {
                let changed = *known != managers;
                *known = managers;
                changed
            });
        }
        if !message.certificate.is_empty() {
            let command = Some(document::decode("certificate", &message.certificate)?);
            self.parts.certificate_command.send_if_modified(|known| {
                let changed = *known != command;
                *known = command;
                changed
            });
        }
        if !message.probe.is_empty()
            && let Err(error) = self.commands.try_send(document::decode("probe", &message.probe)?)
        {
            debug!(%error, "connectivity test ignored, two are waiting");
        }
        if !message.log_command.is_empty()
            && let Err(error) = self
                .parts
                .log_commands
                .try_send(document::decode("log_order", &message.log_command)?)
        {
            debug!(%error, "log request ignored, it will be retried");
        }
        if !message.relay_command.is_empty() {
            let command = document::decode("relay_order", &message.relay_command)?;
            if let Err(error) = self.parts.relay_commands.try_send(command) {
                debug!(%error, "connection request ignored");
            }
        }
        let Some(update) = self.incoming.take(&message)? else { return Ok(()) };
        let generation = update.generation;
        let is_withdrawal = self.assignment.is_withdrawal(&update);
        match self.assignment.take(update) {
            UpdateResult::Taken { full } => {
                if is_withdrawal {
                    locked(self.generations).awaited = generation;
                }
                self.hand_over(generation, full);
            }
            UpdateResult::Ignored => debug!(generation, "old update of the view ignored"),
            UpdateResult::Gap => return Err(SessionError::Gap),
        }
        Ok(())
    }

    /// Passes the view on, to the data plane first: preparing a task asks the data plane for the
    /// networks of this view.
    fn hand_over(&mut self, generation: u64, full: bool) {
        let view = self.assignment.view();
        let handed_over = PROCESS_GENERATION.fetch_add(1, Ordering::Relaxed) + 1;
        locked(self.generations).handed_over(handed_over, generation);
        let source = ViewSource::Managers { generation: handed_over };
        let received = ReceivedView::new(self.parts.node_id.clone(), source, Arc::clone(&view));
        self.parts.wiring.set_view(received.clone());
        if full {
            self.resend(&view);
        }
        self.parts.views.send_replace(received);
        self.parts.stored.send_replace(view);
    }

    /// Sends statuses again that an earlier leader received but lost.
    fn resend(&self, view: &NodeView) {
        for assigned in tasks(view) {
            let task = &assigned.task;
            self.parts.reporter.resend_if_behind(&task.id, task.status.state);
        }
    }
}
