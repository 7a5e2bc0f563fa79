//! Forwards calls and reads to the leader, and gets the Raft id of a new manager.
//!
//! A follower forwards to the manager that it believes to lead; that manager answers, or replies
//! that it does not lead. A call without an answer is sent again, to the next leader: the call's id
//! tells whether it was already carried out.

pub(crate) mod commands;
mod join_raft;
pub(crate) mod relay;
pub mod relay_pipe;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::feature::Level;
use swarmnet_model::limits::{CALL_TIMEOUT, RPC_MESSAGE_BYTES_MAX};
use swarmnet_model::{
    Call, CallError, CallId, Code, Connectivity, NodeId, Reply, Role, SentCall, Version,
};
use swarmnet_proto::document;
use swarmnet_proto::transport::{PeerAddr, TlsContext, named_leader};
use swarmnet_proto::v1::control_client::ControlClient;
use swarmnet_proto::v1::control_server::Control;
use swarmnet_proto::v1::{
    CommandsRequest, CommandsResponse, ControlRequest, ControlResponse, JoinRaftRequest,
    JoinRaftResponse, ManagerSeen, ManagersRequest, ManagersResponse, NodeCommand,
    ReadIndexRequest, ReadIndexResponse, TestConnectivityRequest, TestConnectivityResponse,
};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::control;
use crate::dispatcher::connectivity;
use crate::dispatcher::inbox::Inbox;
use crate::dispatcher::run::LoopRequest;
use crate::ids::OsIds;
use crate::judge::Judge;
use crate::raft::{Leader, RaftGroup, Reachability};
use crate::store::Store;

/// Longest wait for a manager when joining, if there are further managers to ask.
const JOIN_TIMEOUT: Duration = Duration::from_secs(4);
/// Timeout of a read-index request. The leader asks a majority in this time.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);

/// gRPC service for calls of managers.
pub struct ControlService {
    group: Arc<RaftGroup>,
    store: Store,
    inbox: Inbox,
    tls: TlsContext,
    judge: Judge,
}

impl ControlService {
    pub fn new(
        group: Arc<RaftGroup>,
        store: Store,
        inbox: Inbox,
        tls: TlsContext,
        judge: Judge,
    ) -> Self {
        Self { group, store, inbox, tls, judge }
    }
}

#[tonic::async_trait]
impl Control for ControlService {
    async fn call(
        &self,
        request: Request<ControlRequest>,
    ) -> Result<Response<ControlResponse>, Status> {
        self.tls.require(&request, &[Role::Manager])?;
        let request = request.into_inner();
        let call: Call = match document::decode_whole(&request.call) {
            Ok(call) => call,
            Err(error) => return Ok(answer(&Err(newer_call(&error)))),
        };
        if request.call_id.is_empty() {
            return Err(Status::invalid_argument("call_id: missing"));
        }
        let id = CallId::from_text(request.call_id);
        let sent = SentCall { id, call, again_since: request.again_since.map(Version) };
        let result = match self.group.leader() {
            Leader::Own => control::lead(&self.group, &self.store, &sent).await,
            Leader::Other(_) | Leader::Unknown => Err(CallError::no_leader()),
        };
        Ok(answer(&result))
    }

    async fn managers(
        &self,
        request: Request<ManagersRequest>,
    ) -> Result<Response<ManagersResponse>, Status> {
        self.tls.require(&request, &[Role::Manager])?;
        let seen = self.group.view().managers.into_iter();
        let managers =
            seen.filter(|(_, seen)| *seen != Reachability::Unknown).map(|(id, seen)| ManagerSeen {
                node_id: id.as_str().to_owned(),
                is_reachable: seen == Reachability::Reachable,
            });
        Ok(Response::new(ManagersResponse { managers: managers.collect() }))
    }

