//! The dispatcher's loop on the leader, which owns all sessions.
//!
//! While thousands of nodes start tasks, the loop sends the tasks in larger batches.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::defaults::{HEARTBEAT_PERIOD, HEARTBEATS_MISSED_MAX};
use swarmnet_model::limits::{CONNECTIVITY_NODES_MAX, WITHDRAW_BOUND};
use swarmnet_model::{
    CertificateCommand, Cluster, Feature, IdSource, NodeId, NodeReason, Role, Tables, TaskId,
    Version,
};
use swarmnet_proto::{document, v1};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::absences::{Absences, NodeProbe};
use super::clones::{Admission, Clones, Holder};
use super::drains::Drains;
use super::encoded::PackedCache;
use super::liveness::{self, SessionState};
use super::session::{EncodedUpdate, Session};
use super::witnesses::Witnesses;
use crate::discovery::views::NodeViews;
use crate::judge::ClonedNode;
use crate::store::Store;

/// Request to the loop from the gRPC service and from managers.
#[derive(Debug)]
pub enum LoopRequest {
    /// A host asks whether it may open the session of a node. It advertises `addr`, and calls from `source`.
    Admit { node_id: NodeId, addr: IpAddr, source: IpAddr, reply: oneshot::Sender<Admission> },
    /// A node opens a session; an older session of the same node ends.
    Open { node_id: NodeId, addr: IpAddr, source: IpAddr, stream: mpsc::Sender<v1::SessionMessage> },
    /// Asks whether a caller is another host than the one that has the node's session.
    IsClone { node_id: NodeId, source: IpAddr, reply: oneshot::Sender<bool> },
    /// A clone leaves the swarm.
    ForgetClone { node_id: NodeId, source: IpAddr },
    /// Asks for the hosts that are refused as clones.
    RefusedClones { reply: oneshot::Sender<Vec<ClonedNode>> },
    /// A node sends a heartbeat; the reply is the time until the next heartbeat, or `None` if the
    /// session has ended.
    Heartbeat { node_id: NodeId, session_id: String, reply: oneshot::Sender<Option<Duration>> },
    /// A node has a generation of its view in the kernel.
    Applied { node_id: NodeId, session_id: String, generation: u64 },
    /// Has every node with a session probe the paths to its peers; the reply names the nodes that
    /// were asked.
    Probe { command: Vec<u8>, reply: oneshot::Sender<BTreeSet<NodeId>> },
    /// A node has got answers from these lost nodes.
    Reached { nodes: Vec<NodeId> },
    /// Asks which nodes have a session.
    ConnectedNodes { reply: oneshot::Sender<BTreeSet<NodeId>> },
    /// Asks whether every node has withdrawn these tasks.
    AreWithdrawn { tasks: Vec<TaskId>, reply: oneshot::Sender<bool> },
    /// Sends commands to nodes. A command for a node without a session is dropped; the caller repeats
    /// it.
    SendCommands { commands: Vec<v1::NodeCommand> },
    /// The node leaves the swarm: the session ends, and the node is down until the next session
    /// opens.
    Leave { node_id: NodeId },
}

/// Shortest time between two passes: the first change of a burst is sent at once, the others together.
const BURST_PAUSE: Duration = Duration::from_millis(2);
/// Estimated cost of sending a message, after the pass.
const SEND_COST: Duration = Duration::from_micros(20);
/// The same for a message with tasks, with the reports that follow it. While thousands of nodes get tasks,
/// the longer pause gives each node several tasks in one message.
const TASKS_COST: Duration = Duration::from_micros(500);
/// Longest pause after a long pass.
const EFFORT_PAUSE_MAX: Duration = Duration::from_millis(500);
/// Time until the loop checks slow sessions again.
const SLOW_SESSION_PAUSE: Duration = Duration::from_millis(100);

/// Silence after which a closed stream no longer proves that the node has closed it. The reason:
/// the server closes the stream of a host that has sent nothing for 20 s.
const STREAM_SILENCE: Duration = Duration::from_secs(19);

