//! Life cycle of the daemon: starts all parts in order, and stops them.
//!
//! The data plane and its plugin socket start first and work in every state of the node; stopping
//! leaves containers, maps and links as they are.

pub(crate) mod agents;
mod bandwidth_usage;
pub(crate) mod checks;
pub(crate) mod cleanup;
pub(crate) mod container_ports;
pub(crate) mod control_plane;
mod events;
mod floating_history;
pub(crate) mod metrics;
mod port_metrics;
mod scraped_health;
mod usage;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use sd_notify::NotifyState;
use swarmnet_agent::dataplane::{DataPlane, DataPlaneConfig};
use swarmnet_agent::dns;
use swarmnet_docker_client::Api;
use swarmnet_engine_api::{EngineConfig, serve, serve_metrics};
use swarmnet_migrate::Migrator;
use swarmnet_model::Clock as _;
use tokio::net::{TcpListener, UnixListener};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::clock::SystemClock;
use crate::config::Config;
use crate::daemon::agents::EngineAgents;
use crate::daemon::control_plane::{NodeControl, NodeDirectories};
use crate::docker_socket::DockerSocket;
use crate::engine;
use crate::migrate::NodeHandle;
use crate::network_managers;
use crate::node::Node;
use crate::process::free_memory;
use crate::process::supervisor::{self, notify};
use crate::sockets::Sockets;
use crate::tcp::accept;
use crate::tcp::web_ui;
use crate::version::VERSION;

/// Longest wait for all parts to end; manager and agent have shorter limits.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Most connections for metrics; Prometheus needs one.
const METRICS_CONNECTIONS_MAX: usize = 16;
/// Period of the engine check for the log; the engine starts two programs for each answer.
const ENGINE_POLL_INTERVAL: Duration = Duration::from_secs(20);
/// The same period while the engine is ready: the agent logs its loss at once.
const READY_ENGINE_POLL_INTERVAL: Duration = Duration::from_secs(300);

/// Runs until SIGTERM or SIGINT.
///
/// # Errors
/// Requirements that this machine does not meet.
pub(crate) async fn run(config: Config) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    // Ended last, because stopping takes time, too.
    let mut watchdog = JoinSet::new();
    watchdog.spawn(supervisor::keep_watchdog());
    let Sockets { plugin, api, api_at_end, resolver, of_tasks } = Sockets::open(&config)?;
    let docker_socket = DockerSocket::new(&config);
    docker_socket.start();
    network_managers::provide_files();
    // Loading the BPF programs takes far more memory than an idle daemon keeps.
    let plane = free_memory::at_once(start_plane(&config, plugin, resolver)).await?;
    let stop = CancellationToken::new();
    let mut tasks = JoinSet::new();
    tasks.spawn(docker_socket.keep(api_at_end, stop.clone()));
    tasks.spawn(watch_engine(config.engine.clone(), stop.clone()));
    tasks.spawn(free_memory::run(stop.clone()));
    tasks.spawn(until(
        stop.clone(),
        container_ports::release(plane.clone(), Api::new(&config.engine)),
    ));
    let (tcp_problem_tx, tcp_problem_rx) = watch::channel(None);
    if let Some(tcp_api) = config.tcp_api.clone() {
        tasks.spawn(until(stop.clone(), tcp_api.serve(config.socket.clone(), tcp_problem_tx)));
    }
    let (ui_problem_tx, ui_problem_rx) = watch::channel(None);
    let agents = EngineAgents::new(&config, plane.clone(), of_tasks, tcp_problem_rx, ui_problem_rx);
    let agents = Arc::new(agents);
    let (mut node, requests, status) =
        Node::new(config.state_dir.clone(), config.engine.clone(), agents);
    node.resume().await;
    tasks.spawn(node.run(stop.clone()));
    tasks.spawn(until(stop.clone(), floating_history::record(status.clone())));
    let handle = NodeHandle { requests: requests.clone(), status: status.clone() };
    tasks.spawn(Migrator::new((&config).into(), handle).run(stop.clone()));
    let directories =
        NodeDirectories { bpffs: config.bpffs.clone(), state_dir: config.state_dir.clone() };
    let control = Arc::new(NodeControl::new(directories, &config, requests, status));
    if let Some(listener) = metrics_listener(&config).await {
        let metrics_control = control.clone();
        let answer = move |stream| serve_metrics(stream, metrics_control.clone());
        let serving = accept::serve(listener, METRICS_CONNECTIONS_MAX, answer);
        tasks.spawn(until(stop.clone(), serving));
    }
    if let Some(addr) = config.ui_addr {
        let (state_dir, socket) = (config.state_dir.clone(), config.socket.clone());
        tasks.spawn(web_ui::serve(addr, state_dir, socket, ui_problem_tx, stop.clone()));
    }
    let engine = EngineConfig {
        socket: config.engine.clone(),
        swarmnet_version: VERSION.to_owned(),
        remote_containers: config.remote_containers,
        exec_records: exec_records(&config),
    };
    tasks.spawn(serve(api, control, engine, stop.clone()));
    notify(NotifyState::Ready);
    tracing::info!(socket = %config.socket.display(), "ready");
    signals.wait().await;
    tracing::info!("stopping: containers and connections keep running");
    notify(NotifyState::Stopping);
    stop.cancel();
    let ended = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(STOP_TIMEOUT, ended).await.is_err() {
        tracing::warn!("some parts of the daemon did not stop in time; exiting without them");
    }
    plane.shutdown().await;
    Ok(())
}

