//! Stream of log entries or heartbeats to another manager: one gRPC call that stays open, with one message and one
//! answer at a time. A separate call for each message would also send request headers, request end and response headers,
//! each in a packet that wakes the receiver.

use swarmnet_proto::v1::RaftMessage;
use swarmnet_proto::v1::raft_client::RaftClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

/// Open gRPC stream that carries log entries or heartbeats to one manager.
pub(super) struct ReplicationStream {
    messages: mpsc::Sender<RaftMessage>,
    answers: Streaming<RaftMessage>,
}

impl ReplicationStream {
    /// Opens the stream with a first message; returns the stream and the answer.
    async fn open(
        mut client: RaftClient<Channel>,
        message: RaftMessage,
    ) -> Result<(Self, RaftMessage), Status> {
        let (messages_tx, messages_rx) = mpsc::channel(1);
        // Cannot fail: the receiver is alive, and the queue is empty.
        let _ = messages_tx.try_send(message);
        let answers = client.replicate(ReceiverStream::new(messages_rx)).await?.into_inner();
        let mut stream = Self { messages: messages_tx, answers };
        let answer = stream.answers.message().await?;
        answer.map(|answer| (stream, answer)).ok_or_else(|| Status::unavailable("no answer"))
    }

    /// Returns the answer; `None` if the receiving manager has closed the stream.
    async fn ask(&mut self, message: RaftMessage) -> Option<RaftMessage> {
        self.messages.send(message).await.ok()?;
        self.answers.message().await.ok().flatten()
    }
}

/// Sends a message on the open stream, or on a new one. Returns the stream for the next message, and the answer.
///
/// # Errors
/// The status with which the receiving manager refused the message, or the reason why it cannot be reached.
pub(super) async fn exchange(
    stream: Option<ReplicationStream>,
    client: RaftClient<Channel>,
    message: RaftMessage,
) -> Result<(ReplicationStream, RaftMessage), Status> {
    if let Some(mut stream) = stream
        && let Some(answer) = stream.ask(message.clone()).await
    {
        return Ok((stream, answer));
    }
    // The receiving manager may have restarted. Receiving the same entries twice does no harm.
    ReplicationStream::open(client, message).await
}
