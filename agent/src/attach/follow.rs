//! Keeps the managers' attachments of this node equal to the engine's containers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use swarmnet_model::view::{Backend, NodeView};
use swarmnet_model::{AttachCall, NodeId, TaskId};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::attacher::{NetworkAttacher, ask};
use super::plan::{Action, plan};
use crate::engine::{Engine, EngineError};
use crate::managers::received_view::ReceivedView;
use crate::wiring::TaskNetworks;
use crate::wiring::task_networks::{networks_of_plain_containers, standalone_containers};

/// Period of a full check, even without an event.
const SAFETY_PERIOD: Duration = Duration::from_secs(10);
/// Time after which an attachment without a container is released: the API request may have been
/// cancelled while the engine was still creating the container.
const UNSEEN_MAX: Duration = Duration::from_secs(60);

/// Compares attachments with containers after every change.
pub(crate) struct AttachmentFollower {
    node_id: NodeId,
    engine: Arc<dyn Engine>,
    attacher: NetworkAttacher,
    views: watch::Receiver<ReceivedView>,
    /// Changes with every event of a standalone container.
    events: watch::Receiver<u64>,
    /// Time since which each attachment has no container.
    unseen: BTreeMap<TaskId, Instant>,
    /// True if a container may have left its resolv.conf behind.
    has_left_files: bool,
}

impl AttachmentFollower {
    pub(crate) fn new(
        node_id: NodeId,
        engine: Arc<dyn Engine>,
        attacher: NetworkAttacher,
        events: watch::Receiver<u64>,
    ) -> Self {
        Self {
            node_id,
            engine,
            views: attacher.views.clone(),
            attacher,
            events,
            unseen: BTreeMap::new(),
            has_left_files: true,
        }
    }

    /// Runs until cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        tokio::select! {
            () = self.follow() => {}
            () = stop.cancelled() => {}
        }
    }

    async fn follow(&mut self) {
        let mut safety = interval(SAFETY_PERIOD);
        safety.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut leases = self.attacher.leases.changes();
        let mut seen: Option<Vec<Backend>> = None;
        loop {
            // A separate statement, because the borrow is a read lock.
            let view = Arc::clone(&self.views.borrow_and_update().view);
            let present: Vec<Backend> =
                standalone_containers(&view, &self.node_id).cloned().collect();
            if seen.as_ref() != Some(&present) {
                if let Err(error) = self.pass(&view).await {
                    debug!(%error, "failed to check standalone containers");
                }
                seen = Some(present);
            }
            tokio::select! {
                changed = self.views.changed() => if changed.is_err() { return },
                changed = self.events.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    seen = None;
                }
                _ = leases.changed() => seen = None,
                _ = safety.tick() => seen = None,
            }
        }
    }

    /// Removes the resolv.conf files that no container mounts. An attachment may end before its
    /// container, which then still needs the file for its next start.
    async fn remove_left_files(&self) -> io::Result<()> {
        let files = self.attacher.files()?;
        let mut left = files.all()?;
        // Read after the files: a new request holds its lease before it writes its file.
        let held = self.attacher.leases.ids();
        let view = Arc::clone(&self.views.borrow().view);
        let attached = standalone_containers(&view, &self.node_id).map(|backend| &backend.task_id);
        for id in attached.chain(&held) {
            left.remove(&files.path(id.as_str()));
        }
        let mounted = self.engine.mounted(&left).await.map_err(io::Error::other)?;
        left.difference(&mounted).try_for_each(fs::remove_file)
    }

    async fn pass(&mut self, view: &Arc<NodeView>) -> Result<(), EngineError> {
        if self.has_left_files {
            match self.remove_left_files().await {
                Ok(()) => self.has_left_files = false,
                Err(error) => debug!(%error, "failed to delete the files of removed containers"),
            }
        }
        if standalone_containers(view, &self.node_id).next().is_none() {
            self.unseen.clear();
            return Ok(());
        }
        self.restore_networks(view).await;
        let names: Vec<String> =
            networks_of_plain_containers(view, &self.node_id).into_iter().collect();
        // Read before asking the engine: a request that ends during the engine's answer may connect
        // its container too late to be in the answer.
        let mut held = self.attacher.leases.ids();
        let containers = self.engine.standalone_containers(&names).await?;
        // Read again afterwards: a new request may have received an address that a listed container
        // had before.
        held.extend(self.attacher.leases.ids());
        let actions = plan(view, &self.node_id, &containers, &held);
        self.unseen.retain(|id, _| actions.contains(&Action::Unseen(id.clone())));
        for action in actions {
            match action {
                Action::Tell(call) => self.tell(&call).await,
                Action::Unseen(id) => self.unseen(id).await,
            }
        }
        if containers.iter().any(|container| container.is_on_ports_bridge) {
            self.restore_ports_bridge().await;
        }
        Ok(())
    }

    async fn unseen(&mut self, id: TaskId) {
        let since = *self.unseen.entry(id.clone()).or_insert_with(Instant::now);
        if since.elapsed() >= UNSEEN_MAX {
            self.tell(&AttachCall::Detach { id, from: None }).await;
        }
    }

    /// Sends a call to the managers; the next pass repeats a failed call.
    async fn tell(&mut self, call: &AttachCall) {
        match ask(&self.attacher.managers, call).await {
            Ok(_) => {
                if let AttachCall::Detach { id, from: None } = call {
                    info!(attachment.id = %id, "container gone, attachment released");
                    self.attacher.wiring.release(id).await;
                    self.has_left_files = true;
                }
            }
            Err(error) => debug!(%error, "failed to report a standalone container to the managers"),
        }
    }

    /// Creates engine networks again that were removed while their containers were stopped.
    async fn restore_networks(&self, view: &Arc<NodeView>) {
        for backend in standalone_containers(view, &self.node_id) {
            let (id, attachments) = (&backend.task_id, &backend.attachments);
            let Ok(networks) = self.attacher.wiring.attach(id, attachments, view, false).await
            else {
                continue;
            };
            self.restore(&networks).await;
        }
    }

    /// Creates the bridge for published ports again if it was removed while its containers were stopped.
    async fn restore_ports_bridge(&self) {
        if !self.attacher.engine_networks.has_ports_bridge()
            && let Err(error) = self.attacher.engine_networks.ensure_ports_bridge().await
        {
            debug!(%error, "failed to create the bridge for published ports");
        }
    }

    async fn restore(&self, networks: &TaskNetworks) {
        if self.attacher.engine_networks.lacks(networks)
            && let Err(error) = self.attacher.engine_networks.ensure(networks).await
        {
            debug!(%error, "failed to create engine networks for standalone containers");
        }
    }
}
