//! The dispatcher's gRPC service: checks the caller, then asks the loop or the store.
//!
//! The certificate names the calling node; a node can report only its own statuses and description.

use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, StreamExt};
use swarmnet_model::limits::{CALL_TIMEOUT, DESCRIPTION_BYTES_MAX, STATUSES_PER_REPORT};
use swarmnet_model::{
    AttachCall, Code, FileData, FileReference, NodeDescription, NodeId, NodeState, ProbeReport,
    Role, Tables, TaskId,
};
use swarmnet_proto::transport::{PeerAddr, TlsContext, name_leader};
use swarmnet_proto::v1::dispatcher_server::Dispatcher;
use swarmnet_proto::{document, v1};
use tokio::time::timeout;
use tonic::{Request, Response, Status};

use super::clones::Admission;
use super::files::{FilesError, files_of};
use super::health_checker::HealthChecker;
use super::images;
use super::inbox::{Inbox, not_leading};
use super::outgoing::{SendBudget, stream_queue};
use super::report_pacing::ReportPacing;
use super::reported_status;
use super::restored;
use super::run::LoopRequest;
use super::share::LogShares;
use super::withdrawal;
use super::{split_writes, tunnel_keys};
use crate::control;
use crate::nodes::{address, encryption_switch};
use crate::raft::Leader;
use crate::store::{Change, ProposeError, Store};
use crate::volumes::volume_memory;

fn late() -> Status {
    Status::deadline_exceeded("too few managers confirmed in time")
}

fn held_elsewhere() -> Status {
    Status::unavailable("this node may still be running at another address")
}

/// gRPC service for agents.
pub struct DispatcherService {
    store: Store,
    inbox: Inbox,
    tls: TlsContext,
    budget: SendBudget,
    health_checker: HealthChecker,
    shares: LogShares,
    pacing: ReportPacing,
}

type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type SessionStream = Messages<v1::SessionMessage>;

impl DispatcherService {
    pub fn new(health_checker: HealthChecker, tls: TlsContext) -> Self {
        let (store, inbox) = (health_checker.store.clone(), health_checker.inbox.clone());
        let (budget, shares, pacing) = Default::default();
        Self { store, inbox, tls, budget, health_checker, shares, pacing }
    }

