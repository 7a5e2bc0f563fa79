//! Tunnel for upgraded connections: bytes in both directions until both sides have finished.

use std::io::{self, Cursor};
use std::os::fd::AsFd;
use std::time::Duration;

use http::header::{CONNECTION, UPGRADE};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use hyper::upgrade::{OnUpgrade, Parts, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt as _, Interest, copy_bidirectional, split,
};
use tokio::net::UnixStream;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::app::Exchange;
use crate::body;
use crate::client_stream::ClientStream;
use crate::reply::Answer;

/// Interval of the checks whether a client is still connected.
const CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

pub(crate) fn announce_upgrade(headers: &mut HeaderMap) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("tcp"));
}

/// Answers with an upgrade, and then serves the client's connection. The client sees an error as its end.
pub(crate) fn upgraded<F>(
    mut x: Exchange,
    serve: impl FnOnce(Upgraded) -> F + Send + 'static,
) -> Answer
where
    F: Future<Output = io::Result<()>> + Send,
{
    let upgrade = hyper::upgrade::on(&mut x.request);
    let serving = async move { serve(upgrade.await.ok()?).await.ok() };
    x.app.tracker.spawn(x.app.cancel.clone().run_until_cancelled_owned(serving));
    let mut response = Response::new(body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    announce_upgrade(response.headers_mut());
    Ok(response)
}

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

/// Copies both directions between a client and an engine or task.
pub(crate) async fn copy(client: Upgraded, mut far: impl ByteStream) -> io::Result<()> {
    let Parts { io, read_buf, .. } = match client.downcast::<TokioIo<ClientStream>>() {
        Ok(parts) => parts,
        Err(client) => {
            return copy_bidirectional(&mut TokioIo::new(client), &mut far).await.map(drop);
        }
    };
    let (read, mut write) = io.into_inner().into_inner();
    let watched = write.as_ref().as_fd().try_clone_to_owned()?;
    let watched = UnixStream::from_std(watched.into())?;
    let (mut from_far, mut to_far) = split(far);
    let up = async {
        // A program that takes no more input may still have output.
        if tokio::io::copy(&mut Cursor::new(read_buf).chain(read), &mut to_far).await.is_ok() {
            let _closed_already = to_far.shutdown().await;
        }
        Ok(())
    };
    // After the end of the output, a client may close while its input is still under way.
    let down = async {
        tokio::select! {
            copied = tokio::io::copy(&mut from_far, &mut write) => copied?,
            gone = until_closed(&watched) => return gone.and(Err(io::ErrorKind::BrokenPipe.into())),
        };
        write.shutdown().await
    };
    tokio::try_join!(up, down).map(drop)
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
