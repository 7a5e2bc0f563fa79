//! Errors of a session's calls.

use std::net::IpAddr;
use std::time::Duration;

use swarmnet_proto::document::BadDocument;
use swarmnet_proto::transport::named_leader;
use swarmnet_proto::v1;
use tokio::time::timeout;
use tonic::{Status, Streaming};

use crate::error::chain;

/// Message of tonic's transport errors; only the cause has the details.
const TRANSPORT: &str = "transport error";

/// Reason why a session ended.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    #[error("{call} failed: {}", reason(.status))]
    Refused { call: &'static str, status: Box<Status> },
    #[error("{call} timed out")]
    Silent { call: &'static str },
    #[error(transparent)]
    Document(#[from] BadDocument),
    #[error("an update of the view was lost")]
    Gap,
    #[error("the manager ended the session")]
    Ended,
    #[error("this host has lost its address {addr}")]
    Moved { addr: IpAddr },
}

/// Returns the manager's message, or the cause of a failed connection.
fn reason(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(cause) if status.message() == TRANSPORT => chain(cause),
        _ => status.message().to_owned(),
    }
}

impl SessionError {
    /// True if a manager refuses a session because it does not know this node.
    pub(super) fn is_unknown_node(&self) -> bool {
        matches!(self, Self::Refused { status, .. } if status.code() == tonic::Code::NotFound)
    }

    /// True if the leader refuses a session because another host is this node.
    pub(super) fn is_clone(&self) -> bool {
        matches!(self, Self::Refused { call: "Session", status } if status.code() == tonic::Code::Aborted)
    }

    /// Returns the leader's address, if the manager has named it in its refusal.
    pub(super) fn named_leader(&self) -> Option<&str> {
        let Self::Refused { status, .. } = self else { return None };
        named_leader(status)
    }

    /// True if the manager did not answer. A status sent by a manager has no source.
    pub(super) fn is_silence(&self) -> bool {
        match self {
            Self::Silent { .. } => true,
            Self::Refused { status, .. } => std::error::Error::source(&**status).is_some(),
            Self::Document(_) | Self::Gap | Self::Ended | Self::Moved { .. } => false,
        }
    }
}

pub(super) async fn call<T>(
    name: &'static str,
    deadline: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, SessionError> {
    match timeout(deadline, call).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(status)) => Err(refused(name, status)),
        Err(_) => Err(SessionError::Silent { call: name }),
    }
}

pub(super) fn refused(call: &'static str, status: Status) -> SessionError {
    SessionError::Refused { call, status: Box::new(status) }
}

/// Returns the next message of a session, or an error after the deadline.
pub(super) async fn next_message(
    stream: &mut Streaming<v1::SessionMessage>,
    deadline: Duration,
) -> Result<v1::SessionMessage, SessionError> {
    match timeout(deadline, stream.message()).await {
        Ok(Ok(Some(message))) => Ok(message),
        Ok(Ok(None)) => Err(SessionError::Ended),
        Ok(Err(status)) => Err(refused("Session", status)),
        Err(_) => Err(SessionError::Silent { call: "Session" }),
    }
}
