//! Raft client of a manager: openraft's requests as JSON documents (`messages`) over the control port.
//!
//! Only managers may call. openraft gets `Unreachable` for a manager without an answer, and then pauses between
//! retries. It has separate clients for the entries, the heartbeats and the snapshots of each manager.
//!
//! Invariant: openraft gets only answers that the receiver has given to the same request, because it takes each answer
//! as proof of leadership for reads.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use swarmnet_model::limits::RPC_MESSAGE_BYTES_MAX;
use swarmnet_proto::document;
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::RaftMessage;
use swarmnet_proto::v1::raft_client::RaftClient;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use super::commit_announcer::CommitAnnouncer;
use super::config::HEARTBEAT_INTERVAL;
use super::log::LogEnd;
use super::messages::{Addressed, Answer, AppendAnswer, Candidacy, PeerError, VoteMessage};
use super::peer_contact::PeerContact;
use super::replication_stream::{ReplicationStream, exchange};
use super::snapshot::NamedMeta;
use super::snapshot_pieces::{self, Piece};
use super::types::{LogId, Member, Snapshot, TypeConfig, Vote};

/// Pause before the next call to an unreachable manager.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(200);
/// Longest wait for the answer to entries, a heartbeat or a snapshot piece. The largest of them, a piece, takes under
/// two seconds at 20 Mbit/s.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after an answer in which the next entry is likely to follow.
const HEARD_JUST_NOW: Duration = Duration::from_millis(20);
/// Size of a snapshot piece.
const PIECE_BYTES: usize = 4 << 20;
/// Attempts to send a piece, before the whole snapshot is sent again.
const PIECE_ATTEMPTS: u32 = 5;

type AppendRequest = AppendEntriesRequest<TypeConfig>;
type CallResult<T> = Result<T, RPCError<TypeConfig>>;

/// Opens channels to other managers; all clients of an address share a connection.
pub(super) struct PeerNetwork {
    tls: TlsContext,
    contact: PeerContact,
    log_end: LogEnd,
    announcer: CommitAnnouncer,
    channels: BTreeMap<String, Channel>,
    /// Ends the calls when Raft stops. openraft would let them finish, and they keep the log's file open.
    stop: DropGuard,
}

