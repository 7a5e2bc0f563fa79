//! Tunnel for upgraded connections: bytes in both directions until both sides have finished.

use std::io::{self, Cursor};
use std::os::fd::AsFd;
use std::time::Duration;

use hyper::upgrade::{OnUpgrade, Parts, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, Interest, copy_bidirectional, join};
use tokio::net::UnixStream;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::client_stream::ClientStream;

/// Interval of the checks whether a client is still connected.
const CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Joins a client's upgraded connection with the engine's.
///
/// The end of one direction closes only that direction: `docker exec -i` closes the input and still
/// waits for the output. The tunnel ends when both directions have ended, when the client has
/// disconnected, when either side breaks, or when the server stops.
pub(crate) async fn tunnel(
    client: OnUpgrade,
    engine: OnUpgrade,
    connection: AbortOnDropHandle<()>,
    cancel: CancellationToken,
) {
    let copied = async {
        let (client, engine) = tokio::try_join!(client, engine).ok()?;
        // The upgrade has taken over the connection, so the task behind the connection can end.
        drop(connection);
        copy(client, TokioIo::new(engine)).await.ok()
    };
    tokio::select! {
        () = cancel.cancelled() => {}
        // Such connections often end with an error, which the remaining side sees.
        _copied = copied => {}
    }
}

async fn copy(client: Upgraded, mut engine: TokioIo<Upgraded>) -> io::Result<()> {
    let Parts { io, read_buf, .. } = match client.downcast::<TokioIo<ClientStream>>() {
        Ok(parts) => parts,
        Err(client) => {
            return copy_bidirectional(&mut TokioIo::new(client), &mut engine).await.map(drop);
        }
    };
    let (read, write) = io.into_inner().into_inner();
    let watched = write.as_ref().as_fd().try_clone_to_owned()?;
    let watched = UnixStream::from_std(watched.into())?;
    let mut client = join(Cursor::new(read_buf).chain(read), write);
    tokio::select! {
        copied = copy_bidirectional(&mut client, &mut engine) => copied.map(drop),
        gone = until_closed(&watched) => gone,
    }
}

/// Returns when the client has closed the whole socket, not only the direction of the input:
/// otherwise a closed terminal would keep the connection until the program in the container writes
/// output.
async fn until_closed(client: &UnixStream) -> io::Result<()> {
    while !client.ready(Interest::WRITABLE).await?.is_write_closed() {
        sleep(CLIENT_CHECK_INTERVAL).await;
    }
    Ok(())
}