    async fn test_connectivity(
        &self,
        request: Request<TestConnectivityRequest>,
    ) -> Result<Response<TestConnectivityResponse>, Status> {
        self.tls.require(&request, &[Role::Manager])?;
        let result = match self.group.leader() {
            Leader::Own => {
                connectivity::test(&self.inbox, &self.store, self.judge, &mut OsIds).await
            }
            Leader::Other(_) | Leader::Unknown => Err(CallError::no_leader()),
        };
        Ok(Response::new(TestConnectivityResponse { result: document::encode(&result) }))
    }

    async fn order(
        &self,
        request: Request<CommandsRequest>,
    ) -> Result<Response<CommandsResponse>, Status> {
        self.tls.require(&request, &[Role::Manager])?;
        self.inbox
            .ask(LoopRequest::SendCommands { commands: request.into_inner().commands })
            .await?;
        Ok(Response::new(CommandsResponse {}))
    }

    async fn read_index(
        &self,
        request: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexResponse>, Status> {
        self.tls.require(&request, &[Role::Manager])?;
        match self.group.read_index().await {
            Ok(index) => Ok(Response::new(ReadIndexResponse { index })),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    async fn join_raft(
        &self,
        request: Request<JoinRaftRequest>,
    ) -> Result<Response<JoinRaftResponse>, Status> {
        let peer = self.tls.require(&request, &[Role::Manager])?;
        let seen = request.extensions().get::<PeerAddr>().map(|addr| addr.0.ip());
        let addr = join_raft::checked_addr(&request.get_ref().addr, seen)?;
        let tables = self.store.snapshot();
        if let Some(known) = tables.nodes.get(&peer.node_id).and_then(|node| node.manager.as_ref())
        {
            self.tls.note_moved(&known.addr, &addr);
        }
        let raft_id = match self.group.leader() {
            Leader::Own => {
                let lost = request.get_ref().lost_raft_id;
                let level = request.get_ref().level.map(Level);
                join_raft::admit(&self.store, &peer.node_id, &addr, lost, level).await?
            }
            Leader::Other(leader) => {
                return Err(join_raft::redirect(&self.tls.present_address(&leader.addr)));
            }
            Leader::Unknown => return Err(Status::unavailable("the swarm does not have a leader")),
        };
        Ok(Response::new(JoinRaftResponse { raft_id }))
    }
}

fn answer(result: &Result<Reply, CallError>) -> Response<ControlResponse> {
    Response::new(ControlResponse { result: document::encode(result) })
}

fn newer_call(error: &serde_json::Error) -> CallError {
    let text = "the leading manager runs an older swarmnet than this one and cannot do that: upgrade it first";
    CallError::manager(Code::FailedPrecondition, format!("{text} ({error})"))
}

fn client(tls: &TlsContext, addr: &str) -> ControlClient<Channel> {
    ControlClient::new(tls.channel(addr))
        .max_decoding_message_size(RPC_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(RPC_MESSAGE_BYTES_MAX)
}

/// Has the manager at `addr` carry out the call.
///
/// # Errors
/// The manager's refusal. After `no_leader` and `deadline`, the call may have been carried out: a
/// connection that breaks off gives `no_leader`, too.
pub async fn call(tls: &TlsContext, addr: &str, sent: &SentCall) -> Result<Reply, CallError> {
    let mut request = Request::new(ControlRequest {
        call: document::encode(&sent.call),
        call_id: sent.id.to_string(),
        again_since: sent.again_since.map(|version| version.0),
    });
    request.set_timeout(CALL_TIMEOUT);
    let answered = client(tls, addr).call(request).await;
    let answered = answered.map_err(|status| unanswered(&status))?.into_inner();
    document::decode::<Result<Reply, CallError>>("result", &answered.result)
        .map_err(|_| CallError::no_leader())?
}

/// Has the manager at `addr` run the connectivity test.
///
/// # Errors
/// As [`call`].
pub async fn test_connectivity(tls: &TlsContext, addr: &str) -> Result<Connectivity, CallError> {
    let mut request = Request::new(TestConnectivityRequest {});
    request.set_timeout(CALL_TIMEOUT);
    let answered = client(tls, addr).test_connectivity(request).await;
    let answer = answered.map_err(|status| unanswered(&status))?.into_inner();
    document::decode::<Result<Connectivity, CallError>>("result", &answer.result)
        .map_err(|_| CallError::no_leader())?
}

/// Has the manager at `addr` put commands into the sessions of nodes. The caller sets the deadline.
///
/// # Errors
/// The manager does not lead or cannot be reached.
pub async fn send_commands(
    tls: &TlsContext,
    addr: &str,
    commands: Vec<NodeCommand>,
) -> Result<(), Status> {
    client(tls, addr).order(CommandsRequest { commands }).await.map(drop)
}

/// Asks the manager at `addr` for the log index that a read must have applied.
///
/// # Errors
/// `no_leader` if the manager does not lead or cannot be reached.
pub async fn read_index(tls: &TlsContext, addr: &str) -> Result<u64, CallError> {
    let mut request = Request::new(ReadIndexRequest {});
    request.set_timeout(READ_INDEX_TIMEOUT);
    let answered = client(tls, addr).read_index(request).await;
    answered.map(|answer| answer.into_inner().index).map_err(|status| unanswered(&status))
}

/// Asks the leader at `addr` which managers the leader can reach.
///
/// # Errors
/// `no_leader`, `deadline`: the leader does not answer.
pub async fn managers(
    tls: &TlsContext,
    addr: &str,
) -> Result<BTreeMap<NodeId, Reachability>, CallError> {
    let mut request = Request::new(ManagersRequest {});
    request.set_timeout(READ_INDEX_TIMEOUT);
    let answered = client(tls, addr).managers(request).await;
    let answer = answered.map_err(|status| unanswered(&status))?.into_inner();
    let seen = answer.managers.into_iter().map(|seen| {
        let reached = match seen.is_reachable {
            true => Reachability::Reachable,
            false => Reachability::Unreachable,
        };
        (NodeId::from_text(seen.node_id), reached)
    });
    Ok(seen.collect())
}

/// Asks the managers in turn, and each leader that a manager names, for this manager's Raft id. A
/// manager that has lost its log sends the old id (`lost`) and gets a new id, because the lost log
/// may hold entries that the manager has confirmed.
///
/// # Errors
/// `no_leader` while no manager leads or can be reached; the text of the leader if the leader
/// refuses.
pub async fn join_raft(
    tls: &TlsContext,
    managers: &[String],
    addr: &str,
    lost: Option<u64>,
) -> Result<u64, CallError> {
    let mut error = CallError::no_leader();
    let mut to_ask: Vec<String> = managers.iter().rev().cloned().collect();
    // Each manager may name the leader once; this limit ends circular answers.
    let mut asks_left = managers.len() * 2;
    // A manager that hangs must not hold up this manager if more managers can be asked. A repeated
    // request gets the same Raft id.
    let time_limit = if managers.len() > 1 { JOIN_TIMEOUT } else { CALL_TIMEOUT };
    while let Some(manager) = to_ask.pop() {
        if asks_left == 0 {
            break;
        }
        asks_left -= 1;
        let mut request = Request::new(JoinRaftRequest {
            addr: addr.to_owned(),
            lost_raft_id: lost.unwrap_or_default(),
            level: Some(Level::current().0),
        });
        request.set_timeout(time_limit);
        match client(tls, &manager).join_raft(request).await {
            Ok(answer) => return Ok(answer.into_inner().raft_id),
            Err(status) => {
                to_ask.extend(named_leader(&status).map(str::to_owned));
                error = refusal(&status);
            }
        }
    }
    Err(error)
}

fn unanswered(status: &Status) -> CallError {
    let late = [tonic::Code::DeadlineExceeded, tonic::Code::Cancelled];
    if late.contains(&status.code()) { CallError::deadline() } else { CallError::no_leader() }
}

fn refusal(status: &Status) -> CallError {
    if status.code() == tonic::Code::PermissionDenied {
        CallError::manager(Code::PermissionDenied, status.message())
    } else if status.code() == tonic::Code::InvalidArgument {
        CallError::invalid(status.message())
    } else {
        unanswered(status)
    }
}
