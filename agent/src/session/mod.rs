//! Session of the node with the leading manager: one at a time.
//!
//! ```text
//!   Session stream ──► assignment ──► wiring, runner, disk
//!   heartbeats, reports (statuses, applied generation), descriptions ──► the same manager
//! ```
//!
//! A failure of any of the four ends the session, as does the loss of the local address. The next
//! session starts with a full view, so no state has to be repaired in between. Tasks and flows are
//! not affected.
//!
//! Attempts to reopen a session have increasing pauses. An applied generation gets a report of its own only if it
//! withdraws a backend.

pub mod assignment;
mod empty_volumes;
pub mod error;
pub(crate) mod leave;
mod parts;
mod reader;
mod source;
pub mod stored;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use ipnetwork::Ipv4Network;
use swarmnet_model::diagnostics::connectivity::ProbeCommand;
use swarmnet_model::labels::egress_source::SourceAddresses;
use swarmnet_model::limits::{RPC_MESSAGE_BYTES_MAX, STATUSES_PER_REPORT, VOLUME_RECORDS_MAX};
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::node::firewall::ClosedRange;
use swarmnet_model::node::host_network::HostNetwork;
use swarmnet_model::rules::local_volumes;
use swarmnet_model::{Backoff, NodeCertificate, NodeDescription, NodeId, NodeView};
use swarmnet_proto::v1::dispatcher_client::DispatcherClient;
use swarmnet_proto::view::Incoming;
use swarmnet_proto::{document, v1};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use tracing::{debug, info, warn};

use crate::devices::Devices;
use crate::engine::EngineFacts;
use crate::engine::facts::{DaemonFacts, NodeFacts, describe};
use crate::health::Checkup;
use crate::managers::Client;
use crate::managers::task_reports::Reporter;
use crate::session::assignment::{Assignment, GenerationMap, locked};
use crate::session::error::{SessionError, call, next_message};
pub use crate::session::parts::SessionParts;
use crate::session::reader::SessionReader;
use crate::slot_data::MountRecords;

/// First and longest wait after an attempt with every manager failed. Docker's agents wait up to 8
/// s; here a node should have its tasks soon after the network is back.
const RECONNECT_WAITS: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_millis(1_500));
/// Time without any known manager, after which a manager that has called this node is tried.
const CALLED_AFTER: Duration = Duration::from_secs(5);
/// Deadline for calls: a leader answers well within this time, other managers refuse at once.
const CALL_DEADLINE: Duration = Duration::from_secs(10);
/// Shortest deadline for a heartbeat; otherwise two periods. After that the manager counts as lost: if
/// there are others, one of them leads by then.
const HEARTBEAT_DEADLINE: Duration = Duration::from_secs(2);
/// Deadline for reports and descriptions, which are answered after Raft has committed them.
const REPORT_DEADLINE: Duration = Duration::from_secs(30);
/// Time from the start of a session to the first message.
const FIRST_MESSAGE_DEADLINE: Duration = Duration::from_secs(30);
/// Limits for the period that a manager may set for heartbeats.
const HEARTBEAT_BOUNDS: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_secs(60));
/// Longest wait for the engine's facts before the first session.
const FIRST_FACTS_WAIT: Duration = Duration::from_secs(3);

/// Result of an attempt with a manager.
enum AttemptResult {
    /// A session was open and has ended.
    Session,
    Refused {
        leader: Option<String>,
    },
    Silent,
}

/// Opens a session with a manager, and the next after its end.
pub struct Sessions {
    parts: SessionParts,
    assignment: Assignment,
    generations: Mutex<GenerationMap>,
    description: NodeDescription,
    /// Volumes that may turn out to be empty after their writers.
    watched_volumes: BTreeSet<String>,
    /// Address of the manager that failed last; tried last.
    failed: Option<String>,
    /// Time of the last session's end, or of the start.
    alone_since: Instant,
}