    /// Returns the calling node, if it is a node of this cluster.
    fn caller<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let peer = self.tls.require(request, &[Role::Worker, Role::Manager])?;
        if self.store.snapshot().nodes.contains_key(&peer.node_id) {
            return Ok(peer.node_id);
        }
        Err(Status::not_found(format!("node {} is not part of this cluster", peer.node_id)))
    }

    async fn open_session(
        &self,
        node_id: NodeId,
        request: Request<v1::SessionRequest>,
    ) -> Result<Response<SessionStream>, Status> {
        let (addr, seen) = node_addr(&request)?;
        if let Some(rival) = address::rival(&self.store.snapshot(), Some(&node_id), addr, seen) {
            return Err(Status::already_exists(format!("{addr} is the address of node {rival}")));
        }
        if let Some(text) = address::other_version(&self.store.snapshot(), Some(&node_id), addr) {
            return Err(Status::invalid_argument(text));
        }
        // Before the first write: a clone must not describe the node, or report its writers.
        let source = seen.unwrap_or(addr);
        self.admit(node_id.clone(), addr, source).await?;
        self.describe_node(node_id.clone(), &request.get_ref().description).await?;
        let certified = self.tls.require(&request, &[Role::Worker, Role::Manager])?.role;
        let tables = self.store.snapshot();
        let mut changes =
            restored::volumes(&tables, &node_id, &request.get_ref().writers, self.store.now());
        changes.extend(restored::role(&tables, &node_id, certified));
        self.propose(&node_id, changes).await?;
        let (stream, receiver) = stream_queue();
        self.inbox.ask(LoopRequest::Open { node_id, addr, source, stream }).await?;
        let messages: SessionStream = Box::pin(self.budget.deliver(receiver).map(Ok));
        Ok(Response::new(messages))
    }

    /// Refuses a host while another one is the node.
    async fn admit(&self, node_id: NodeId, addr: IpAddr, source: IpAddr) -> Result<(), Status> {
        let request = |reply| LoopRequest::Admit { node_id, addr, source, reply };
        match self.inbox.query(request).await? {
            Admission::Admitted => Ok(()),
            Admission::Undecided => Err(held_elsewhere()),
            Admission::Refused { original } => Err(Status::aborted(format!(
                "this host is a clone of the node at {original}: run `docker swarm leave`, and join again"
            ))),
        }
    }

    /// Returns the source of a call if that is not the host with the node's session.
    async fn clone_at(
        &self,
        node_id: NodeId,
        source: Option<IpAddr>,
    ) -> Result<Option<IpAddr>, Status> {
        let Some(source) = source else { return Ok(None) };
        let request = |reply| LoopRequest::IsClone { node_id, source, reply };
        Ok(self.inbox.query(request).await?.then_some(source))
    }

    /// Stores a description, and refuses a program that is too old.
    async fn describe_node(&self, id: NodeId, bytes: &[u8]) -> Result<(), Status> {
        if bytes.len() > DESCRIPTION_BYTES_MAX {
            return Err(Status::invalid_argument(format!(
                "description: {} bytes, more than {DESCRIPTION_BYTES_MAX}: give the engine fewer labels",
                bytes.len(),
            )));
        }
        let mut description: NodeDescription =
            document::decode("description", bytes).map_err(bad_document)?;
        let tables = self.store.snapshot();
        if let Some(addr) = description.data_path_addr
            && let Some(rival) = address::rival(&tables, Some(&id), addr, None)
        {
            let text = format!("{addr} is the data path address of node {rival}");
            return Err(Status::already_exists(text));
        }
        if let Some(addr) = description.data_path_addr
            && let Some(text) = address::other_version(&tables, Some(&id), addr)
        {
            return Err(Status::invalid_argument(text));
        }
        let known = tables.nodes.get(&id).and_then(|n| n.description.clone());
        if let Some(known) = known.as_ref().filter(|_| description.engine_version.is_none()) {
            // A daemon that starts before its engine knows no platform, engine labels or volumes. Tasks must
            // not leave the node for that.
            description = description.with_engine_facts_of(known);
        }
        description.encryption = tunnel_keys::accepted(&tables, &id, description.encryption);
        description.encrypted_peers =
            encryption_switch::encrypted_peers(&tables, &id, description.encrypted_peers);
        let level = description.level.unwrap_or_default();
        if known.as_ref() != Some(&description) {
            let change =
                Change::DescribeNode { id: id.clone(), description: Box::new(description) };
            self.propose(&id, vec![change]).await?;
        }
        // After the write, so that `swarmnet status` can name the node and the reason.
        level.check().map_err(|refusal| Status::failed_precondition(refusal.to_string()))
    }

    /// Writes changes that `node` has reported, within the node's share of the log.
    async fn propose(&self, node: &NodeId, changes: Vec<Change>) -> Result<(), Status> {
        if !changes.is_empty() && !self.inbox.is_open() {
            return Err(not_leading());
        }
        let store = self.shares.store_of(node, &self.store);
        match timeout(CALL_TIMEOUT, split_writes::write(&store, changes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(ProposeError::NotLeader { .. })) => Err(not_leading()),
            Ok(Err(error)) => Err(Status::unavailable(error.to_string())),
            Err(_) => Err(late()),
        }
    }

    /// Returns changes for the reported statuses that differ from the store.
    fn new_statuses(
        &self,
        node_id: &NodeId,
        reports: Vec<v1::TaskReport>,
    ) -> Result<Vec<Change>, Status> {
        if reports.len() > STATUSES_PER_REPORT {
            return Err(Status::invalid_argument("tasks: more than 1000 statuses in one report"));
        }
        let tables = self.store.snapshot();
        let mut changes = Vec::new();
        for report in reports {
            let status = reported_status::accept(
                document::decode("tasks.status", &report.status).map_err(bad_document)?,
            );
            let id = TaskId::from_text(report.task_id);
            let Some(task) = tables.tasks.get(&id) else { continue };
            let status = reported_status::keep_loss(status, &task.status);
            if task.status != status {
                let (node_id, status) = (node_id.clone(), Box::new(status));
                changes.push(Change::ReportTask { id, node_id, status });
            }
        }
        changes.splice(..0, volume_memory::of_late_reports(&tables, node_id, &changes));
        Ok(changes)
    }
}