/// Time in which a new leader keeps the session of a node for its known address, so that no clone comes first.
const HEAD_START: Duration = Duration::from_secs(5);

/// Queue length from which on a session counts as slow. A slow session gets no further updates;
/// later, a single message brings all missing changes.
const QUEUED_MAX: usize = 2;
/// Time after which a session ends that takes no messages. Five minutes, because all nodes of a
/// large cluster may receive a long view at once.
const STUCK: Duration = Duration::from_secs(300);

/// Node with an open session.
struct ConnectedNode {
    session: Session,
    /// Source address of the node's call.
    source: IpAddr,
    stream: mpsc::Sender<v1::SessionMessage>,
    managers: Vec<v1::Manager>,
    /// Role and cluster from which the last certificate command was made.
    certificate_command: Option<(Role, Arc<Cluster>)>,
    /// Start of the pause in which the node gets no updates, because the session is slow.
    behind_since: Option<Instant>,
}

impl ConnectedNode {
    fn new(session: Session, source: IpAddr, stream: mpsc::Sender<v1::SessionMessage>) -> Self {
        Self {
            session,
            source,
            stream,
            managers: Vec::new(),
            certificate_command: None,
            behind_since: None,
        }
    }

    /// Notes whether `QUEUED_MAX` messages wait; true if the node must get no update now.
    fn note_backlog(&mut self, now: Instant) -> bool {
        let waiting = self.stream.max_capacity() - self.stream.capacity();
        let since = self.behind_since.unwrap_or(now);
        self.behind_since = (waiting >= QUEUED_MAX).then_some(since);
        self.behind_since.is_some()
    }

    /// Returns false if the queue is full or closed.
    fn send_probe(&self, command: &[u8]) -> bool {
        let message = v1::SessionMessage {
            session_id: self.session.id.clone(),
            probe: command.to_vec(),
            ..v1::SessionMessage::default()
        };
        self.stream.try_send(message).is_ok()
    }

    fn is_stuck(&self, now: Instant) -> bool {
        self.behind_since.is_some_and(|since| now >= since + STUCK)
    }
}

struct Dispatcher {
    /// The node of this manager.
    own: NodeId,
    store: Store,
    connected: BTreeMap<NodeId, ConnectedNode>,
    absences: Absences,
    clones: Clones,
    leads_since: Instant,
    witnesses: Witnesses,
    drains: Drains,
    views: NodeViews,
    /// Until then, a new leader has too few sessions to know which nodes use a backend.
    cold_until: Instant,
    /// Latest time of the next pass.
    due: Instant,
    /// Estimated cost of the messages sent in this pass.
    send_cost: Duration,
    ids: Box<dyn IdSource + Send>,
    /// Write of node statuses; only one runs at a time.
    writes: JoinSet<()>,
}

/// Serves sessions until cancelled; then every stream ends and the agents look for the new leader.
pub async fn run(
    (own, probe): (NodeId, NodeProbe),
    store: Store,
    mut requests: mpsc::Receiver<LoopRequest>,
    ids: Box<dyn IdSource + Send>,
    cancel: CancellationToken,
) {
    let mut tables = store.watch();
    let mut dispatcher = Dispatcher {
        own,
        store,
        connected: BTreeMap::new(),
        absences: Absences::new(probe),
        clones: Clones::default(),
        leads_since: Instant::now(),
        witnesses: Witnesses::default(),
        drains: Drains::default(),
        views: NodeViews::default(),
        cold_until: Instant::now() + WITHDRAW_BOUND,
        due: Instant::now(),
        send_cost: Duration::ZERO,
        ids,
        writes: JoinSet::new(),
    };
    loop {
        // A separate statement: the borrow is a read lock, and `pass` reads the store again.
        let snapshot = tables.borrow_and_update().clone();
        let began = Instant::now();
        let mut next = dispatcher.pass(&snapshot, began);
        // Passes take at most half of the time, however many nodes the swarm has.
        let effort = began.elapsed() + std::mem::take(&mut dispatcher.send_cost);
        let rested = Instant::now() + effort.min(EFFORT_PAUSE_MAX);
        next = next.max(rested);
        dispatcher.due = next;
        loop {
            let wanted = tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                () = tokio::time::sleep_until(next) => {
                    // Heartbeats in the queue count before the pass looks for silent nodes.
                    for _ in 0..requests.len() {
                        let Ok(request) = requests.try_recv() else { break };
                        dispatcher.answer(request, Instant::now());
                    }
                    break;
                }
                changed = tables.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    Some(began + BURST_PAUSE)
                }
                Some(_) = dispatcher.writes.join_next() => Some(rested),
                Some(request) = requests.recv() => {
                    dispatcher.answer(request, Instant::now()).then_some(rested)
                }
            };
            next = wanted.map_or(next, |at| at.max(rested).min(next));
        }
    }
}