impl Sessions {
    /// Starts with the view from disk.
    pub fn new(parts: SessionParts, stored: NodeView) -> Self {
        Self {
            parts,
            assignment: Assignment::stored(stored),
            generations: Mutex::default(),
            description: NodeDescription::default(),
            watched_volumes: BTreeSet::new(),
            failed: None,
            alone_since: Instant::now(),
        }
    }

    /// Runs until cancelled.
    pub async fn run(mut self, stop: CancellationToken, seed: u64) {
        let work = async {
            self.await_facts().await;
            let mut backoff = Backoff::new(RECONNECT_WAITS.0, RECONNECT_WAITS.1).with_jitter(seed);
            loop {
                // A call from before the last session may name an address that is gone.
                self.parts.wiring.take_call();
                while !self.try_all().await {
                    sleep(backoff.next_wait()).await;
                }
                backoff.reset();
                sleep(backoff.next_wait()).await;
            }
        };
        tokio::select! {
            () = work => {}
            () = stop.cancelled() => {}
        }
    }

    /// Waits for the engine, so that the first description has the resources and needs no
    /// correction.
    async fn await_facts(&mut self) {
        let known = self.parts.facts.wait_for(Option::is_some);
        if timeout(FIRST_FACTS_WAIT, known).await.is_err() {
            warn!(
                "the Docker Engine has not responded yet; connecting to the managers without its \
                 description of this node"
            );
        }
    }

    /// Tries every manager once; returns whether a session was open.
    ///
    /// A manager that has called this node is tried only if no other manager answers, and only
    /// after a while: its state may come from an old backup, which this node would then follow.
    async fn try_all(&mut self) -> bool {
        let mut silent = true;
        let mut named_leader = None;
        let known = self.addresses();
        for addr in &known {
            match self.try_one(addr).await {
                AttemptResult::Session => return true,
                AttemptResult::Refused { leader } => {
                    silent = false;
                    named_leader = leader.or(named_leader);
                }
                AttemptResult::Silent => {}
            }
        }
        // The leader may have joined or changed its address since this node's last session.
        if let Some(leader) = named_leader.filter(|leader| !known.contains(leader)) {
            return matches!(self.try_one(&leader).await, AttemptResult::Session);
        }
        if !silent || self.alone_since.elapsed() < CALLED_AFTER {
            return false;
        }
        let Some(called) = self.parts.wiring.take_call() else { return false };
        info!(manager = %called, "no known manager responds: trying the one that contacted this node");
        matches!(self.try_one(&called.to_string()).await, AttemptResult::Session)
    }

    async fn try_one(&mut self, addr: &str) -> AttemptResult {
        let opened = self.open(addr).await;
        let had_session = opened.is_ok();
        if opened.as_ref().is_err_and(SessionError::is_clone) {
            self.parts.stop_as_clone();
        }
        if opened.as_ref().err().is_none_or(SessionError::is_unknown_node) {
            self.parts.wiring.floating().set_removed(!had_session);
        }
        let error = match opened {
            Ok(opened) => self.hold(opened).await,
            Err(error) => error,
        };
        self.parts.problem.send_replace(Some(format!("{addr}: {error}")));
        self.failed = Some(addr.to_owned());
        if had_session {
            info!(manager = addr, %error, "session ended");
            self.alone_since = Instant::now();
            return AttemptResult::Session;
        }
        debug!(manager = addr, %error, "no session");
        if error.is_silence() {
            return AttemptResult::Silent;
        }
        AttemptResult::Refused { leader: error.named_leader().map(str::to_owned) }
    }

    /// Returns the managers named by the cluster, then those that were known at the start.
    fn addresses(&self) -> Vec<String> {
        let learned = self.parts.learned.borrow();
        let mut addresses: Vec<_> = learned.iter().map(|(_, addr)| addr.clone()).collect();
        for addr in self.parts.managers.borrow().iter() {
            if !addresses.contains(addr) {
                addresses.push(addr.clone());
            }
        }
        // The sort is stable: only the failed manager moves to the end.
        addresses.sort_by_key(|addr| self.failed.as_ref() == Some(addr));
        addresses
    }

