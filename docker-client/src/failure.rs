//! Failure of a request.

use std::io;
use std::time::Duration;

use hyper::StatusCode;

#[derive(Debug, thiserror::Error)]
#[error("{path}: {cause}")]
pub struct ApiFailure {
    pub path: String,
    pub cause: Cause,
}

#[derive(Debug, thiserror::Error)]
pub enum Cause {
    #[error("invalid path: {0}")]
    InvalidPath(io::Error),
    #[error("the Docker Engine does not answer: {0}")]
    NoConnection(io::Error),
    #[error("the Docker Engine does not answer: {0}")]
    BrokenOff(io::Error),
    #[error("invalid response from the Docker Engine: {0}")]
    Unreadable(serde_json::Error),
    /// The request may still take effect.
    #[error("the Docker Engine did not answer within {} s", .after.as_secs())]
    TimedOut { after: Duration },
    #[error("{message}")]
    Refused { status: u16, message: String },
}

impl ApiFailure {
    /// Returns the status of a refusal; `None` if there is no usable answer.
    pub fn status(&self) -> Option<u16> {
        if let Cause::Refused { status, .. } = self.cause { Some(status) } else { None }
    }

    pub fn is_missing(&self) -> bool {
        self.status().is_some_and(|status| status == StatusCode::NOT_FOUND)
    }

    /// True if the same request may succeed later.
    pub fn is_temporary(&self) -> bool {
        self.status().is_none_or(|status| status == StatusCode::SERVICE_UNAVAILABLE)
    }

    /// Returns the failure of an engine whose swarm mode is starting or locked.
    pub fn not_active(state: &str) -> Self {
        let status = StatusCode::SERVICE_UNAVAILABLE.as_u16();
        let message = format!("Docker Swarm is {state} on this node");
        Self { path: "/info".to_owned(), cause: Cause::Refused { status, message } }
    }
}

/// Treats "not found" as success.
pub fn unless_missing(result: Result<(), ApiFailure>) -> Result<(), ApiFailure> {
    match result {
        Err(failure) if failure.is_missing() => Ok(()),
        other => other,
    }
}