/// Opens the socket for metrics, if one is configured. A daemon without metrics is still useful.
async fn metrics_listener(config: &Config) -> Option<TcpListener> {
    let addr = config.metrics_addr?;
    let log = |error: &std::io::Error| {
        tracing::error!(%addr, %error, "metrics-addr cannot be used; the daemon runs without metrics");
    };
    TcpListener::bind(addr).await.inspect_err(log).ok()
}

/// Returns the directory for the API's records of execs, which is beside the socket.
fn exec_records(config: &Config) -> PathBuf {
    let mut path = config.socket.clone().into_os_string();
    path.push(".execs");
    path.into()
}

async fn until(stop: CancellationToken, work: impl Future<Output = ()>) {
    stop.run_until_cancelled(work).await;
}

/// Starts the data plane with its sockets.
///
/// # Errors
/// Features that the kernel lacks.
pub(crate) async fn start_plane(
    config: &Config,
    plugin_listener: UnixListener,
    resolver: dns::Sockets,
) -> anyhow::Result<DataPlane> {
    let plane = DataPlaneConfig {
        bpffs: config.bpffs.clone(),
        cgroup2: None,
        attach: config.attach_mode.into(),
        state_dir: config.state_dir.clone(),
        plugin_listener,
        resolver,
        gateway_pool: config.gateway_pool,
        node_rules: config.node_rules.clone(),
        clock: || SystemClock.now(),
    };
    DataPlane::start(plane).await.context("the data plane cannot start")
}

/// Logs when the engine becomes available, unavailable, or joins its own swarm.
async fn watch_engine(socket: PathBuf, stop: CancellationToken) {
    let mut known = None;
    loop {
        let state = engine::ask(&socket).await;
        let is_ready = matches!(state, engine::EngineState::Ready { .. });
        if known.as_ref() != Some(&state) {
            match (&state, engine::complaint(&state, &socket)) {
                (engine::EngineState::Ready { version, .. }, _) => {
                    tracing::info!(%version, "the Docker Engine is available");
                }
                (_, Some(complaint)) => tracing::warn!(
                    %complaint,
                    "cannot use the Docker Engine; waiting until it is ready"
                ),
                (_, None) => {}
            }
            known = Some(state);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(if is_ready { READY_ENGINE_POLL_INTERVAL } else { ENGINE_POLL_INTERVAL }) => {}
        }
    }
}

/// Signal handlers, installed at the very start so that an early SIGTERM is not a crash.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    fn new() -> anyhow::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    async fn wait(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}