    /// Opens a session with a manager and waits for the first message.
    async fn open(&mut self, addr: &str) -> Result<OpenSession, SessionError> {
        let mut client = DispatcherClient::new((self.parts.connect)(addr))
            .max_decoding_message_size(RPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(RPC_MESSAGE_BYTES_MAX);
        self.description = self.describe();
        let request = v1::SessionRequest {
            description: document::encode(&self.description),
            advertise_addr: self.parts.advertise_addr.map(|a| a.to_string()).unwrap_or_default(),
            writers: writers(&self.parts.views.borrow().view, &self.parts.reporter),
        };
        let opened = call("Session", CALL_DEADLINE, client.session(request)).await?;
        let mut stream = opened.into_inner();
        let first = next_message(&mut stream, FIRST_MESSAGE_DEADLINE).await?;
        info!(manager = addr, session = first.session_id, "session began");
        self.parts.problem.send_replace(None);
        Ok(OpenSession { client, stream, first, source: source::towards(addr) })
    }

    /// Runs a session until an error ends it; returns the error.
    async fn hold(&mut self, opened: OpenSession) -> SessionError {
        let OpenSession { client, stream, first, source } = opened;
        let (facts, node_facts) = (self.parts.facts.clone(), self.node_facts());
        let (session_id, period) = (first.session_id.clone(), first.heartbeat_period_ms);
        self.assignment.session_begins();
        self.generations().session_begins();
        // Holds a single command: a further test waits for the current test.
        let (commands_tx, commands_rx) = mpsc::channel(1);
        let (assignment, generations) = (&mut self.assignment, &self.generations);
        let incoming = Incoming::default();
        let mut reader = SessionReader {
            parts: &self.parts,
            assignment,
            generations,
            commands: commands_tx,
            incoming,
        };
        if let Err(error) = reader.take(first) {
            return error;
        }

        let link = SessionCalls {
            session_id,
            client,
            reporter: Arc::clone(&self.parts.reporter),
            daemon: self.parts.daemon.clone(),
        };
        let applied = self.parts.wiring.applied();
        let described = self.description.clone();
        let empty = watch::Sender::default();
        let views = self.parts.views.subscribe();
        let watched = &mut self.watched_volumes;
        let Err(error) = tokio::select! {
            ended = empty_volumes::follow(facts.clone(), views, &link.reporter, watched, &empty) => ended,
            ended = reader.read(stream) => ended,
            ended = link.probe(commands_rx, &self.parts.checkup) => ended,
            ended = link.beat(period, source) => ended,
            ended = link.report(generations, applied) => ended,
            ended = link.describe(facts, node_facts, empty.subscribe(), described) => ended,
        };
        error
    }

    fn describe(&self) -> NodeDescription {
        let facts = self.parts.facts.borrow();
        self.node_facts().describe(&self.parts.daemon, facts.as_ref(), &self.description)
    }

    fn node_facts(&self) -> NodeFactChannels {
        let SessionParts { wiring, certificate, devices, .. } = &self.parts;
        let (routes, encryption) = (wiring.routes(), wiring.encryption());
        NodeFactChannels {
            routes,
            certificate: certificate.clone(),
            encryption,
            devices: devices.clone(),
            mount_records: self.parts.mount_records.clone(),
            egress_sources: wiring.egress_sources(),
            closed_ranges: wiring.closed_ranges(),
            encrypted_peers: wiring.encrypted_peers(),
            host_network: wiring.floating().host(),
        }
    }

    fn generations(&self) -> MutexGuard<'_, GenerationMap> {
        locked(&self.generations)
    }
}

