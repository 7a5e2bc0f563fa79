//! One manager of a swarm in this process: Raft on disk, gRPC with mutual TLS.

use std::sync::Arc;

use swarmnet_manager::encryption::autolock::Autolock;
use swarmnet_manager::judge::Judge;
use swarmnet_manager::store::Change;
use swarmnet_manager::{Manager, ManagerConfig};
use swarmnet_model::{Cluster, NodeId, Role};
use swarmnet_proto::transport::{TlsContext, serve};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::authority::{MachineClock, identity};

/// A place for a manager: an address, a certificate and a directory.
pub(crate) struct Place {
    pub(crate) id: String,
    pub(crate) addr: String,
    pub(crate) tls: TlsContext,
    listener: TcpListener,
    files: TempDir,
}

impl Place {
    pub(crate) async fn new(cluster: &Cluster, id: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self {
            id: id.to_owned(),
            addr: listener.local_addr().unwrap().to_string(),
            tls: identity(cluster, id, Role::Manager),
            listener,
            files: tempfile::tempdir().unwrap(),
        }
    }

    /// Starts the manager; the first one of a swarm brings what is known in it.
    pub(crate) async fn start(
        self,
        cluster: &Cluster,
        raft_id: u64,
        bootstrap: Option<Vec<Change>>,
    ) -> Host {
        let manager = Manager::start(ManagerConfig {
            probe: Arc::new(|_| true),
            judge: Judge::SILENT,
            lock: Autolock::default(),
            state_dir: self.files.path().to_owned(),
            node_id: NodeId::from_text(&self.id),
            raft_id,
            cluster_id: cluster.id.clone(),
            advertise_addr: self.addr.clone(),
            tls: self.tls.clone(),
            clock: Arc::new(MachineClock),
            bootstrap,
        })
        .await
        .unwrap();
        let (stop, mut serving) = (CancellationToken::new(), JoinSet::new());
        let served = serve(self.listener, self.tls, manager.routes(), stop.clone());
        serving.spawn(async move { served.await.unwrap() });
        Host { manager, addr: self.addr, stop, serving, _files: self.files }
    }
}

/// A manager that runs.
pub(crate) struct Host {
    pub(crate) manager: Manager,
    pub(crate) addr: String,
    stop: CancellationToken,
    serving: JoinSet<()>,
    _files: TempDir,
}

impl Host {
    pub(crate) async fn stop(mut self) {
        self.manager.stop().await;
        self.stop.cancel();
        while self.serving.join_next().await.is_some() {}
    }
}
