//! Relay of a connection in pieces, with the same code at both ends.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::sync::mpsc;
use tokio::time::interval;
use tonic::Streaming;

use crate::v1::RelayPiece;

/// Bytes of a piece. Managers refuse messages over `SHORT_MESSAGE_BYTES_MAX`.
const PIECE_BYTES: usize = 32 << 10;
/// Interval of the checks whether the user is still connected.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Copies bytes in both directions until both directions have ended. The end of one direction
/// closes only that direction: `docker exec -i` closes the input and still waits for the output.
///
/// Returns false if the stream has refused a part of the incoming bytes.
///
/// # Errors
/// Either side has broken off.
pub async fn carry(
    stream: impl AsyncRead + AsyncWrite,
    incoming: &mut Streaming<RelayPiece>,
    outgoing: mpsc::Sender<RelayPiece>,
) -> io::Result<bool> {
    let (mut read, mut write) = split(stream);
    let sending = async {
        loop {
            let mut data = vec![0; PIECE_BYTES];
            let length = match read.read(&mut data).await {
                // The API has closed its socket with unread input. Unix sockets report this only
                // after the whole output.
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => 0,
                other => other?,
            };
            data.truncate(length);
            let piece = RelayPiece { id: String::new(), data, end: length == 0 };
            outgoing.send(piece).await.map_err(io::Error::other)?;
            if length == 0 {
                return io::Result::Ok(());
            }
        }
    };
    let receiving = async {
        let mut polls = interval(POLL_INTERVAL);
        loop {
            let message = tokio::select! {
                message = incoming.message() => message.map_err(io::Error::other)?,
                _ = polls.tick() => {
                    // Fails if the user has closed the other end, where output may still wait.
                    if write.write(&[]).await.is_err() {
                        return Ok(false);
                    }
                    continue;
                }
            };
            let Some(piece) = message else { return Err(io::ErrorKind::UnexpectedEof.into()) };
            if piece.end {
                return write.shutdown().await.map(|()| true);
            }
            // A program that has ended takes no more input, but its remaining output still has to
            // arrive.
            if write.write_all(&piece.data).await.is_err() {
                return Ok(false);
            }
        }
    };
    let both = async { tokio::try_join!(sending, receiving).map(|((), is_whole)| is_whole) };
    tokio::select! {
        carried = both => carried,
        // The remote side has disconnected, although its user had only ended the input before.
        () = outgoing.closed() => Err(io::ErrorKind::BrokenPipe.into()),
    }
}