impl Dispatcher {
    /// Handles a request; returns true if the loop needs a pass because of this request.
    fn answer(&mut self, request: LoopRequest, now: Instant) -> bool {
        match request {
            LoopRequest::Admit { node_id, addr, source, reply } => {
                let _ = reply.send(self.admit(&node_id, addr, source, now));
            }
            LoopRequest::IsClone { node_id, source, reply } => {
                let rival = self.holder(&node_id, now).filter(|holder| holder.source != source);
                let _ = reply.send(rival.is_some() || self.clones.contains(&node_id, source));
            }
            LoopRequest::ForgetClone { node_id, source } => self.clones.forget(node_id, source),
            LoopRequest::RefusedClones { reply } => {
                let _ = reply.send(self.clones.refused(now));
            }
            LoopRequest::Open { node_id, addr, source, stream } => {
                let mut session = Session::new(self.session_id(), addr, now, self.interval());
                // Thousands of nodes may wait for their first view at once.
                session.extend_deadline(self.period());
                tracing::info!(node.id = %node_id, session.id = %session.id, "session opened");
                self.absences.end(&node_id);
                self.connected.insert(node_id, ConnectedNode::new(session, source, stream));
                return true;
            }
            LoopRequest::Heartbeat { node_id, session_id, reply } => {
                // The leader's own host cannot vanish while the leader runs.
                let shortest = if node_id == self.own { HEARTBEAT_PERIOD } else { Duration::ZERO };
                let interval = self.interval().max(shortest);
                let session = self.session(&node_id, &session_id);
                let answer = session.map(|session| {
                    session.heartbeat(now, interval);
                    interval
                });
                // The caller may have given up; the next heartbeat asks again.
                let _ = reply.send(answer);
            }
            LoopRequest::Applied { node_id, session_id, generation } => {
                if let Some(session) = self.session(&node_id, &session_id) {
                    session.note_message(now);
                    session.acknowledge(generation);
                }
                return self.drains.awaits_nodes();
            }
            LoopRequest::Probe { command, reply } => {
                // The caller may have given up; then the nodes' reports are dropped.
                let _ = reply.send(self.probe(&command));
            }
            LoopRequest::Reached { nodes } => self.witnesses.note_reached(&nodes),
            LoopRequest::ConnectedNodes { reply } => {
                let _ = reply.send(self.connected.keys().cloned().collect());
            }
            LoopRequest::AreWithdrawn { tasks, reply } => {
                let mut nodes =
                    self.connected.values().map(|connected| connected.session.backends());
                let everywhere =
                    nodes.all(|backends| tasks.iter().all(|task| backends.is_withdrawn(task)));
                let _ = reply.send(everywhere && now >= self.cold_until);
            }
            LoopRequest::SendCommands { commands } => self.send_commands(commands),
            LoopRequest::Leave { node_id } => {
                tracing::info!(node.id = %node_id, "node is leaving the swarm");
                self.connected.remove(&node_id);
                self.absences.begin(node_id, now, SessionState::Left);
                return true;
            }
        }
        false
    }

