//! Pipe between a relay and its user, which tells a broken connection from a finished one.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex};

/// One end of the pipe. If the other end is dropped without a shutdown, reading fails after the
/// last byte, where a plain pipe would report a normal end.
#[derive(Debug)]
pub struct RelayPipe {
    stream: DuplexStream,
    has_finished: Arc<AtomicBool>,
    peer_has_finished: Arc<AtomicBool>,
}

impl RelayPipe {
    pub(super) fn pair(buffer_bytes: usize) -> (Self, Self) {
        let (first_stream, second_stream) = duplex(buffer_bytes);
        let first = Self {
            stream: first_stream,
            has_finished: Arc::default(),
            peer_has_finished: Arc::default(),
        };
        let second = Self {
            stream: second_stream,
            has_finished: Arc::clone(&first.peer_has_finished),
            peer_has_finished: Arc::clone(&first.has_finished),
        };
        (first, second)
    }
}

impl AsyncRead for RelayPipe {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let is_at_end = room > 0 && buffer.remaining() == room;
        if is_at_end && !self.peer_has_finished.load(Ordering::Acquire) {
            let text = "the connection between the nodes was interrupted";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, text)));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for RelayPipe {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Set first, because the shutdown wakes the reader.
        self.has_finished.store(true, Ordering::Release);
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn only_a_shutdown_is_a_normal_end() {
        for shuts_down in [true, false] {
            let (mut relay, mut user) = RelayPipe::pair(16);
            relay.write_all(b"output").await.unwrap();
            if shuts_down {
                relay.shutdown().await.unwrap();
            }
            drop(relay);
            let mut output = Vec::new();
            assert_eq!(user.read_to_end(&mut output).await.is_ok(), shuts_down);
            assert_eq!(output, b"output");
        }
    }
}
