//! Certificate authority of the cluster: issues certificates to joining and renewing nodes.
//!
//! Owns: the root certificate ([`new_root`]), join tokens ([`JoinToken`]), node certificates ([`issue()`]), the gRPC
//! service `Ca`, the change to another root ([`rotation`]), and the role of a caller ([`members`]). Does not own: TLS
//! itself (`proto::transport`), files on the node (`swarmnet`).
//!
//! ```text
//!   joiner: GetRoot ─► pin by digest ─► Issue(CSR, token) ─► node + certificate (role of the token)
//!   node:   Issue(CSR, no token) ─► certificate for the name it already has
//! ```
//!
//! A joiner whose traffic must be encrypted gets its certificate only after a test (`join_encryption`).
//!
//! Invariants: the root's key is stored only in the cluster state; this folder chooses the names in a certificate,
//! never the requester; a node exists in the cluster state before it gets its certificate.

mod authority;
mod failed_joins;
mod issue;
mod join_encryption;
pub(crate) mod rotation;
mod service;
#[cfg(test)]
mod service_tests;
mod signing;
mod token;

use std::sync::Arc;

use swarmnet_model::Tables;
use swarmnet_proto::transport::Members;
use tokio::sync::watch;

pub use authority::read_key;
pub use authority::{bridge, given_root, new_root};
pub use issue::{CertificateRequest, NodeKey, Subject, issue};
pub use join_encryption::{PORT_TEST_DATAGRAM, encryption_refusal};
pub(crate) use service::certificate_of;
pub use service::{CaService, LeaderCheck};
pub use signing::IssueError;
pub use token::{BadToken, JoinToken, role_of};

/// Returns the node roles that a manager's transport checks: a demoted or removed node still has a valid certificate.
pub(crate) fn members(tables: watch::Receiver<Arc<Tables>>) -> Members {
    Box::new(move |id| {
        let tables = tables.borrow();
        tables.cluster.as_ref()?;
        Some((tables.version, tables.nodes.get(id).map(|node| node.next_role())))
    })
}
