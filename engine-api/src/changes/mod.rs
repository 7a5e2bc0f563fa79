//! Differences between versions of the Engine API: a client and an engine of different versions
//! still understand each other.
//!
//! Owns: the one table of changes ([`table`]), and how requests ([`request`]) and answers
//! ([`answer`]) are converted to the version of the receiver. Does not own: changes that take
//! several requests; the table names their files.
//!
//! ```text
//! request ──► convert_request ──► route ──► engine
//! client  ◄── AnswerEdits ◄────── answer ◄────┘
//! ```
//!
//! Invariant: a field that the engine would ignore is refused by name. Exceptions without
//! consequence: the size of a terminal (clients set the size again once the terminal exists), and
//! sizes of images that an answer gives as -1, which means unknown.

mod answer;
mod change;
mod request;
mod table;

use http::header::{CONTENT_LENGTH, HeaderValue};
use http::{Response, StatusCode, Uri};
use serde_json::Value;

use crate::app::Exchange;
use crate::body::{self, Body};
use crate::error::ApiError;
use crate::json;
use crate::limits::ENGINE_ANSWER_BYTES_MAX;
use crate::query::Query;
use crate::reply::Answer;
use crate::version::Versions;
use change::{ApiChange, Handling};

/// Edits for the engine's answer, chosen when the request was converted.
pub(crate) struct AnswerEdits {
    query: Query,
    edits: Vec<fn(&mut Value, &Query)>,
}

/// Converts a request to the engine's API version.
///
/// # Errors
/// 400 for fields and parameters that the engine would ignore, and for a body that cannot be read.
pub(crate) async fn convert_request(x: &mut Exchange) -> Result<AnswerEdits, ApiError> {
    let mut answer_edits = AnswerEdits { query: x.query.clone(), edits: Vec::new() };
    if x.versions().is_none() && table::concerns(x.request.method(), &x.path.segments()) {
        x.app.engine.learn_facts().await;
    }
    let Some(versions) = x.versions() else { return Ok(answer_edits) };
    let changes = table::between(x.request.method(), &x.path.segments(), versions);
    if changes.is_empty() {
        return Ok(answer_edits);
    }
    for change in &changes {
        match change.handling {
            Handling::Answer(edit) => answer_edits.edits.push(edit),
            Handling::Calls(calls) => x.calls = Some(calls),
            Handling::RefuseField(_)
            | Handling::RefuseParameter(_)
            | Handling::Query(_)
            | Handling::Body(_) => {}
        }
    }
    let query = request::query(x.query.clone(), &changes, versions)?;
    if query != x.query {
        set_query(x, query)?;
    }
    if changes.iter().any(|change| change.is_of_body()) {
        change_body(x, &changes, versions).await?;
    }
    Ok(answer_edits)
}

fn set_query(x: &mut Exchange, query: Query) -> Result<(), ApiError> {
    let path = x.request.uri().path();
    let uri: Result<Uri, _> = format!("{path}?{}", query.to_text()).parse();
    *x.request.uri_mut() =
        uri.map_err(|error| ApiError::bad_request(format!("invalid query: {error}")))?;
    x.query = query;
    Ok(())
}

/// Converts the body; a body that needs no change keeps the client's own bytes.
async fn change_body(
    x: &mut Exchange,
    changes: &[&ApiChange],
    versions: Versions,
) -> Result<(), ApiError> {
    let mut bytes = body::read(&mut x.request).await?;
    let read = json::read_for_engine::<request::KnownKeys>(&bytes)?.value;
    let written = request::body(read.clone(), changes, versions)?;
    if written != read {
        bytes = written.to_string().into();
        x.request.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(bytes.len()));
    }
    *x.request.body_mut() = body::arrived(bytes);
    Ok(())
}

impl AnswerEdits {
    /// Converts the engine's answer to the client's API version.
    pub(crate) async fn apply(self, answer: Response<Body>) -> Answer {
        if self.edits.is_empty() || answer.status() != StatusCode::OK {
            return Ok(answer);
        }
        let (mut head, body) = answer.into_parts();
        let broke_off = |error| {
            ApiError::unavailable(format!("the connection to the engine was lost: {error}"))
        };
        let bytes = body::collect(body, ENGINE_ANSWER_BYTES_MAX).await.map_err(broke_off)?;
        // An answer that is not JSON is passed on unchanged.
        let Ok(mut value) = serde_json::from_slice::<Value>(&bytes) else {
            return Ok(Response::from_parts(head, body::full(bytes)));
        };
        self.edits.iter().for_each(|edit| edit(&mut value, &self.query));
        head.headers.remove(CONTENT_LENGTH);
        Ok(Response::from_parts(head, body::full(format!("{value}\n"))))
    }
}

#[cfg(test)]
mod tests;
