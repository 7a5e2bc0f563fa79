//! Raft client of a manager: openraft's messages as JSON documents over the control port.
//!
//! Only managers may call. openraft gets `Unreachable` for a manager without an answer, and then pauses between
//! retries. Snapshot pieces travel as bytes behind a small document.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use swarmnet_model::limits::RPC_MESSAGE_BYTES_MAX;
use swarmnet_proto::document;
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::RaftMessage;
use swarmnet_proto::v1::raft_client::RaftClient;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use super::log::UnwrittenEntries;
use super::peer_contact::PeerContact;
use super::pending_append::{self, AcceptedAppend, AnsweredAppend, PendingAppend, last_of};
use super::replication_stream::ReplicationStream;
use super::snapshot_pieces;
use super::types::{LogId, Member, TypeConfig, Vote};

/// Pause before the next call to an unreachable manager.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(200);

/// Opens channels to other managers; all clients of an address share a connection.
pub(super) struct PeerNetwork {
    tls: TlsContext,
    contact: PeerContact,
    unwritten: UnwrittenEntries,
    channels: BTreeMap<String, Channel>,
}

impl PeerNetwork {
    pub(super) fn new(tls: TlsContext, contact: PeerContact, unwritten: UnwrittenEntries) -> Self {
        Self { tls, contact, unwritten, channels: BTreeMap::new() }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &Member) -> PeerClient {
        let channel = self
            .channels
            .entry(node.addr.clone())
            .or_insert_with(|| self.tls.channel(&node.addr))
            .clone();
        let client = RaftClient::new(channel)
            .max_decoding_message_size(RPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(RPC_MESSAGE_BYTES_MAX);
        PeerClient {
            target,
            client,
            contact: self.contact.clone(),
            unwritten: self.unwritten.clone(),
            stream: None,
            pending: None,
            accepted: None,
            answered: None,
            second_client: None,
            tls: self.tls.clone(),
            addr: node.addr.clone(),
        }
    }
}

/// A message with the Raft id of its receiver. Another manager may have the address by now, and must not answer.
#[derive(Serialize, Deserialize)]
pub(super) struct Addressed<T> {
    pub(super) to: u64,
    pub(super) message: T,
}

/// Payload of the gRPC call `Vote`.
#[derive(Serialize, Deserialize)]
pub(super) enum VoteMessage {
    /// Pre-vote request, answered by a boolean. `own` is the sender's Raft id, `last` the last entry in the sender's
    /// log.
    #[serde(rename = "Ask")]
    PreVote { own: u64, last: Option<LogId> },
    /// The leader is alive, although its last message takes long.
    #[serde(rename = "Lead")]
    LeaderAlive(Vote),
    /// openraft's vote request.
    Vote(VoteRequest<u64>),
}

/// Raft client for one other manager.
pub(super) struct PeerClient {
    target: u64,
    client: RaftClient<Channel>,
    contact: PeerContact,
    unwritten: UnwrittenEntries,
    stream: Option<ReplicationStream>,
    pending: Option<PendingAppend>,
    accepted: Option<AcceptedAppend>,
    /// Answer to entries that openraft has not asked for again yet.
    answered: Option<AnsweredAppend>,
    /// Second connection, for short messages while a long message fills the first.
    second_client: Option<RaftClient<Channel>>,
    tls: TlsContext,
    addr: String,
}

/// Answer of the other manager: openraft's result type.
pub(super) type Answer<T, E> = Result<T, RaftError<u64, E>>;
type PeerCallError<E> = RPCError<u64, Member, RaftError<u64, E>>;

impl PeerClient {
    /// Says whether this leader sends no messages, because no majority answers or the disk hangs: the followers then
    /// elect another leader.
    fn is_mute(&self) -> bool {
        self.contact.is_mute() || self.unwritten.is_stuck()
    }

    /// Says whether `rpc` can wait. openraft announces each commit in a separate message, and the next entry waits for
    /// the answer. Under steady writes, the next entry carries the commit index as well; otherwise
    /// [`UnwrittenEntries::await_announcement`] announces the commit.
    fn can_wait(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        let accepted = self.accepted.as_ref().filter(|_| self.pending.is_none());
        let covering =
            accepted.filter(|accepted| accepted.covers(rpc, self.unwritten.announcements()));
        if covering.is_some_and(|accepted| accepted.is_new_commit(rpc.leader_commit)) {
            self.unwritten.defer(rpc.leader_commit);
        }
        covering.is_some()
    }

