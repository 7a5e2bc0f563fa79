//! gRPC service for Raft messages from other managers. Workers are refused.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use serde::Serialize;
use swarmnet_model::{Role, Tables};
use swarmnet_proto::document;
use swarmnet_proto::transport::{PeerIdentity, TlsContext};
use swarmnet_proto::v1::{RaftMessage, raft_server};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::log::LogEnd;
use super::membership::is_out;
use super::messages::{Addressed, Answer, AppendAnswer, Candidacy, PeerError, VoteMessage};
use super::peer_contact::PeerContact;
use super::snapshot::{SnapshotError, SnapshotFile};
use super::snapshot_pieces::{self, SnapshotReceiver};
use super::types::{Raft, TypeConfig, is_running};

/// Longest time in which a demoted manager learns of its demotion.
const DEMOTION_TIME: Duration = Duration::from_secs(20);
/// Most refused managers that are remembered.
const REFUSED_MAX: usize = 64;

/// The gRPC service.
pub struct RaftService(Arc<RaftReceiver>);

struct RaftReceiver {
    raft: Raft,
    log_end: LogEnd,
    tables: watch::Receiver<Arc<Tables>>,
    tls: TlsContext,
    contact: PeerContact,
    /// Whether a warning about a refused manager has been logged.
    has_warned: AtomicBool,
    /// Time of the first refused message, by Raft id.
    first_refused: Mutex<BTreeMap<u64, Instant>>,
    /// Whether an error about entries from a newer version has been logged.
    has_met_newer: AtomicBool,
    snapshots: SnapshotReceiver,
    /// Cancelled when the manager stops.
    stop: CancellationToken,
}

impl RaftService {
    pub(super) fn new(
        (raft, log_end, file): (Raft, LogEnd, SnapshotFile),
        tables: watch::Receiver<Arc<Tables>>,
        tls: TlsContext,
        contact: PeerContact,
        stop: CancellationToken,
    ) -> Self {
        let (has_warned, has_met_newer) = Default::default();
        Self(Arc::new(RaftReceiver {
            raft,
            log_end,
            tables,
            tls,
            contact,
            has_warned,
            first_refused: Mutex::default(),
            has_met_newer,
            snapshots: SnapshotReceiver::new(file),
            stop,
        }))
    }
}

impl RaftReceiver {
    /// Returns the content. Refuses messages for another manager, and all messages after Raft has stopped.
    fn accept<T>(&self, addressed: Addressed<T>) -> Result<T, Status> {
        if !is_running(&self.raft) {
            return Err(Status::unavailable("Raft has stopped on this manager"));
        }
        let own = self.raft.metrics().borrow_watched().id;
        if addressed.to == own {
            return Ok(addressed.message);
        }
        Err(Status::not_found(format!("this is manager {own} of Raft, not {}", addressed.to)))
    }

    /// Refuses entries with unknown fields. Managers that understood different parts of an entry would have different
    /// tables.
    fn refuse_newer(&self, error: &serde_json::Error) -> Status {
        if !self.has_met_newer.swap(true, Ordering::Relaxed) {
            tracing::error!(
                %error,
                "the leader runs a newer swarmnet; this manager cannot participate in the swarm \
                 until you upgrade it"
            );
        }
        Status::invalid_argument(format!("an older swarmnet runs there: {error}"))
    }

    async fn append(
        &self,
        message: &RaftMessage,
        peer: &PeerIdentity,
    ) -> Result<RaftMessage, Status> {
        let addressed = document::decode_whole(&message.payload);
        let rpc: AppendEntriesRequest<TypeConfig> =
            self.accept(addressed.map_err(|error| self.refuse_newer(&error))?)?;
        self.admit_member(rpc.vote.leader_id.node_id, peer)?;
        let result = self.raft.append_entries(rpc).await.map(AppendAnswer::from).map_err(stopped);
        if !matches!(result, Err(_) | Ok(AppendAnswer::HigherVote(_))) {
            self.contact.note_leader();
        }
        answer(&result)
    }

    /// Returns the request for openraft, which refuses all votes during its long lease unless the leader has handed
    /// over. A leader that this manager no longer hears counts as such, as in the pre-vote. That is safe because no
    /// read relies on the lease.
    fn vote_request(&self, candidacy: &Candidacy) -> VoteRequest<TypeConfig> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        VoteRequest {
            vote: candidacy.vote,
            last_log_id: candidacy.last_log_id,
            leadership_transfer_from: (!self.contact.has_leader(&metrics)).then_some(metrics.vote),
        }
    }

    /// Refuses a sender that uses another manager's Raft id, and a manager that was removed from the group: unaware of
    /// its removal, such a manager could vote the leader out.
    fn admit_member(&self, id: u64, peer: &PeerIdentity) -> Result<(), Status> {
        let members = self.raft.metrics().borrow_watched().membership_config.clone();
        if let Some(member) = members.membership().get_node(&id) {
            if member.node_id == peer.node_id {
                return Ok(());
            }
            let text = format!("node {} is not manager {id} of Raft", peer.node_id);
            return Err(Status::permission_denied(text));
        }
        let manages = self.tls.role_of(peer) == Some(Role::Manager);
        if manages && !is_out(&self.tables.borrow(), id) {
            return Ok(());
        }
        if self.persists(id) && !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                raft.id = id,
                "another manager wrongly claims to be part of this swarm; its messages are \
                 refused, so run `docker swarm leave --force` there"
            );
        }
        Err(Status::failed_precondition(format!("manager {id} is no longer a Raft member")))
    }

    /// Notes a message of a manager that is out of Raft; true if it has sent them for longer than a demotion takes.
    fn persists(&self, id: u64) -> bool {
        let mut first = self.first_refused.lock().unwrap_or_else(PoisonError::into_inner);
        if first.len() >= REFUSED_MAX {
            first.pop_first();
        }
        first.entry(id).or_insert_with(Instant::now).elapsed() >= DEMOTION_TIME
    }
}