/// Channels with the fields of [`NodeFacts`].
struct NodeFactChannels {
    routes: watch::Receiver<Vec<Ipv4Network>>,
    certificate: watch::Receiver<NodeCertificate>,
    encryption: watch::Receiver<Option<NodeEncryption>>,
    devices: watch::Receiver<Devices>,
    mount_records: watch::Receiver<MountRecords>,
    egress_sources: watch::Receiver<SourceAddresses>,
    closed_ranges: watch::Receiver<Vec<ClosedRange>>,
    encrypted_peers: watch::Receiver<BTreeSet<NodeId>>,
    host_network: watch::Receiver<HostNetwork>,
}

impl NodeFactChannels {
    fn describe(
        &mut self,
        daemon: &DaemonFacts,
        facts: Option<&EngineFacts>,
        previous: &NodeDescription,
    ) -> NodeDescription {
        let mut description = describe(daemon, facts, self.read(), previous);
        description.volumes.unnamed = self.mount_records.borrow_and_update().report();
        description.closed_ranges.clone_from(&self.closed_ranges.borrow_and_update());
        description.encrypted_peers.clone_from(&self.encrypted_peers.borrow_and_update());
        description
    }

    fn read(&mut self) -> NodeFacts {
        NodeFacts {
            routes: self.routes.borrow_and_update().clone(),
            certificate: self.certificate.borrow_and_update().clone(),
            encryption: self.encryption.borrow_and_update().clone(),
            devices: self.devices.borrow_and_update().clone(),
            egress_sources: self.egress_sources.borrow_and_update().clone(),
            host_network: self.host_network.borrow_and_update().clone(),
        }
    }
}

/// Session that has just started.
struct OpenSession {
    client: Client,
    stream: Streaming<v1::SessionMessage>,
    first: v1::SessionMessage,
    /// Local address of the connection.
    source: Option<IpAddr>,
}

/// Sends the calls of a session: heartbeats, reports, descriptions, results of tests.
struct SessionCalls {
    session_id: String,
    client: Client,
    reporter: Arc<Reporter>,
    daemon: DaemonFacts,
}

impl SessionCalls {
    async fn beat(
        &self,
        period_ms: u64,
        source: Option<IpAddr>,
    ) -> Result<std::convert::Infallible, SessionError> {
        let (mut period, mut client) = (heartbeat_period(period_ms), self.client.clone());
        // The first answer may be delayed by a long view.
        let mut deadline = CALL_DEADLINE.max(period);
        loop {
            sleep(period).await;
            let request = v1::HeartbeatRequest { session_id: self.session_id.clone() };
            let answer = tokio::select! {
                answer = call("Heartbeat", deadline, client.heartbeat(request)) => answer?,
                moved = source::lost(source) => return Err(moved),
            };
            period = heartbeat_period(answer.into_inner().period_ms);
            deadline = (period * 2).clamp(HEARTBEAT_DEADLINE, CALL_DEADLINE).max(period);
        }
    }

    async fn report(
        &self,
        generations: &Mutex<GenerationMap>,
        mut applied: watch::Receiver<u64>,
    ) -> Result<std::convert::Infallible, SessionError> {
        let (mut changes, mut client) = (self.reporter.changes(), self.client.clone());
        let mut reported = 0;
        loop {
            // Marked as seen before reading, so that a later change starts another round.
            changes.mark_unchanged();
            let generation = locked(generations).applied(*applied.borrow_and_update());
            let batch = self.reporter.batch(STATUSES_PER_REPORT);
            let is_awaited = reported < generation.min(locked(generations).awaited);
            if batch.is_empty() && !is_awaited {
                tokio::select! {
                    changed = changes.changed() => changed.map_err(|_| SessionError::Ended)?,
                    changed = applied.changed() => changed.map_err(|_| SessionError::Ended)?,
                }
                continue;
            }
            let tasks = batch.iter().map(|(task, status)| v1::TaskReport {
                task_id: task.to_string(),
                status: document::encode(status),
            });
            let request = v1::ReportRequest {
                session_id: self.session_id.clone(),
                tasks: tasks.collect(),
                applied_generation: generation,
            };
            call("Report", REPORT_DEADLINE, client.report(request)).await?;
            self.reporter.acknowledge(&batch);
            reported = generation;
        }
    }

