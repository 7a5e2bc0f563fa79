//! Health checks of this node.
//!
//! Owns: the check of engine, data plane, disk, clock and name servers ([`Checkup`]), and the [`facts`] that it
//! collects. Does not own: their evaluation (`features/diagnostics`), the health of the whole swarm (the leader asks
//! every node).

mod closed_ports;
mod disk_space;
pub mod facts;
mod log_lines;
mod name_servers;
mod observations;
mod own_ports;
mod retransmissions;
pub(crate) mod swarm;
mod task_output;
mod usage;
pub(crate) mod verify;

use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::diagnostics::applications::ApplicationFacts;
use swarmnet_model::diagnostics::connectivity::ProbeCommand;
use swarmnet_model::diagnostics::flows::Verdict;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::view::{peer, tasks};
use swarmnet_model::{Clock, ProbeReport, Task, TaskState, Timestamp};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::engine::{Engine, EngineFacts};
use crate::files::FileStore;
use crate::managers::received_view::ReceivedView;
use crate::managers::task_reports::Reporter;
use crate::wiring::Wiring;
pub use disk_space::{DISK_FULL, DiskSpace, full_disk};
use facts::{Judge, NodeObservations};

/// Time between two checks of the data plane: a pass in progress ends in that time, and ongoing
/// drops increase.
pub(crate) const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// Folder in the state directory for the files of a migration from Docker Swarm.
pub const MIGRATION_FOLDER: &str = "docker-swarm";
/// Folder in [`MIGRATION_FOLDER`] with the copy of the old swarm.
pub const OLD_SWARM_COPY: &str = "copy";

/// Longest wait for the connectivity test, so that the findings arrive in time even if many peers do
/// not answer.
const WAYS: Duration = Duration::from_secs(7);
/// Longest time in which a working engine answers a request for a container.
const ENGINE_ANSWER: Duration = Duration::from_secs(4);
const NO_CONTAINER: &str = "swarmnet-checkup";

/// Checks of the daemon around the agent, which get the host name.
pub type DaemonChecks =
    Arc<dyn Fn(String) -> Pin<Box<dyn Future<Output = Vec<Finding>> + Send>> + Send + Sync>;

/// Task that runs on swarmnet's networks.
struct RunningTask {
    task: Arc<Task>,
    pid: i64,
    gateway: Option<Ipv4Addr>,
}

/// Checks the health of this node.
#[derive(Clone)]
pub struct Checkup {
    pub hostname: String,
    pub state_dir: PathBuf,
    pub daemon_checks: DaemonChecks,
    pub judge: Judge,
    pub engine: Arc<dyn Engine>,
    pub files: Arc<FileStore>,
    pub wiring: Arc<dyn Wiring>,
    pub clock: Arc<dyn Clock>,
    pub reporter: Arc<Reporter>,
    pub views: watch::Receiver<ReceivedView>,
    /// Reason why no session with a manager is open.
    pub problem: watch::Receiver<Option<String>>,
    /// Facts about the engine; `None` while the engine does not answer.
    pub facts: watch::Receiver<Option<EngineFacts>>,
}

impl Checkup {
    /// Returns the findings of this node and the results of the connectivity test.
    pub async fn report(&self, command: &ProbeCommand) -> ProbeReport {
        if !command.lost_nodes.is_empty() {
            let view = Arc::clone(&self.views.borrow().view);
            let lost =
                command.lost_nodes.iter().filter_map(|id| peer(&view, id)).cloned().collect();
            return ProbeReport { reached: self.wiring.reached(lost).await, ..Default::default() };
        }
        // Orders without a time ask only for the connectivity test.
        let Some(now) = command.now else { return self.connectivity(command.test).await };
        let untested = || ProbeReport { test: command.test, ..ProbeReport::default() };
        let ways = async {
            let tested = timeout(WAYS, self.wiring.probe(command.test));
            if command.without_ways {
                untested()
            } else {
                tested.await.unwrap_or_else(|_| untested())
            }
        };
        let (report, (findings, unserved_packets), applications) =
            tokio::join!(ways, self.check_node(Some(now)), self.applications());
        ProbeReport {
            findings,
            applications: ApplicationFacts { unserved_packets, ..applications },
            ..report
        }
    }

    /// Tests the tunnels, and then direct routing, whose probes need a working tunnel.
    async fn connectivity(&self, test: u64) -> ProbeReport {
        let report = self.wiring.probe(test).await;
        let view = Arc::clone(&self.views.borrow().view);
        let answered = report.paths.iter().filter(|path| path.answered > 0);
        let peers = answered.filter_map(|path| peer(&view, &path.to)).cloned().collect();
        ProbeReport { routing: self.wiring.test_routing(peers).await, ..report }
    }

