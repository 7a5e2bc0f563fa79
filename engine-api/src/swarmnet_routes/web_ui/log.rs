//! Log lines for the web UI, as JSON lines. The node of each task masks its secrets.

use std::sync::Arc;

use futures::StreamExt;
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use serde_json::json;
use swarmnet_model::diagnostics::logs::MASKED;
use swarmnet_model::{LogLine, LogOptions, LogSelector, LogSource, Tables, Task};

use crate::app::Exchange;
use crate::body::BoxError;
use crate::docker_routes::{service, task};
use crate::log::options;
use crate::query::Query;
use crate::reply::Answer;

/// Stands for a line that has come from or through a program that cannot mask it.
const UNMASKED: &str =
    "(not shown, because it is not masked: upgrade all nodes, or use docker service logs)";

/// Streams the log lines of a service or a task until the browser disconnects.
pub(super) async fn stream(x: Exchange, kind: &str, reference: &str) -> Answer {
    let tables = x.app.tables().await?;
    let selector = match kind {
        "services" => LogSelector::Service(service::find(&tables, reference)?.id.clone()),
        _ => LogSelector::Task(task::find(&tables, reference)?.id.clone()),
    };
    let both = Query::parse(&format!(
        "stdout=1&stderr=1&follow={}&tail={}",
        u8::from(x.query.is_on("follow")),
        crate::path::encode(x.query.get("tail"))
    ));
    let wanted = LogOptions { masked: true, ..options::read(&both)? };
    let app = Arc::clone(&x.app);
    let lines = x.app.control.logs(selector, wanted).await?;
    let frames = lines.map(move |lines| {
        let tables = app.control.known_tables().unwrap_or_default();
        let text: String = match lines {
            Ok(lines) => lines.iter().map(|line| text(line, &tables)).collect(),
            Err(error) => {
                let end =
                    json!({"task": "", "time": "", "stream": "stderr", "line": error.message});
                format!("{end}\n")
            }
        };
        Ok::<_, BoxError>(Frame::data(text.into()))
    });
    let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
    let text = HeaderValue::from_static("application/x-ndjson");
    response.headers_mut().insert(CONTENT_TYPE, text);
    Ok(response)
}

fn text(line: &LogLine, tables: &Tables) -> String {
    let task = tables.tasks.get(&line.task_id).map(|task| task_name(task, tables));
    let stream = match line.source {
        LogSource::Stdout => "stdout",
        LogSource::Stderr => "stderr",
    };
    let written = String::from_utf8_lossy(&line.text);
    let shown = if line.attributes == MASKED { written.trim_end() } else { UNMASKED };
    let object = json!({
        "task": task.unwrap_or_else(|| line.task_id.to_string()),
        "time": line.time.to_string(),
        "stream": stream,
        "line": shown,
    });
    format!("{object}\n")
}

/// Names a task without a slot by the host name of its node.
fn task_name(task: &Task, tables: &Tables) -> String {
    match tables.node_of(task).filter(|_| task.slot == 0) {
        Some(node) => format!("{}.{}", task.service_name, node.hostname()),
        None => task.name(),
    }
}