    /// Returns the host that has a node's session and is alive. The leader's own node sends too few heartbeats to tell.
    fn holder(&self, node_id: &NodeId, now: Instant) -> Option<Holder> {
        let connected = self.connected.get(node_id).filter(|_| *node_id != self.own)?;
        let is_alive = !connected.stream.is_closed() && !connected.session.is_silent(now);
        is_alive.then_some(Holder { source: connected.source, heard: connected.session.heard })
    }

    fn admit(&mut self, node_id: &NodeId, addr: IpAddr, source: IpAddr, now: Instant) -> Admission {
        let tables = self.store.snapshot();
        let is_awaited_elsewhere = tables.nodes.get(node_id).is_some_and(|node| {
            node.status.reason == Some(NodeReason::Awaited) && node.status.addr != addr
        });
        if is_awaited_elsewhere && *node_id != self.own && now < self.leads_since + HEAD_START {
            return Admission::Undecided;
        }
        let holder = self.holder(node_id, now);
        self.clones.admit(node_id, source, holder, now)
    }

    /// Sends the question to all nodes with a session. A session with a full queue counts as a node
    /// that does not answer.
    fn probe(&self, command: &[u8]) -> BTreeSet<NodeId> {
        let asked = self.connected.iter().filter(|(_, connected)| connected.send_probe(command));
        asked.map(|(node_id, _)| node_id.clone()).collect()
    }

    /// Asks which lost nodes still answer. An older node would run a whole connectivity test instead.
    fn ask_witnesses(&mut self, tables: &Tables, now: Instant) {
        let Some(question) = self.witnesses.question(tables, now) else { return };
        let command = document::encode(&question);
        let nodes = tables.nodes.values().filter(|node| node.supports(Feature::LostNodeProbes));
        let sessions = nodes.filter_map(|node| self.connected.get(&node.id));
        for connected in sessions.take(CONNECTIVITY_NODES_MAX) {
            connected.send_probe(&command);
        }
    }

    fn send_commands(&self, commands: Vec<v1::NodeCommand>) {
        for v1::NodeCommand { node_id, log, relay } in commands {
            let Some(connected) = self.connected.get(&NodeId::from_text(&*node_id)) else {
                continue;
            };
            let message = v1::SessionMessage {
                session_id: connected.session.id.clone(),
                log_command: log,
                relay_command: relay,
                ..Default::default()
            };
            if let Err(error) = connected.stream.try_send(message) {
                tracing::debug!(node.id = node_id, %error, "request queue is full");
            }
        }
    }

    fn session_id(&mut self) -> String {
        swarmnet_model::id::base36(self.ids.bits())
    }

    fn session(&mut self, node_id: &NodeId, session_id: &str) -> Option<&mut Session> {
        let connected = self.connected.get_mut(node_id)?;
        (connected.session.id == session_id).then_some(&mut connected.session)
    }

    fn period(&self) -> Duration {
        let tables = self.store.snapshot();
        tables.cluster.as_ref().map_or(HEARTBEAT_PERIOD, |c| c.spec.heartbeat_period)
    }

    fn interval(&self) -> Duration {
        liveness::interval(self.period(), self.store.snapshot().nodes.len())
    }

    /// Brings statuses, drains and views up to date with a snapshot; returns the latest time of the
    /// next pass.
    fn pass(&mut self, tables: &Arc<Tables>, now: Instant) -> Instant {
        // A pass this late means that the process or the machine was stopped and received no
        // heartbeats.
        if now > self.due + self.interval() / 2 {
            self.restart_waits(now);
        }
        self.views.follow(tables);
        self.expire(tables, now);
        self.write_statuses(tables, now);
        self.withdraw(tables, now);
        let mut cache = PackedCache::default();
        self.send(tables, &mut cache, now);
        // The views sent just now may withdraw a task that no node was using.
        if self.withdraw(tables, now) {
            self.send(tables, &mut cache, now);
        }
        // After the statuses, which need the answers to the previous question, and after a session's first view.
        self.ask_witnesses(tables, now);
        self.wake_at(now)
    }

