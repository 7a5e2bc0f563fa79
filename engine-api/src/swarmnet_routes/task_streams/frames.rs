//! Frames of a forwarded connection, between `swarmnet port forward` and the task's node.
//!
//! A closed socket on the way looks the same after a cut as after the last byte, so the ends are
//! marked. Each side sends `Data` frames, and then `Last` for its half-close. When both directions
//! have ended, the node sends another `Last`, which confirms that the task's socket has taken the
//! whole input. A `Last` with an error ends the connection.

use std::future::pending;
use std::io;

use hyper::upgrade::Upgraded;
use swarmnet_volumes::coordinator::Frame;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufWriter, duplex, split,
};

use crate::stream::{ByteStream, copy};

/// Most bytes of data in a frame.
const DATA_BYTES_MAX: usize = 16 << 10;

/// Reason why a forwarded connection is incomplete.
#[derive(Debug, thiserror::Error)]
pub enum ForwardError {
    #[error(
        "the connection was interrupted, so its input or output may be incomplete: swarmnet has \
         stopped, or has lost contact with the task's node"
    )]
    Cut,
    /// The other side has sent this reason.
    #[error("{0}")]
    Reported(String),
    /// This side's own source or destination has failed.
    #[error("the transfer is incomplete: {0}")]
    Local(io::Error),
}

/// Carries a connection as the command's side. Calls `close_output` at the task's half-close, and
/// returns when the node has confirmed the input.
///
/// # Errors
/// The input or the output may be incomplete.
pub async fn forward_connection<W: AsyncWrite + Unpin>(
    daemon: impl ByteStream,
    input: impl AsyncRead + Unpin,
    mut output: W,
    close_output: impl FnOnce(W) -> io::Result<()>,
) -> Result<(), ForwardError> {
    let (mut from_daemon, to_daemon) = split(daemon);
    let sending = async {
        match send(input, &mut BufWriter::new(to_daemon)).await {
            Err(error @ ForwardError::Local(_)) => Err(error),
            // Output may still arrive, and the node's last frame decides.
            Ok(()) | Err(ForwardError::Cut | ForwardError::Reported(_)) => pending().await,
        }
    };
    let receiving = async {
        receive(&mut from_daemon, &mut output).await?;
        close_output(output).map_err(ForwardError::Local)?;
        receive(&mut from_daemon, &mut tokio::io::sink()).await
    };
    tokio::select! {
        ended = sending => ended,
        ended = receiving => ended,
    }
}

/// Carries a connection as the node's side.
pub(super) async fn serve(client: Upgraded, task: impl ByteStream) -> io::Result<()> {
    // Through `copy`, which notices a client's departure even while the task is stalled.
    let (near, far) = duplex(DATA_BYTES_MAX);
    let carrying = async {
        // The command learns of a failure from the last frame, or from its absence.
        let _ended = carry(far, task).await;
        pending().await
    };
    tokio::select! {
        ended = carrying => ended,
        ended = copy(client, near) => ended,
    }
}

async fn carry(command: impl ByteStream, task: impl ByteStream) -> Result<(), ForwardError> {
    let (mut from_command, to_command) = split(command);
    let mut to_command = BufWriter::new(to_command);
    let (from_task, mut to_task) = split(task);
    let input = async {
        match receive(&mut from_command, &mut to_task).await {
            Ok(()) => Ok(to_task.shutdown().await),
            // A task that takes no more input may still have answered.
            Err(ForwardError::Local(error)) => Ok(Err(error)),
            Err(error) => Err(error),
        }
    };
    let outcome = match tokio::try_join!(input, send(from_task, &mut to_command)) {
        Ok((Ok(()), ())) => Ok(()),
        Ok((Err(error), ())) => Err(format!("the task has not received the whole input: {error}")),
        Err(ForwardError::Local(error)) => {
            Err(format!("the connection to the task has failed: {error}"))
        }
        Err(error) => return Err(error),
    };
    Frame::Last(outcome).write(&mut to_command).await.map_err(|_| ForwardError::Cut)
}

/// Sends one direction, with the mark of its end.
async fn send(
    mut source: impl AsyncRead + Unpin,
    frames: &mut (impl AsyncWrite + Unpin),
) -> Result<(), ForwardError> {
    let mut buffer = vec![0; DATA_BYTES_MAX];
    loop {
        let length = source.read(&mut buffer).await.map_err(ForwardError::Local)?;
        if length == 0 {
            return Frame::Last(Ok(())).write(frames).await.map_err(|_| ForwardError::Cut);
        }
        let frame = Frame::Data(buffer[..length].to_vec());
        frame.write(frames).await.map_err(|_| ForwardError::Cut)?;
    }
}

/// Receives one direction, up to the mark of its end.
async fn receive(
    frames: &mut (impl AsyncRead + Unpin),
    destination: &mut (impl AsyncWrite + Unpin),
) -> Result<(), ForwardError> {
    loop {
        match Frame::read(frames).await.map_err(|_| ForwardError::Cut)? {
            Frame::Data(data) => {
                destination.write_all(&data).await.map_err(ForwardError::Local)?;
                destination.flush().await.map_err(ForwardError::Local)?;
            }
            Frame::Note(_) => {}
            Frame::Last(outcome) => return outcome.map_err(ForwardError::Reported),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use tokio::io::{join, sink};

    use super::*;

    /// Returns the frames that a node sends for a task that answers "output".
    async fn frames_of_node(to_task: impl AsyncWrite + Send + Unpin) -> Vec<u8> {
        let mut request = Vec::new();
        send(&b"input"[..], &mut request).await.unwrap();
        let mut answer = Vec::new();
        carry(join(&request[..], &mut answer), join(&b"output"[..], to_task)).await.unwrap();
        answer
    }

    async fn forward(frames: &[u8]) -> (Result<(), ForwardError>, Vec<u8>) {
        let mut output = Vec::new();
        let daemon = join(frames, sink());
        let ended = forward_connection(daemon, &b"input"[..], &mut output, |_| Ok(())).await;
        (ended, output)
    }

    #[tokio::test]
    async fn a_cut_at_any_byte_is_a_failure() {
        let mut input = Vec::new();
        let frames = frames_of_node(&mut input).await;
        assert_eq!(input, b"input");
        let (ended, output) = forward(&frames).await;
        ended.unwrap();
        assert_eq!(output, b"output");
        for length in 0..frames.len() {
            let (ended, _) = forward(&frames[..length]).await;
            assert!(matches!(ended, Err(ForwardError::Cut)), "{length} bytes: {ended:?}");
        }
    }

    #[tokio::test]
    async fn refused_input_is_a_failure_after_the_whole_output() {
        let mut too_small = [0; 2];
        let frames = frames_of_node(Cursor::new(&mut too_small[..])).await;
        let (ended, output) = forward(&frames).await;
        assert_eq!(output, b"output");
        let text = ended.unwrap_err().to_string();
        assert!(text.starts_with("the task has not received the whole input"), "{text}");
    }
}
