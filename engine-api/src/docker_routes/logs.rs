//! Routes for the logs of services and tasks.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{BoxStream, iter, once};
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use swarmnet_model::{CallError, LogSelector};
use tokio::sync::oneshot;

use crate::app::Exchange;
use crate::body::BoxError;
use crate::control_plane::LogStream;
use crate::docker_routes::{service, task};
use crate::log::frame::LogFormat;
use crate::log::options;
use crate::reply::Answer;
use crate::version::ApiVersion;

/// First API version in which clients are told that the stream is framed.
const FRAMES_NAMED_SINCE: ApiVersion = ApiVersion::new(1, 42);
/// Content type of a stream with framed lines.
pub(super) const FRAMED: &str = "application/vnd.docker.multiplexed-stream";
/// Content type of a terminal's output.
pub(super) const RAW: &str = "application/vnd.docker.raw-stream";

pub(crate) async fn of_service(x: Exchange, reference: &str) -> Answer {
    let wanted = options::read(&x.query)?;
    let tables = x.app.tables().await?;
    let service = service::find(&tables, reference)?;
    let tty = service.spec.task.container.tty;
    let selector = LogSelector::Service(service.id.clone());
    let form = LogFormat::new(&wanted, tty);
    let lines = x.app.control.logs(selector, wanted).await?;
    Ok(answer(lines, form, content_type(tty, x.version)))
}

pub(crate) async fn of_task(x: Exchange, reference: &str) -> Answer {
    let wanted = options::read(&x.query)?;
    let tables = x.app.tables().await?;
    let task = task::find(&tables, reference)?;
    let tty = task.spec.container.tty;
    let form = LogFormat::new(&wanted, tty);
    let lines = x.app.control.logs(LogSelector::Task(task.id.clone()), wanted).await?;
    Ok(answer(lines, form, content_type(tty, x.version)))
}

fn content_type(tty: bool, version: ApiVersion) -> &'static str {
    match !tty && version >= FRAMES_NAMED_SINCE {
        true => FRAMED,
        false => RAW,
    }
}

/// Streams log lines. The head goes out at once, the lines as fast as the client reads; when the
/// client disconnects, the body and the log stream are dropped.
fn answer(
    lines: LogStream,
    form: LogFormat,
    content_type: &'static str,
) -> Response<crate::body::Body> {
    let pieces = lines.flat_map(move |lines| {
        let mut bytes = Vec::new();
        match lines {
            Ok(lines) => lines.iter().for_each(|line| form.line(line, &mut bytes)),
            Err(error) => {
                form.error(&error, &mut bytes);
                if !form.is_framed() {
                    return break_off_after(bytes, error);
                }
            }
        }
        iter([Ok(bytes.into())]).boxed()
    });
    let frames = pieces.map(|piece| piece.map(Frame::data));
    let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
    *response.status_mut() = StatusCode::OK;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Sends the last bytes, and then breaks the answer off. Without frames, a client cannot tell the
/// text of an error from a log line, and would report success.
fn break_off_after(
    bytes: Vec<u8>,
    error: CallError,
) -> BoxStream<'static, Result<Bytes, BoxError>> {
    let (written_tx, written_rx) = oneshot::channel();
    let last = Bytes::from_owner(LastBytes { bytes, _written: written_tx });
    let failure = async move {
        // The HTTP server discards its queue when a body fails.
        let _dropped = written_rx.await;
        Err(error.message.into())
    };
    iter([Ok(last)]).chain(once(failure)).boxed()
}

/// Bytes that the HTTP server drops when it has written them to the client.
struct LastBytes {
    bytes: Vec<u8>,
    _written: oneshot::Sender<()>,
}

impl AsRef<[u8]> for LastBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