    /// Restarts all waits for nodes: while this manager stood still, no heartbeat could arrive.
    fn restart_waits(&mut self, now: Instant) {
        tracing::warn!(
            late = ?now.saturating_duration_since(self.due),
            "this manager was stalled; all nodes get more time for their heartbeats"
        );
        let period = self.period();
        for connected in self.connected.values_mut() {
            connected.session.note_message(now);
            connected.session.extend_deadline(period);
        }
        self.absences.restart(now);
    }

    /// Gives nodes that fall silent together more time: the cause is probably the network, or a new
    /// address of this manager. This manager's own node is certainly up, so it gets more time, too.
    fn extend_silent_sessions(&mut self, now: Instant) {
        let (period, all) = (self.period(), self.connected.len());
        if let Some(connected) = self.connected.get_mut(&self.own) {
            connected.session.extend_deadline(period);
        }
        let silent = self.connected.values_mut().map(|connected| &mut connected.session);
        let silent: Vec<_> = silent.filter(|session| session.is_silent(now)).collect();
        if liveness::is_widespread(silent.len(), all) {
            silent.into_iter().for_each(|session| session.extend_deadline(period));
        }
    }

    /// Ends sessions of removed nodes and of nodes without heartbeats. Also ends sessions that the
    /// node has closed: its host is alive, so the node has time to return.
    fn expire(&mut self, tables: &Tables, now: Instant) {
        self.extend_silent_sessions(now);
        self.connected.retain(|node_id, connected| {
            let session = &connected.session;
            let has_ended = connected.stream.is_closed() && session.silence(now) < STREAM_SILENCE;
            let known = tables.nodes.contains_key(node_id) && !has_ended;
            if has_ended {
                self.absences.begin(node_id.clone(), now, SessionState::Away);
            }
            if known && session.deadline <= now {
                tracing::warn!(
                    node.id = %node_id,
                    "no heartbeat from a node; its session is ended, and it will count as down \
                     unless it reconnects"
                );
                self.absences.begin(
                    node_id.clone(),
                    now - session.silence(now),
                    SessionState::Overdue,
                );
            }
            known && session.deadline > now
        });
    }