/// True if the node is down or has been removed.
fn is_down(tables: &Tables, id: &NodeId) -> bool {
    tables.nodes.get(id).is_none_or(|node| node.status.state == NodeState::Down)
}

/// Returns changes that take the standalone containers of a leaving node off the networks.
fn forget_attached(tables: &Tables, node: &NodeId) -> Vec<Change> {
    tables.attached_on(node).map(|c| Change::RemoveAttached { id: c.id.clone() }).collect()
}

#[expect(clippy::needless_pass_by_value, reason = "used as map_err's function")]
fn bad_document(error: document::BadDocument) -> Status {
    Status::invalid_argument(error.to_string())
}

fn source_of<T>(request: &Request<T>) -> Option<IpAddr> {
    request.extensions().get::<PeerAddr>().map(|peer| peer.0.ip().to_canonical())
}

/// Returns the node's address (the advertised one, else the source of the call) and the source of
/// the call.
fn node_addr(request: &Request<v1::SessionRequest>) -> Result<(IpAddr, Option<IpAddr>), Status> {
    let wished = &request.get_ref().advertise_addr;
    let seen = source_of(request);
    let addr = if wished.is_empty() { seen } else { wished.parse().ok() };
    Ok((addr.ok_or_else(|| Status::invalid_argument("advertise_addr: not an IP address"))?, seen))
}

#[tonic::async_trait]
impl Dispatcher for DispatcherService {
    type SessionStream = SessionStream;
    type FilesStream = Messages<v1::File>;

    async fn session(
        &self,
        request: Request<v1::SessionRequest>,
    ) -> Result<Response<SessionStream>, Status> {
        // Only a node of this cluster learns the leader's address.
        let node_id = self.caller(&request)?;
        let opened = self.open_session(node_id, request).await;
        opened.map_err(|refusal| match self.health_checker.group.leader() {
            Leader::Other(leader) => name_leader(refusal, &self.tls.present_address(&leader.addr)),
            Leader::Own | Leader::Unknown => refusal,
        })
    }

    async fn heartbeat(
        &self,
        request: Request<v1::HeartbeatRequest>,
    ) -> Result<Response<v1::HeartbeatResponse>, Status> {
        let node_id = self.caller(&request)?;
        let session_id = request.into_inner().session_id;
        let heartbeat = |reply| LoopRequest::Heartbeat { node_id, session_id, reply };
        let period: Option<Duration> = self.inbox.query(heartbeat).await?;
        let period = period.ok_or_else(|| Status::aborted("this session has ended"))?;
        let period_ms = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
        Ok(Response::new(v1::HeartbeatResponse { period_ms }))
    }

    async fn report(
        &self,
        request: Request<v1::ReportRequest>,
    ) -> Result<Response<v1::ReportResponse>, Status> {
        let node_id = self.caller(&request)?;
        let report = request.into_inner();
        let changes = self.new_statuses(&node_id, report.tasks)?;
        let ask = LoopRequest::Applied {
            node_id: node_id.clone(),
            session_id: report.session_id,
            generation: report.applied_generation,
        };
        self.inbox.ask(ask).await?;
        if !changes.is_empty() {
            self.propose(&node_id, changes).await?;
            self.pacing.await_turn().await;
        }
        Ok(Response::new(v1::ReportResponse {}))
    }

    async fn describe(
        &self,
        request: Request<v1::DescribeRequest>,
    ) -> Result<Response<v1::DescribeResponse>, Status> {
        let node_id = self.caller(&request)?;
        self.describe_node(node_id, &request.into_inner().description).await?;
        Ok(Response::new(v1::DescribeResponse {}))
    }

    async fn probed(
        &self,
        request: Request<v1::ProbedRequest>,
    ) -> Result<Response<v1::ProbedResponse>, Status> {
        let node_id = self.caller(&request)?;
        let report: ProbeReport =
            document::decode("report", &request.get_ref().report).map_err(bad_document)?;
        if report.reached.is_empty() {
            self.inbox.test.take(node_id, report);
        } else {
            self.inbox.ask(LoopRequest::Reached { nodes: report.reached }).await?;
        }
        Ok(Response::new(v1::ProbedResponse {}))
    }

