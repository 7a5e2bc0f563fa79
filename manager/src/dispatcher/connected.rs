//! Open session of a node: state, message queue, and the data sent last.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::{Cluster, Role};
use swarmnet_proto::v1;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::session::Session;

/// Queue length from which on a session counts as slow. A slow session gets no further updates;
/// later, a single message brings all missing changes.
const QUEUED_MAX: usize = 2;
/// Time after which a session ends that takes no messages. Five minutes, because all nodes of a
/// large cluster may receive a long view at once.
pub(super) const STUCK: Duration = Duration::from_secs(300);

/// Node with an open session.
pub(super) struct ConnectedNode {
    pub(super) session: Session,
    pub(super) stream: mpsc::Sender<v1::SessionMessage>,
    pub(super) managers: Vec<v1::Manager>,
    /// Role and cluster from which the last certificate command was made.
    pub(super) certificate_command: Option<(Role, Arc<Cluster>)>,
    /// Start of the pause in which the node gets no updates, because the session is slow.
    pub(super) behind_since: Option<Instant>,
}

impl ConnectedNode {
    pub(super) fn new(session: Session, stream: mpsc::Sender<v1::SessionMessage>) -> Self {
        Self {
            session,
            stream,
            managers: Vec::new(),
            certificate_command: None,
            behind_since: None,
        }
    }

    /// Notes whether `QUEUED_MAX` messages wait; true if the node must get no update now.
    pub(super) fn note_backlog(&mut self, now: Instant) -> bool {
        let waiting = self.stream.max_capacity() - self.stream.capacity();
        let since = self.behind_since.unwrap_or(now);
        self.behind_since = (waiting >= QUEUED_MAX).then_some(since);
        self.behind_since.is_some()
    }

    pub(super) fn is_stuck(&self, now: Instant) -> bool {
        self.behind_since.is_some_and(|since| now >= since + STUCK)
    }
}