/// Returns the identity of the calling manager. The role in the certificate decides, not the role in this manager's
/// tables, which may lag behind the caller's.
///
/// # Errors
/// As [`TlsContext::peer`]; `PermissionDenied` for a worker.
pub(crate) fn certified_manager<T>(
    tls: &TlsContext,
    request: &Request<T>,
) -> Result<PeerIdentity, Status> {
    let peer = tls.peer(request)?;
    match peer.role {
        Role::Manager => Ok(peer),
        Role::Worker => Err(Status::permission_denied("a worker does not participate in Raft")),
    }
}

#[tonic::async_trait]
impl raft_server::Raft for RaftService {
    type ReplicateStream = BoxStream<'static, Result<RaftMessage, Status>>;

    async fn replicate(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<Self::ReplicateStream>, Status> {
        let receiver = Arc::clone(&self.0);
        let peer = Arc::new(certified_manager(&receiver.tls, &request)?);
        let stop = receiver.stop.clone().cancelled_owned();
        let answers = request.into_inner().and_then(move |message| {
            let (receiver, peer) = (Arc::clone(&receiver), Arc::clone(&peer));
            async move { receiver.append(&message, &peer).await }
        });
        Ok(Response::new(answers.take_until(stop).boxed()))
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let receiver = &self.0;
        let peer = certified_manager(&receiver.tls, &request)?;
        let message = serde_json::from_slice(&request.get_ref().payload);
        let invalid = |error: serde_json::Error| Status::invalid_argument(error.to_string());
        match receiver.accept(message.map_err(invalid)?)? {
            VoteMessage::PreVote { own, last } => {
                receiver.admit_member(own, &peer)?;
                // A mute leader resumes its heartbeats now, so the caller should not start an election.
                let was_mute = receiver.contact.note_pre_vote(own);
                let has_leader =
                    receiver.contact.has_leader(&receiver.raft.metrics().borrow_watched());
                let would_vote = !was_mute && !has_leader && last >= receiver.log_end.last();
                Ok(Response::new(RaftMessage { payload: document::encode(&would_vote) }))
            }
            VoteMessage::LeaderAlive(vote) => {
                receiver.admit_member(vote.leader_id.node_id, &peer)?;
                if vote.leader_id.term >= receiver.raft.metrics().borrow_watched().current_term {
                    receiver.contact.note_leader();
                }
                Ok(Response::new(RaftMessage::default()))
            }
            VoteMessage::Vote(candidacy) => {
                receiver.admit_member(candidacy.vote.leader_id.node_id, &peer)?;
                let result =
                    receiver.raft.vote(receiver.vote_request(&candidacy)).await.map_err(stopped);
                if result.as_ref().is_ok_and(|answer| answer.vote_granted) {
                    receiver.contact.note_leader();
                }
                answer(&result).map(Response::new)
            }
        }
    }

    async fn install_snapshot(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let receiver = &self.0;
        let peer = certified_manager(&receiver.tls, &request)?;
        let rpc = receiver.accept(snapshot_pieces::unpack(&request.into_inner().payload)?)?;
        receiver.admit_member(rpc.vote.leader_id.node_id, &peer)?;
        receiver.contact.note_leader();
        match receiver.snapshots.take(&receiver.raft, rpc).await {
            Ok(result) => answer(&result).map(Response::new),
            Err(error) => Err(match &*error {
                SnapshotError::Undecodable(error) => receiver.refuse_newer(error),
                SnapshotError::Io { .. } | SnapshotError::Damaged(_) | SnapshotError::Stopped => {
                    let cause = error.source().map(ToString::to_string);
                    tracing::error!(
                        %error,
                        cause,
                        "cannot install a snapshot; the leader will resend it"
                    );
                    Status::internal(error.to_string())
                }
            }),
        }
    }
}

fn stopped(error: RaftError<TypeConfig>) -> PeerError {
    error.into_fatal().unwrap_or(Fatal::Stopped).into()
}

fn answer<T: Serialize>(result: &Answer<T>) -> Result<RaftMessage, Status> {
    let payload = serde_json::to_vec(result)
        .map_err(|error| Status::internal(io::Error::other(error).to_string()))?;
    Ok(RaftMessage { payload })
}
