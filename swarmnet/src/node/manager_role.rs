//! Manager on this node: the control port with the `Manager` behind it.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context;
use swarmnet_manager::{Manager, ManagerConfig};
use swarmnet_proto::transport::serve;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::calls;
use super::identity::IdentityFiles;
use super::locking::keep_locked;
use super::renewal::{keep_alive, revive};
use super::{pushed_images, task_api};

/// Running manager with its control port.
pub(crate) struct ManagerRole {
    manager: Arc<Manager>,
    stop: CancellationToken,
    serving: JoinSet<()>,
}

impl ManagerRole {
    /// Binds the port, then starts the manager, so that a port in use has no side effects.
    ///
    /// # Errors
    /// The port is in use, or the manager's files cannot be used.
    pub(crate) async fn start(
        config: ManagerConfig,
        files: IdentityFiles,
        listen: SocketAddr,
    ) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(listen)
            .await
            .with_context(|| format!("listening on {listen} for other nodes"))?;
        let (tls, own) = (config.tls.clone(), config.advertise_addr.clone());
        let manager = Arc::new(Manager::start(config).await?);
        revive(&manager, &tls, &files);
        let stop = CancellationToken::new();
        let routes = manager
            .routes()
            .add_service(task_api::service(&manager, tls.clone()))
            .add_service(pushed_images::service(&manager, tls.clone()));
        let served = serve(listener, tls.clone(), routes, stop.clone());
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            if let Err(error) = served.await {
                tracing::error!(
                    %error,
                    "the control port has failed; other nodes cannot reach this manager until it \
                     restarts"
                );
            }
        });
        serving.spawn(calls::run(Arc::clone(&manager), own, stop.clone()));
        serving.spawn(keep_alive(Arc::clone(&manager), tls, files.clone(), stop.clone()));
        serving.spawn(keep_locked(Arc::clone(&manager), files, stop.clone()));
        Ok(Self { manager, stop, serving })
    }

    pub(crate) fn manager(&self) -> &Arc<Manager> {
        &self.manager
    }

    /// Stops the port and the manager together, because the port's open streams end only with the
    /// manager.
    pub(crate) async fn stop(mut self) {
        self.stop.cancel();
        let serving = async { while self.serving.join_next().await.is_some() {} };
        tokio::join!(serving, self.manager.stop());
    }
}
