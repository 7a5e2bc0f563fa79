//! Content type of a container's output, as newer engines set it: with frames or, from a terminal,
//! without. Some clients decode the frames only if the content type tells them to.

use http::StatusCode;
use http::header::{CONTENT_TYPE, HeaderValue};
use serde_json::Value;

use crate::app::Exchange;
use crate::docker_routes::logs::{FRAMED, RAW};
use crate::passthrough::forward;
use crate::path::encode;
use crate::reply::Answer;

/// Passes on a request for logs, `attach` or `exec`, and sets the content type of the stream.
pub(crate) async fn named(x: Exchange) -> Answer {
    let of_exec = x.path.segments.first().is_some_and(|kind| kind == "exec");
    let of_logs = x.path.segments.last().is_some_and(|what| what == "logs");
    let id = encode(x.path.segments.get(1).map_or("", String::as_str));
    let (path, place) = match of_exec {
        true => (format!("/exec/{id}/json"), "/ProcessConfig/tty"),
        false => (format!("/containers/{id}/json"), "/Config/Tty"),
    };
    // After a failed inspection, the engine reports the error in the answer to the request itself.
    let inspected = x.app.engine.get_json(&path).await.unwrap_or_default();
    let terminal = inspected.pointer(place).and_then(Value::as_bool);
    let mut answer = forward(x).await?;
    let streams = match answer.status() {
        StatusCode::SWITCHING_PROTOCOLS => true,
        status => of_logs && status.is_success(),
    };
    if let Some(terminal) = terminal.filter(|_| streams) {
        let name = HeaderValue::from_static(if terminal { RAW } else { FRAMED });
        answer.headers_mut().insert(CONTENT_TYPE, name);
    }
    Ok(answer)
}