    /// Runs connectivity tests and sends the report. A lost report only affects the test itself.
    async fn probe(
        &self,
        mut commands: mpsc::Receiver<ProbeCommand>,
        checkup: &Checkup,
    ) -> Result<std::convert::Infallible, SessionError> {
        /// A question about lost nodes must not wait for a health check, or the leader takes them for silent.
        const TESTS_AT_ONCE: usize = 4;
        let mut client = self.client.clone();
        let mut tests = FuturesUnordered::new();
        loop {
            tokio::select! {
                command = commands.recv(), if tests.len() < TESTS_AT_ONCE => {
                    let command = command.ok_or(SessionError::Ended)?;
                    if command.lost_nodes.is_empty() {
                        info!(test = command.test, "connectivity test");
                    }
                    tests.push(async move { checkup.report(&command).await });
                }
                Some(report) = tests.next() => {
                    let request = v1::ProbedRequest { report: document::encode(&report) };
                    call("Probed", CALL_DEADLINE, client.probed(request)).await?;
                }
            }
        }
    }

    async fn describe(
        &self,
        mut facts: watch::Receiver<Option<EngineFacts>>,
        mut node_facts: NodeFactChannels,
        mut empty_volumes: watch::Receiver<BTreeSet<String>>,
        mut described: NodeDescription,
    ) -> Result<std::convert::Infallible, SessionError> {
        let mut client = self.client.clone();
        loop {
            let mut present =
                node_facts.describe(&self.daemon, facts.borrow_and_update().as_ref(), &described);
            present.volumes.empty_after_stop.clone_from(&empty_volumes.borrow_and_update());
            if present != described {
                let request = v1::DescribeRequest {
                    session_id: self.session_id.clone(),
                    description: document::encode(&present),
                };
                call("Describe", REPORT_DEADLINE, client.describe(request)).await?;
                described = present;
            }
            let changed = tokio::select! {
                changed = facts.changed() => changed,
                changed = empty_volumes.changed() => changed,
                changed = node_facts.routes.changed() => changed,
                changed = node_facts.certificate.changed() => changed,
                changed = node_facts.encryption.changed() => changed,
                changed = node_facts.encrypted_peers.changed() => changed,
                changed = node_facts.devices.changed() => changed,
                changed = node_facts.mount_records.changed() => changed,
                changed = node_facts.egress_sources.changed() => changed,
                changed = node_facts.closed_ranges.changed() => changed,
                changed = node_facts.host_network.changed() => changed,
            };
            changed.map_err(|_| SessionError::Ended)?;
        }
    }
}

fn heartbeat_period(period_ms: u64) -> Duration {
    Duration::from_millis(period_ms).clamp(HEARTBEAT_BOUNDS.0, HEARTBEAT_BOUNDS.1)
}

/// Returns the numbered tasks of a view that write local volumes, or have done so.
fn writers(view: &NodeView, reporter: &Reporter) -> Vec<v1::VolumeWriter> {
    let tasks = swarmnet_model::view::tasks(view).map(|assigned| &assigned.task);
    let started = tasks
        .filter(|task| task.slot > 0 && task.desired_state != swarmnet_model::DesiredState::Ready);
    let writers = started.flat_map(|task| {
        // A view does not repeat the node's own reports about a live task.
        let own_state = reporter.status(&task.id).map(|status| status.state);
        let has_run = task.has_run() || own_state >= Some(swarmnet_model::TaskState::Starting);
        let writer = move |volume| v1::VolumeWriter {
            volume,
            task_id: task.id.to_string(),
            created_at: task.logical_time().0,
            is_live: task.is_live(),
            service_name: task.service_name.clone(),
            slot: task.slot,
            has_run,
        };
        local_volumes::written_by(task).filter(|name| name.len() <= 255).map(writer)
    });
    writers.take(VOLUME_RECORDS_MAX).collect()
}