impl PeerNetwork {
    pub(super) fn new(
        tls: TlsContext,
        contact: PeerContact,
        log_end: LogEnd,
        announcer: CommitAnnouncer,
    ) -> Self {
        let stop = CancellationToken::new().drop_guard();
        Self { tls, contact, log_end, announcer, channels: BTreeMap::new(), stop }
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
            log_end: self.log_end.clone(),
            announcer: self.announcer.clone(),
            stream: None,
            second_client: None,
            addr: node.addr.clone(),
            stop: self.stop.token().clone(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> PeerClient {
        // The channel connects at its first call.
        let second_client = Some(RaftClient::new(self.tls.channel(&node.addr)));
        PeerClient { second_client, ..self.new_client(target, node).await }
    }
}

/// Raft client for one other manager.
pub(super) struct PeerClient {
    target: u64,
    client: RaftClient<Channel>,
    contact: PeerContact,
    log_end: LogEnd,
    announcer: CommitAnnouncer,
    stream: Option<ReplicationStream>,
    /// Second connection of a client for heartbeats, for short messages while a long message fills the first.
    second_client: Option<RaftClient<Channel>>,
    addr: String,
    stop: CancellationToken,
}

/// Last request that a manager has accepted in a run of requests, which all have the same vote.
struct AcceptedAppend {
    at: Instant,
    last: Option<LogId>,
    commit: Option<LogId>,
}

impl AcceptedAppend {
    /// Says whether `rpc` can be skipped: it has no entries, and follows right after this request.
    fn covers(&self, rpc: &AppendRequest) -> bool {
        rpc.entries.is_empty() && self.at.elapsed() < HEARD_JUST_NOW && self.last == rpc.prev_log_id
    }
}

impl PeerClient {
    /// Says whether this leader sends no messages, because no majority answers or the disk hangs: the followers then
    /// elect another leader.
    fn is_mute(&self) -> bool {
        self.contact.is_mute() || self.log_end.disk_hangs()
    }

    /// Says whether `rpc` can be skipped. If it has a new commit, the [`CommitAnnouncer`] takes that over.
    fn can_wait(&self, rpc: &AppendRequest, accepted: &AcceptedAppend) -> bool {
        let is_covered = accepted.covers(rpc);
        if is_covered && accepted.commit < rpc.leader_commit {
            self.announcer.defer(rpc.leader_commit);
        }
        is_covered
    }

    /// Sends the next of `requests` that cannot wait. Returns its result, and the request if it was accepted.
    async fn append_next(
        &mut self,
        requests: &mut (impl Stream<Item = AppendRequest> + Unpin),
        accepted: Option<AcceptedAppend>,
    ) -> Option<(CallResult<AppendResult<TypeConfig>>, Option<AcceptedAppend>)> {
        let mut rpc = requests.next().await?;
        while accepted.as_ref().is_some_and(|accepted| self.can_wait(&rpc, accepted)) {
            rpc = requests.next().await?;
        }
        let result = self.append(&rpc).await;
        let accepted = matches!(result, Ok(Ok(_))).then(|| AcceptedAppend {
            at: Instant::now(),
            last: rpc.last_log_id(),
            commit: rpc.leader_commit,
        });
        Some((result, accepted))
    }

    /// Sends entries or a heartbeat.
    async fn append(&mut self, rpc: &AppendRequest) -> CallResult<AppendResult<TypeConfig>> {
        if self.is_mute() {
            return Err(unreachable_because("this leader should not lead"));
        }
        let payload = document::encode(&Addressed { to: self.target, message: rpc });
        let answered = exchange(self.stream.take(), self.client.clone(), RaftMessage { payload });
        let received = tokio::select! {
            biased;
            received = timeout(ANSWER_TIMEOUT, answered) => received,
            () = self.stop.cancelled() => return Err(unreachable_because("Raft has stopped")),
            () = self.tell_leader_alive(rpc.vote) => unreachable!("it runs until it is dropped"),
        };
        let received =
            received.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")));
        let received = received.map(|(stream, answer)| {
            self.stream = Some(stream);
            answer
        });
        let answer: Answer<AppendAnswer> = self.decode_answer(received)?;
        let answer = answer.map_err(|error| unreachable_peer(&error))?;
        let result = answer.result(rpc.prev_log_id, rpc.last_log_id());
        result.ok_or_else(|| unreachable_because("the answer does not fit the request"))
    }

    /// Tells the manager in every heartbeat interval that the leader is alive, if this is a client for heartbeats.
    /// openraft sends no further heartbeat while one waits, on a slow link or behind a long message.
    async fn tell_leader_alive(&self, leader: Vote) {
        let Some(client) = &self.second_client else { return future::pending().await };
        let mut due = Instant::now() + HEARTBEAT_INTERVAL;
        loop {
            sleep_until(due).await;
            due = Instant::now() + HEARTBEAT_INTERVAL;
            // A heartbeat may still wait when the leadership has ended.
            if self.is_mute() || !self.contact.is_leading() {
                continue;
            }
            let message = Addressed { to: self.target, message: VoteMessage::LeaderAlive(leader) };
            let message = RaftMessage { payload: document::encode(&message) };
            let answer = timeout_at(due, client.clone().vote(message)).await;
            if matches!(answer, Ok(Ok(_))) && !self.contact.is_refusing(self.target) {
                self.contact.note_answer(self.target);
            }
        }
    }

    /// Sends the snapshot in pieces, until the manager has installed it or knows a higher vote.
    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> CallResult<SnapshotResponse<TypeConfig>> {
        let meta = NamedMeta::from(snapshot.meta);
        let bytes = snapshot.snapshot;
        let mut offset = 0;
        loop {
            let end = bytes.len().min(offset + PIECE_BYTES);
            let done = end == bytes.len();
            let data = bytes[offset..end].to_vec();
            let piece = Piece { vote, meta: meta.clone(), offset: offset as u64, data, done };
            match self.send_piece(&piece).await? {
                Ok(answer) if done || answer.vote > vote => return Ok(answer),
                Ok(_) => offset = end,
                Err(PeerError::Piece(_)) if offset > 0 => offset = 0,
                Err(error) => return Err(unreachable_peer(&error)),
            }
        }
    }

    async fn send_piece(
        &mut self,
        piece: &Piece,
    ) -> CallResult<Answer<SnapshotResponse<TypeConfig>>> {
        let mut attempt = 1;
        loop {
            let message = RaftMessage { payload: snapshot_pieces::pack(self.target, piece) };
            let received = timeout(ANSWER_TIMEOUT, self.client.install_snapshot(message)).await;
            let received = received.map_err(|elapsed| unreachable_peer(&elapsed))?;
            let answer = self.decode_answer(received.map(Response::into_inner));
            if answer.is_ok() || attempt == PIECE_ATTEMPTS {
                return answer;
            }
            attempt += 1;
            sleep(UNREACHABLE_PAUSE).await;
        }
    }

    /// Decodes the answer, and notes whether the manager is reachable.
    fn decode_answer<T: DeserializeOwned>(
        &self,
        received: Result<RaftMessage, Status>,
    ) -> CallResult<Answer<T>> {
        let message = match received {
            Ok(message) => message,
            Err(status) => {
                if status.code() == Code::FailedPrecondition {
                    self.contact.note_removal();
                }
                if status.code() == Code::InvalidArgument {
                    self.contact.note_refusal(self.target);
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
        let answer = document::decode("payload", &message.payload)
            .map_err(|error| unreachable_peer(&error))?;
        // A manager that takes heartbeats and refuses entries does not count for the quorum.
        let counts = self.second_client.is_none() || !self.contact.is_refusing(self.target);
        if counts && self.contact.note_answer(self.target) {
            tracing::info!(addr = self.addr, "the other manager responds again");
        }
        Ok(answer)
    }
}

fn unreachable_peer(error: &(impl std::error::Error + 'static)) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(error))
}

fn unreachable_because(reason: &str) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

/// Leaves out `pre_vote` and `transfer_leader`, because `election` starts all elections; openraft then sends neither.
impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        rpc: AppendRequest,
        _option: RPCOption,
    ) -> CallResult<AppendResult<TypeConfig>> {
        self.append(&rpc).await
    }

    /// Sends one request at a time, until one is not accepted.
    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, CallResult<BoxStream<'s, CallResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
    {
        let results = stream::unfold(Some((self, requests, None)), |state| async move {
            let (client, mut requests, accepted) = state?;
            let (result, accepted) = client.append_next(&mut requests, accepted).await?;
            Some((result, accepted.is_some().then_some((client, requests, accepted))))
        });
        future::ok(results.boxed()).boxed()
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> CallResult<VoteResponse<TypeConfig>> {
        let candidacy = Candidacy { vote: rpc.vote, last_log_id: rpc.last_log_id };
        let message = Addressed { to: self.target, message: VoteMessage::Vote(candidacy) };
        let message = RaftMessage { payload: document::encode(&message) };
        let received = timeout(option.hard_ttl(), self.client.vote(message)).await;
        let received = received.map_err(|elapsed| unreachable_peer(&elapsed))?;
        let answer = self.decode_answer(received.map(Response::into_inner))?;
        answer.map_err(|error| unreachable_peer(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            answer = self.send_snapshot(vote, snapshot) => Ok(answer?),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE)))
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::raft::storage_tests::log_id;
    use crate::raft::types::Entry;

    /// A request with the entries after `previous`, up to `last`.
    fn request(previous: u64, last: u64) -> AppendRequest {
        let entry = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank };
        AppendRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(1, previous)),
            entries: (previous + 1..=last).map(entry).collect(),
            leader_commit: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_without_entries_is_spared_after_an_answer_that_says_as_much() {
        let last = Some(log_id(1, 5));
        let accepted = AcceptedAppend { at: Instant::now(), last, commit: None };
        assert!(accepted.covers(&request(5, 5)));
        assert!(!accepted.covers(&request(5, 6)) && !accepted.covers(&request(4, 4)));
        sleep(HEARD_JUST_NOW).await;
        assert!(!accepted.covers(&request(5, 5)));
    }
}
