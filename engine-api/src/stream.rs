//! Tunnel for upgraded connections: bytes in both directions until both sides have finished.

use std::io::{self, Cursor};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream as StdUnixStream;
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
use crate::attached_outputs::OpenOutput;
use crate::body;
use crate::client_stream::{ClientProcess, ClientStream};
use crate::error::ApiError;
use crate::exec_records::OpenExec;
use crate::reply::Answer;

/// Interval of the checks whether a client is still connected.
const CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Bytes of output that are copied at a time.
const OUTPUT_BUFFER_BYTES: usize = 8 << 10;

/// Connection that carries bytes in both directions.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Notes that an output is on its way to a client, for the request by which that client asks for the
/// exit code. Dropped when the output has ended.
#[derive(Default)]
pub(crate) struct OutputRecord {
    exec: Option<OpenExec>,
    _container: Option<OpenOutput>,
}

impl OutputRecord {
    /// Returns the record for a request that asks for an upgrade.
    ///
    /// # Errors
    /// An exec cannot be recorded.
    pub(crate) fn begin(x: &Exchange) -> Result<Self, ApiError> {
        let has_output = x.query.is_on("stdout") || x.query.is_on("stderr");
        Ok(match x.path.segments().as_slice() {
            ["exec", id, "start"] => Self { exec: x.app.execs.begin(id)?, _container: None },
            ["containers", id, "attach"] if has_output => {
                let client = ClientProcess::of_request(&x.request);
                Self { exec: None, _container: Some(x.app.outputs.begin(id, client)) }
            }
            _ => Self::default(),
        })
    }

    fn cut(self) {
        if let Some(exec) = self.exec {
            exec.cut();
        }
    }
}

/// Reason why an output was not copied to its end.
enum OutputError {
    /// The connection to the engine, node or task has broken.
    Source(io::Error),
    /// The client has disconnected.
    Client(io::Error),
}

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
    record: OutputRecord,
    cancel: CancellationToken,
) {
    let copied = async {
        let (client, engine) = tokio::try_join!(client, engine).ok()?;
        // The upgrade has taken over the connection, so the task behind the connection can end.
        drop(connection);
        copy_recorded(client, TokioIo::new(engine), record).await.ok()
    };
    tokio::select! {
        () = cancel.cancelled() => {}
        // Such connections often end with an error, which the remaining side sees.
        _copied = copied => {}
    }
}

/// Copies both directions between a client and an engine or task.
pub(crate) async fn copy(client: Upgraded, far: impl ByteStream) -> io::Result<()> {
    copy_recorded(client, far, OutputRecord::default()).await
}

async fn copy_recorded(
    client: Upgraded,
    mut far: impl ByteStream,
    record: OutputRecord,
) -> io::Result<()> {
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
        let mut input = Cursor::new(read_buf).chain(read);
        // A program that takes no more input may still have output.
        let _closed_already = match tokio::io::copy(&mut input, &mut to_far).await {
            Ok(_) => to_far.shutdown().await,
            Err(_) => refuse_input(&watched, &mut input).await,
        };
        Ok(())
    };
    // After the end of the output, a client may close while its input is still under way.
    let down = async {
        let copied = tokio::select! {
            copied = copy_output(&mut from_far, &mut write) => copied,
            gone = until_closed(&watched) => return gone.and(Err(io::ErrorKind::BrokenPipe.into())),
        };
        // The record comes first: the client asks for the exit code as soon as its stream ends.
        match copied {
            Ok(()) => {
                drop(record);
                write.shutdown().await
            }
            Err(OutputError::Source(error)) => {
                record.cut();
                Err(error)
            }
            Err(OutputError::Client(error)) => Err(error),
        }
    };
    tokio::try_join!(up, down).map(drop)
}

/// Makes the client's further writes fail, and discards what it has written. Closing a socket with
/// unread input would reset it, and the client would fail although it has the whole output.
async fn refuse_input(client: &UnixStream, input: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    StdUnixStream::from(client.as_fd().try_clone_to_owned()?).shutdown(Shutdown::Read)?;
    tokio::io::copy(input, &mut tokio::io::sink()).await.map(drop)
}

async fn copy_output(
    source: &mut (impl AsyncRead + Unpin),
    client: &mut (impl AsyncWrite + Unpin),
) -> Result<(), OutputError> {
    let mut buffer = vec![0; OUTPUT_BUFFER_BYTES];
    loop {
        let length = match source.read(&mut buffer).await {
            Ok(0) => return Ok(()),
            Ok(length) => length,
            // The engine has closed its socket with unread input. Unix sockets report this only
            // after the whole output.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(()),
            Err(error) => return Err(OutputError::Source(error)),
        };
        client.write_all(&buffer[..length]).await.map_err(OutputError::Client)?;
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
