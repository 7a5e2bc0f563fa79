//! Pure: errors of proposals, and their conversion to API errors.

use swarmnet_model::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_BYTES_PER_PORT};
use swarmnet_model::{CallError, Code, NodeId};

use super::{Change, Refused, Transaction};

/// Leader of the managers, as far as this manager knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderHint {
    pub node_id: NodeId,
    /// `host:port` of the leader's control port.
    pub addr: String,
}

/// Error of a proposal that was not confirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// A check in `apply` failed; the tables are unchanged.
    #[error("the transaction was refused")]
    Refused(#[source] Refused),
    /// This manager does not lead. If it lost the leadership while the proposal waited, the next leader may still apply
    /// the entry.
    #[error("this manager is not the leader")]
    NotLeader { leader: Option<LeaderHint> },
    /// Raft has stopped on this manager. Other managers may still apply the entry.
    #[error("Raft has stopped on this manager")]
    Unavailable,
    /// Too few managers confirmed the entry in time. The entry may still be applied later.
    #[error("too few managers confirmed the transaction in time")]
    TimedOut,
    /// Not sent, because the node that asks for the write has written more than its share.
    #[error("this node writes too much to the Raft log and is being rate-limited")]
    OverShare,
    /// Not sent, because the transaction is too large for an entry.
    #[error("the transaction has {bytes} bytes, more than the {TRANSACTION_BYTES_MAX} of an entry")]
    TooLarge { bytes: usize },
}

impl From<ProposeError> for CallError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Refused(Refused::Conflict { .. }) => Self::out_of_sequence(),
            ProposeError::Refused(Refused::Missing { kind, id }) => Self::not_found(&kind, &id),
            ProposeError::Refused(refused @ Refused::Exists { .. }) => {
                Self::manager(Code::AlreadyExists, refused.to_string())
            }
            ProposeError::Refused(refused @ Refused::InUse { .. }) => {
                Self::manager(Code::FailedPrecondition, refused.to_string())
            }
            ProposeError::NotLeader { .. } | ProposeError::Unavailable => Self::no_leader(),
            ProposeError::TimedOut
            | ProposeError::Refused(Refused::Repeated { .. } | Refused::Forgotten) => {
                Self::deadline()
            }
            ProposeError::OverShare => Self::manager(Code::Unavailable, error.to_string()),
            ProposeError::TooLarge { .. } => {
                Self::invalid("raft: raft message is too large and can't be sent")
            }
        }
    }
}

/// Returns the encoded size of a transaction, in bytes.
///
/// # Errors
/// `TooLarge` if the transaction does not fit into an entry.
pub(super) fn check_size(transaction: &Transaction) -> Result<usize, ProposeError> {
    let bytes = swarmnet_proto::document::encode(transaction).len();
    let ports = transaction.changes.iter().map(ports_in).max().unwrap_or_default();
    if bytes > TRANSACTION_BYTES_MAX + ports * TRANSACTION_BYTES_PER_PORT {
        Err(ProposeError::TooLarge { bytes })
    } else {
        Ok(bytes)
    }
}

/// Returns the length of the longest list of published ports in a change.
#[expect(clippy::wildcard_enum_match_arm, reason = "few changes have ports")]
fn ports_in(change: &Change) -> usize {
    match change {
        Change::CreateService(service) | Change::UpdateService { service, .. } => {
            let specs =
                service.previous_spec.iter().chain([&service.spec]).map(|it| &it.endpoint.ports);
            specs
                .chain(service.endpoint.iter().map(|it| &it.ports))
                .map(Vec::len)
                .max()
                .unwrap_or_default()
        }
        Change::SetServiceEndpoint { endpoint, .. } => endpoint.ports.len(),
        Change::CreateTask(task) => task.endpoint_spec.ports.len(),
        Change::ReportTask { status, .. } | Change::EndTask { status, .. } => status.ports.len(),
        _ => 0,
    }
}
