//! What export and import share: the connection with the command, and the restart of the stopped tasks.

use std::io;

use swarmnet_model::CallError;
use swarmnet_model::rules::local_volumes::is_valid_name;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::arrival::Arrival;
use super::error::{MoveError, invalid_request};
use super::frames::Frame;
use super::operation::{Operation, Outcome, TASKS_TIMEOUT};
use super::pass::STALL;
use super::turn::Audience;

/// Sends frames to the command. The work may be cancelled at any point, but only whole frames leave.
pub(super) struct Client(mpsc::Sender<Frame>);

impl Client {
    /// Returns the client, and the future that writes its frames until the client is finished.
    pub(super) fn new(
        mut output: impl AsyncWrite + Unpin,
    ) -> (Self, impl Future<Output = io::Result<()>>) {
        let (frames, mut queue) = mpsc::channel::<Frame>(1);
        let writing = async move {
            while let Some(frame) = queue.recv().await {
                // A reader that hangs must not keep the writers stopped.
                timeout(STALL, frame.write(&mut output)).await??;
            }
            Ok(())
        };
        (Self(frames), writing)
    }

    pub(super) async fn send(&self, data: Vec<u8>) -> Outcome {
        self.0.send(Frame::Data(data)).await.map_err(|_| MoveError::ClientLeft)
    }

    pub(super) async fn note(&self, text: String) {
        let _has_left = self.0.send(Frame::Note(text)).await;
    }

    pub(super) async fn finish(self, outcome: Outcome) {
        let last = Frame::Last(outcome.map_err(|error| error.to_string()));
        let _has_left = self.0.send(last).await;
    }

    /// Runs work until a frame cannot be written, because the command has ended.
    pub(super) async fn while_attached<T>(
        &self,
        work: impl Future<Output = Outcome<T>>,
    ) -> Outcome<T> {
        tokio::select! {
            biased;
            () = self.0.closed() => Err(MoveError::ClientLeft),
            done = work => done,
        }
    }
}

impl Audience for Client {
    fn tell(&self, line: String) {
        let _queued = self.0.try_send(Frame::Note(line));
    }

    fn has_left(&self) -> bool {
        self.0.is_closed()
    }
}

pub(super) fn check_name(volume: &str) -> Result<(), CallError> {
    if is_valid_name(volume) {
        Ok(())
    } else {
        Err(invalid_request(format!("invalid Volume {volume:?}: use letters, digits, _, . and -")))
    }
}

/// Waits until the stopped tasks run again. A stop signal that follows earlier may find no handler yet.
pub(super) async fn await_restart(
    operation: &Operation<'_>,
    arrival: &Arrival,
    done: &'static str,
) -> Outcome {
    let deadline = Instant::now() + operation.swarm.wait_limit;
    loop {
        let mut was_held = false;
        let waiting = operation.wait(TASKS_TIMEOUT, |tables| {
            was_held |= arrival.is_held_back(tables);
            arrival.blocker(tables)
        });
        match waiting.await {
            // The next command in turn has stopped the same tasks.
            Err(MoveError::TimedOut { .. }) if was_held && Instant::now() < deadline => {}
            started => {
                return started
                    .map_err(|cause| MoveError::NotRestarted { done, cause: Box::new(cause) });
            }
        }
    }
}

/// Returns `None` at the successful end of a stream.
pub(super) async fn next_data(input: &mut (impl AsyncRead + Unpin)) -> Outcome<Option<Vec<u8>>> {
    match timeout(STALL, Frame::read(input)).await.map_err(io::Error::from)?? {
        Frame::Data(data) => Ok(Some(data)),
        Frame::Note(_) => Err(io::Error::from(io::ErrorKind::InvalidData).into()),
        Frame::Last(outcome) => outcome.map(|()| None).map_err(|reason| MoveError::Pass { reason }),
    }
}
