//! Lines that the user of a move reads.

use swarmnet_model::volume_move::MoveProgress;
use tokio::sync::mpsc;

use super::error::MoveError;
use super::operation::Outcome;
use super::turn::Audience;

pub(super) struct Progress {
    pub(super) lines: mpsc::Sender<MoveProgress>,
}

impl Progress {
    pub(super) fn say(&self, step: String) {
        self.show(MoveProgress::Step(step));
    }

    /// Queues a line. A client that does not read must not keep a writer stopped.
    pub(super) fn show(&self, line: MoveProgress) {
        let _queued = self.lines.try_send(line);
    }

    /// Runs work until the user ends the command.
    pub(super) async fn while_attached<T>(
        &self,
        work: impl Future<Output = Outcome<T>>,
    ) -> Outcome<T> {
        tokio::select! {
            done = work => done,
            () = self.lines.closed() => Err(MoveError::ClientLeft),
        }
    }
}

impl Audience for Progress {
    fn tell(&self, line: String) {
        self.say(line);
    }

    fn has_left(&self) -> bool {
        self.lines.is_closed()
    }
}