    async fn health(
        &self,
        request: Request<v1::HealthRequest>,
    ) -> Result<Response<v1::HealthResponse>, Status> {
        self.caller(&request)?;
        let reader = self.tls.require(&request, &[Role::Worker, Role::Manager])?.role;
        let health = self.health_checker.health(reader).await.map_err(|error| {
            let is_busy = error.code == Code::FailedPrecondition;
            if is_busy { Status::failed_precondition(error.message) } else { not_leading() }
        })?;
        Ok(Response::new(v1::HealthResponse { health: document::encode(&health) }))
    }

    async fn attach(
        &self,
        request: Request<v1::AttachRequest>,
    ) -> Result<Response<v1::AttachResponse>, Status> {
        let node_id = self.caller(&request)?;
        let source = source_of(&request);
        let call: AttachCall =
            document::decode("call", &request.into_inner().call).map_err(bad_document)?;
        // A clone lacks the containers of the original, and would release their addresses.
        if self.clone_at(node_id.clone(), source).await?.is_some() {
            return Err(held_elsewhere());
        }
        let store = self.shares.store_of(&node_id, &self.store);
        let carried_out = control::attached(&store, &node_id, &call);
        let result = match timeout(CALL_TIMEOUT, carried_out).await {
            Ok(Err(error)) if error.code == Code::NoLeader => return Err(not_leading()),
            Ok(result) => result,
            Err(_) => return Err(late()),
        };
        Ok(Response::new(v1::AttachResponse { result: document::encode(&result) }))
    }

    async fn files(
        &self,
        request: Request<v1::FilesRequest>,
    ) -> Result<Response<Self::FilesStream>, Status> {
        let node_id = self.caller(&request)?;
        if !self.inbox.is_open() {
            return Err(not_leading());
        }
        let task_id = TaskId::from_text(request.into_inner().task_id);
        let files = files_of(&self.store.snapshot(), &node_id, &task_id);
        let files = files.map_err(|error| match error {
            FilesError::NotThere { .. } => Status::permission_denied(error.to_string()),
            FilesError::Removed { .. } => Status::failed_precondition(error.to_string()),
        })?;
        let message = |(reference, data): (FileReference, FileData)| v1::File {
            reference: document::encode(&reference),
            data: data.bytes.expose().to_vec(),
            is_template: data.is_template,
        };
        let messages = futures::stream::iter(files).map(move |file| Ok(message(file)));
        Ok(Response::new(Box::pin(messages)))
    }

    async fn named_images(
        &self,
        request: Request<v1::Images>,
    ) -> Result<Response<v1::Images>, Status> {
        let node = self.caller(&request)?;
        if !self.inbox.is_open() {
            return Err(not_leading());
        }
        let asked = request.into_inner().references;
        let cost = images::cost(&self.store.snapshot(), &asked);
        let turn = self.shares.await_turn(&node, cost).await;
        turn.map_err(|_| Status::resource_exhausted("too many image requests from this node"))?;
        let references = images::named_images(&self.store.snapshot(), asked);
        Ok(Response::new(v1::Images { references }))
    }

    async fn await_withdrawal(
        &self,
        request: Request<v1::WithdrawalRequest>,
    ) -> Result<Response<v1::WithdrawalResponse>, Status> {
        let node_id = self.caller(&request)?;
        withdrawal::wait(&self.store, &self.inbox, &node_id).await?;
        Ok(Response::new(v1::WithdrawalResponse {}))
    }

    async fn leave(
        &self,
        request: Request<v1::LeaveRequest>,
    ) -> Result<Response<v1::LeaveResponse>, Status> {
        let node_id = self.caller(&request)?;
        let source = source_of(&request);
        if let Some(source) = self.clone_at(node_id.clone(), source).await? {
            self.inbox.ask(LoopRequest::ForgetClone { node_id, source }).await?;
            return Ok(Response::new(v1::LeaveResponse {}));
        }
        self.inbox.ask(LoopRequest::Leave { node_id: node_id.clone() }).await?;
        self.propose(&node_id, forget_attached(&self.store.snapshot(), &node_id)).await?;
        let mut tables = self.store.watch();
        let down = tables.wait_for(|tables| is_down(tables, &node_id));
        match timeout(CALL_TIMEOUT, down).await {
            Ok(Ok(_)) => Ok(Response::new(v1::LeaveResponse {})),
            Ok(Err(_)) => Err(not_leading()),
            Err(_) => Err(late()),
        }
    }
}
