//! The API over a real socket: a control plane in memory, and a small HTTP server as the engine.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod attach;
mod bad_input;
mod client;
mod connections;
mod control;
mod cut_streams;
mod engine;
mod events;
mod files;
mod images;
mod local;
mod logs;
mod passthrough;
mod recorded;
mod remote_containers;
mod simulated;
mod spec_checks;
mod statements;
mod swarm;
mod versions;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_engine_api::{EngineConfig, RemoteContainers, serve};
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::client::Client;
use crate::control::FakeControl;
use crate::engine::FakeEngine;

/// Longest wait for anything in these tests.
const DEADLINE: Duration = Duration::from_secs(10);

/// A served API with its fakes; everything ends with it.
struct Bed {
    control: Arc<FakeControl>,
    engine: Arc<FakeEngine>,
    client: Client,
    engine_socket: PathBuf,
    cancel: CancellationToken,
    tasks: JoinSet<()>,
    dir: TempDir,
}

impl Bed {
    /// A manager of a cluster with one ready node, and an engine that serves API 1.12 to 1.41.
    fn manager() -> Self {
        Self::with(FakeControl::manager())
    }

    fn with(control: FakeControl) -> Self {
        let mut bed = Self::without_engine(control);
        bed.start_engine();
        bed
    }

    fn without_engine(control: FakeControl) -> Self {
        let dir = TempDir::new().unwrap();
        let mut bed = Self {
            control: Arc::new(control),
            engine: Arc::new(FakeEngine::default()),
            client: Client::new(dir.path().join("docker.sock")),
            engine_socket: dir.path().join("engine.sock"),
            cancel: CancellationToken::new(),
            tasks: JoinSet::new(),
            dir,
        };
        bed.start_server();
        bed
    }

    fn start_server(&mut self) {
        let listener = UnixListener::bind(self.client.socket()).unwrap();
        let config = EngineConfig {
            socket: self.engine_socket.clone(),
            swarmnet_version: "0.1.0".to_owned(),
            remote_containers: RemoteContainers::HostCallers,
            exec_records: self.dir.path().join("execs"),
        };
        self.tasks.spawn(serve(listener, self.control.clone(), config, self.cancel.clone()));
    }

    fn start_engine(&mut self) {
        let listener = UnixListener::bind(&self.engine_socket).unwrap();
        self.tasks.spawn(self.engine.clone().serve(listener, self.cancel.clone()));
    }

    async fn restart(&mut self) {
        self.end_tasks().await;
        std::fs::remove_file(self.client.socket()).unwrap();
        std::fs::remove_file(&self.engine_socket).unwrap();
        self.cancel = CancellationToken::new();
        self.start_server();
        self.start_engine();
    }

    /// Ends the server and waits for it.
    async fn stop(mut self) {
        self.end_tasks().await;
    }

    async fn end_tasks(&mut self) {
        self.cancel.cancel();
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        tokio::time::timeout(DEADLINE, ended).await.expect("the server ends when cancelled");
    }
}