    fn write_statuses(&mut self, tables: &Tables, now: Instant) {
        let late =
            self.connected.iter().filter(|(_, it)| it.session.is_silent(now)).map(|(id, _)| id);
        self.absences.probe(tables, late, self.interval(), now);
        let grace = self.period() * HEARTBEATS_MISSED_MAX;
        let changes = liveness::plan(tables, |node_id| match self.connected.get(node_id) {
            Some(connected) => SessionState::Alive { addr: connected.session.addr },
            None => self.absences.state(node_id, grace, now),
        });
        let changes = self.witnesses.amend(tables, changes);
        if changes.is_empty() || !self.writes.is_empty() {
            return;
        }
        let store = self.store.clone();
        self.writes.spawn(async move {
            if let Err(error) = store.propose(changes).await {
                tracing::warn!(%error, "cannot write node statuses; the next pass tries again");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
    }

    /// Finds the tasks whose stop signal may be sent; true if this pass has found new ones.
    fn withdraw(&mut self, tables: &Tables, now: Instant) -> bool {
        let warm = now >= self.cold_until;
        let backends = self.connected.values().map(|connected| connected.session.backends());
        let using: Vec<_> = backends.filter(|backends| !backends.is_idle()).collect();
        let is_withdrawn =
            |task: &TaskId| warm && using.iter().all(|backends| backends.is_withdrawn(task));
        self.drains.advance(tables, self.views.stopping(), is_withdrawn, now)
    }

    /// Sends the missing changes to every session, except to slow sessions.
    fn send(&mut self, tables: &Tables, cache: &mut PackedCache, now: Instant) {
        self.views.withdraw(self.drains.finished());
        let views = &self.views;
        let managers = managers(tables);
        let interval = self.interval();
        let send_cost = &mut self.send_cost;
        self.connected.retain(|node_id, connected| {
            if connected.note_backlog(now) {
                let is_stuck = connected.is_stuck(now);
                if is_stuck {
                    tracing::warn!(
                        node.id = %node_id,
                        "a node does not read its updates in time; its session is ended, and it \
                         has to reconnect"
                    );
                }
                return !is_stuck && !connected.stream.is_closed();
            }
            let update = connected.session.advance(views.of(node_id), cache);
            let command = certificate_command(tables, node_id);
            let known = is_same_command(connected.certificate_command.as_ref(), command.as_ref());
            connected.certificate_command = command;
            if update.is_none() && connected.managers == managers && known {
                return !connected.stream.is_closed();
            }
            connected.managers.clone_from(&managers);
            let command = connected.certificate_command.as_ref().filter(|_| !known);
            let session = &connected.session.id;
            let certificate = command.map(|command| document::encode(&certificate(command)));
            let mut message = message(session, interval, &managers);
            message.certificate = certificate.unwrap_or_default();
            let has_tasks = update.as_ref().is_some_and(|update| update.has_tasks);
            *send_cost += if has_tasks { TASKS_COST } else { SEND_COST };
            if let Some(EncodedUpdate { view_update, shared_changes, .. }) = update {
                (message.view_update, message.shared_changes) = (view_update, shared_changes);
            }
            match connected.stream.try_send(message) {
                Ok(()) => true,
                Err(error) => {
                    tracing::debug!(node.id = %node_id, %error, "the node has ended its session");
                    false
                }
            }
        });
    }

    fn wake_at(&self, now: Instant) -> Instant {
        let deadlines = self.connected.values().map(|c| c.session.deadline);
        let drains = self.drains.due();
        let grace = self.period() * HEARTBEATS_MISSED_MAX;
        let awaited = self.absences.deadlines(grace).filter(|at| *at > now);
        let is_behind = self.connected.values().any(|connected| connected.behind_since.is_some());
        // Upper bound of the pause: a later pass shows that this process stood still.
        let idle = now
            + if is_behind { SLOW_SESSION_PAUSE } else { self.interval().min(HEARTBEAT_PERIOD) };
        deadlines.chain(drains).chain(awaited).chain(self.witnesses.due()).fold(idle, Instant::min)
    }
}

fn certificate_command(tables: &Tables, node_id: &NodeId) -> Option<(Role, Arc<Cluster>)> {
    Some((tables.nodes.get(node_id)?.next_role(), Arc::clone(tables.cluster.as_ref()?)))
}

fn is_same_command(
    one: Option<&(Role, Arc<Cluster>)>,
    other: Option<&(Role, Arc<Cluster>)>,
) -> bool {
    let (Some((role, one)), Some((other_role, other))) = (one, other) else {
        return one.is_none() && other.is_none();
    };
    let same_authority =
        || issued_since(one) == issued_since(other) && one.root_ca == other.root_ca;
    role == other_role && (Arc::ptr_eq(one, other) || same_authority())
}

/// Returns the role of the certificate that a node must have, and the root certificate that the
/// node must trust.
fn certificate((role, cluster): &(Role, Arc<Cluster>)) -> CertificateCommand {
    CertificateCommand {
        role: *role,
        issued_since: issued_since(cluster),
        root_ca_pem: cluster.root_ca.certificate_pem.clone(),
    }
}

fn issued_since(cluster: &Cluster) -> Version {
    cluster.ca_rotation.as_ref().map_or(Version(0), |rotation| rotation.since)
}

fn managers(tables: &Tables) -> Vec<v1::Manager> {
    let members = tables.nodes.values().filter_map(|node| Some((node, node.manager.as_ref()?)));
    members
        .map(|(node, member)| v1::Manager {
            node_id: node.id.to_string(),
            addr: member.addr.clone(),
        })
        .collect()
}

fn message(session_id: &str, interval: Duration, managers: &[v1::Manager]) -> v1::SessionMessage {
    v1::SessionMessage {
        session_id: session_id.to_owned(),
        heartbeat_period_ms: u64::try_from(interval.as_millis()).unwrap_or(u64::MAX),
        managers: managers.to_vec(),
        ..v1::SessionMessage::default()
    }
}

#[cfg(test)]
#[path = "run_tests.rs"]
mod tests;