    async fn applications(&self) -> ApplicationFacts {
        let mut facts = self.wiring.failed_requests().await;
        let running = self.running_tasks();
        let calls = facts.failed_calls.clone();
        facts.closed_ports =
            spawn_blocking(move || closed_ports::find(&running, &calls)).await.unwrap_or_default();
        facts.failed_calls.retain(|flow| flow.id.verdict == Verdict::Denied);
        let view = Arc::clone(&self.views.borrow().view);
        facts.outputs =
            task_output::read(self.engine.as_ref(), &self.files, &view, &self.reporter).await;
        facts.limit();
        facts
    }

    /// Returns the findings of this node; `managers_time` is the leader's clock at the time of the
    /// request.
    pub async fn findings(&self, managers_time: Option<Timestamp>) -> Vec<Finding> {
        let (findings, _) = self.check_node(managers_time).await;
        findings
    }

    /// Returns the findings, and the number of packets for services without a task during the check.
    async fn check_node(&self, managers_time: Option<Timestamp>) -> (Vec<Finding>, u64) {
        let ((mut findings, unserved_packets), of_floating) =
            tokio::join!(self.check_host(managers_time), self.floating_findings());
        findings.extend(of_floating);
        (findings, unserved_packets)
    }

    /// Compares two observations of the host that are [`RECHECK_DELAY`] apart.
    async fn check_host(&self, managers_time: Option<Timestamp>) -> (Vec<Finding>, u64) {
        let clock_ahead = managers_time.map_or(0, |theirs| self.clock.now().0 - theirs.0);
        let recheck_at = Instant::now() + RECHECK_DELAY;
        let pids =
            self.running_tasks().iter().map(|running| (running.task.name(), running.pid)).collect();
        let segments = retransmissions::read(&pids);
        let before = self.wiring.inspect().await;
        let (silent_name_servers, engine_answers, of_daemon, unreachable_ports, ()) = tokio::join!(
            name_servers::silent(),
            self.engine_answers(),
            timeout(ENGINE_ANSWER, (self.daemon_checks)(self.hostname.clone())),
            own_ports::unreachable(&before.open_ports),
            sleep_until(recheck_at)
        );
        let now = self.wiring.inspect().await;
        let unserved_packets = now.unserved_packets.saturating_sub(before.unserved_packets);
        let mut findings = (self.judge.node)(&NodeObservations {
            hostname: &self.hostname,
            engine_answers,
            is_daemon_checked: of_daemon.is_ok(),
            clock_ahead_s: clock_ahead / 1_000_000_000,
            disks: self.disks(),
            old_swarm_age_s: self.old_swarm_age_s(),
            silent_name_servers,
            unreachable_ports,
            retransmitting: retransmissions::worst(&segments, retransmissions::read(&pids)),
            before,
            now,
        });
        findings.extend(of_daemon.unwrap_or_default());
        (findings, unserved_packets)
    }

    /// Returns the findings about floating addresses that outlast the election of a holder.
    async fn floating_findings(&self) -> Vec<Finding> {
        const ELECTION_TIME: Duration = Duration::from_secs(3);
        const PAUSE: Duration = Duration::from_millis(250);
        let findings = || self.wiring.floating().findings(&self.hostname);
        let settled = async {
            while !findings().is_empty() {
                sleep(PAUSE).await;
            }
        };
        match timeout(ELECTION_TIME, settled).await {
            Ok(()) => Vec::new(),
            Err(_) => findings(),
        }
    }

    fn running_tasks(&self) -> Vec<RunningTask> {
        let view = Arc::clone(&self.views.borrow().view);
        let running = |task: &Arc<Task>| {
            let status = self.reporter.status(&task.id)?;
            let gateway = status.gateway;
            let pid = status.container?.pid;
            let has_network = gateway.is_some() || !task.attachments.is_empty();
            (status.state == TaskState::Running && has_network).then(|| RunningTask {
                task: Arc::clone(task),
                pid,
                gateway,
            })
        };
        tasks(&view).filter_map(|assigned| running(&assigned.task)).collect()
    }

    fn disks(&self) -> Vec<DiskSpace> {
        let engine = self.facts.borrow().as_ref().map(|facts| facts.data_folder.clone());
        DiskSpace::all(&self.state_dir, engine.as_deref())
    }

    fn old_swarm_age_s(&self) -> Option<i64> {
        let copy = self.state_dir.join(MIGRATION_FOLDER).join(OLD_SWARM_COPY).metadata().ok()?;
        Some(self.clock.now().0 / 1_000_000_000 - copy.mtime())
    }

    /// True if the engine answers a request. An open socket is not enough, because a hanging engine
    /// has that, too.
    async fn engine_answers(&self) -> bool {
        matches!(timeout(ENGINE_ANSWER, self.engine.container(NO_CONTAINER)).await, Ok(Ok(_)))
    }
}