    /// Tells the manager that the leader is alive, if `needed`, and then never returns.
    fn send_leader_alive(
        &mut self,
        leader: Vote,
        needed: bool,
    ) -> impl Future<Output = ()> + use<> {
        let second_client = (needed && !self.is_mute()).then(|| {
            let (tls, addr) = (&self.tls, &self.addr);
            self.second_client.get_or_insert_with(|| RaftClient::new(tls.channel(addr))).clone()
        });
        let message = Addressed { to: self.target, message: VoteMessage::LeaderAlive(leader) };
        let (contact, target) = (self.contact.clone(), self.target);
        async move {
            if let Some(client) = second_client
                && pending_append::send_leader_alive(client, &message).await
            {
                contact.note_answer(target);
            }
            std::future::pending().await
        }
    }

    /// Converts the answer or the gRPC error into openraft's types, and notes whether the manager is reachable.
    #[expect(clippy::result_large_err, reason = "the error is openraft's")]
    fn decode_answer<T, E>(
        &self,
        received: Result<RaftMessage, Status>,
    ) -> Result<T, PeerCallError<E>>
    where
        T: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let message = match received {
            Ok(message) => message,
            Err(status) => {
                if status.code() == Code::FailedPrecondition {
                    self.contact.note_removal();
                }
                if self.contact.note_failure(self.target) {
                    let reason = status.message();
                    tracing::warn!(
                        addr = self.addr,
                        reason,
                        "another manager does not respond; it does not count for the quorum until \
                         it responds again"
                    );
                }
                return Err(unreachable_peer(&status));
            }
        };
        let answer: Answer<T, E> =
            document::decode("payload", &message.payload).map_err(|e| unreachable_peer(&e))?;
        if self.contact.note_answer(self.target) {
            tracing::info!(addr = self.addr, "the other manager responds again");
        }
        answer.map_err(|error| RemoteError::new(self.target, error).into())
    }
}

fn unreachable_peer<E: std::error::Error>(
    error: &(impl std::error::Error + 'static),
) -> PeerCallError<E> {
    RPCError::Unreachable(Unreachable::new(error))
}

fn request(payload: Vec<u8>, option: &RPCOption) -> Request<RaftMessage> {
    let mut request = Request::new(RaftMessage { payload });
    request.set_timeout(option.hard_ttl());
    request
}

impl RaftNetwork<TypeConfig> for PeerClient {
    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, PeerCallError<openraft::error::Infallible>> {
        if self.can_wait(&rpc) {
            return Ok(AppendEntriesResponse::Success);
        }
        let announcements = self.unwritten.announcements();
        rpc.leader_commit = self.unwritten.announceable(rpc.leader_commit);
        if let Some(answered) = self.answered.take_if(|answered| answered.answers(&rpc)) {
            return Ok(answered.answer_for(last_of(&rpc)));
        }
        let vote = rpc.vote;
        let (pending, waits) = match self.pending.take() {
            Some(pending) if pending.is_enough_for(&rpc) => (pending, true),
            Some(_) | None if self.is_mute() => {
                return Err(unreachable_peer(&Status::unavailable("this leader should not lead")));
            }
            Some(_) | None => {
                let message = Addressed { to: self.target, message: &rpc };
                let (stream, client) = (self.stream.take(), self.client.clone());
                (PendingAppend::start(stream, client, &rpc, document::encode(&message)), false)
            }
        };
        let range = pending.range;
        let leader_alive = self.send_leader_alive(vote, waits);
        // If openraft stops waiting here, the next call continues to wait for the same request.
        let received = tokio::select! {
            received = self.pending.insert(pending).answer() => received,
            () = leader_alive => unreachable!("it waits when it is done"),
        };
        self.pending = None;
        let received = received.map(|(stream, answer)| {
            self.stream = stream;
            answer
        });
        let answered = AnsweredAppend { range, answer: self.decode_answer(received)? };
        self.accepted = answered.accepted(announcements);
        if rpc.entries.is_empty() && range.has_entries {
            // openraft sent a heartbeat while the entries were on their way, and will ask for the entries again.
            let answer = answered.heartbeat();
            self.answered = Some(answered);
            return Ok(answer);
        }
        Ok(answered.answer_for(last_of(&rpc)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, PeerCallError<openraft::error::Infallible>> {
        let message = Addressed { to: self.target, message: VoteMessage::Vote(rpc) };
        let request = request(document::encode(&message), &option);
        let received = self.client.vote(request).await;
        self.decode_answer(received.map(Response::into_inner))
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, PeerCallError<InstallSnapshotError>> {
        let request = request(snapshot_pieces::pack(self.target, rpc), &option);
        let received = self.client.install_snapshot(request).await;
        self.decode_answer(received.map(Response::into_inner))
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}
