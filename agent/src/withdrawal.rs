//! Withdraws this node's tasks from all load balancers before the host or the engine stops, and ends that afterwards.
//!
//! The managers must learn which tasks have ended before the withdrawal ends, or clients would be sent to these
//! tasks again. So the withdrawal lasts across a reboot, by an empty file.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::TaskId;
use swarmnet_model::node::host_network::StoppingPart;
use swarmnet_model::view::{BackendState, backends};
use swarmnet_proto::v1;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::engine::ContainerState;
use crate::health::Checkup;
use crate::managers::{Client, KnownManagers};

const MARKER_FILE: &str = "agent/stopping";
/// Longest delay of a shutdown by managers that do not answer.
const MANAGERS_TIMEOUT: Duration = Duration::from_secs(4);
/// Time for connections that have just been opened to reach their tasks.
const LINGER: Duration = Duration::from_millis(250);
/// Time after which an engine that has announced its stop is assumed to stay.
const ENGINE_STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest wait for the managers to confirm the ends of tasks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub struct Withdrawal {
    node: Checkup,
    managers: Arc<KnownManagers>,
    /// Last announced stop.
    announced: watch::Sender<Option<StoppingPart>>,
}

impl Withdrawal {
    /// Continues the withdrawal of an earlier daemon. This must precede the first session.
    pub(crate) fn open(node: Checkup, managers: Arc<KnownManagers>) -> Self {
        let withdrawal = Self { node, managers, announced: watch::Sender::default() };
        withdrawal.node.wiring.floating().report_stopping(withdrawal.marker().exists());
        withdrawal
    }

    /// Returns when the part may stop.
    pub async fn before_stop(&self, part: StoppingPart) {
        let ends_tasks =
            self.node.facts.borrow().as_ref().is_some_and(|facts| !facts.has_live_restore);
        let floating = self.node.wiring.floating();
        match part {
            StoppingPart::FloatingAddresses if !floating.list().is_empty() => {
                floating.hand_over().await
            }
            StoppingPart::Engine if ends_tasks => self.withdraw_tasks(part).await,
            StoppingPart::Host => _ = tokio::join!(self.withdraw_tasks(part), floating.hand_over()),
            StoppingPart::FloatingAddresses | StoppingPart::Engine => {}
        }
    }

    async fn withdraw_tasks(&self, part: StoppingPart) {
        self.announced.send_modify(|announced| *announced = (*announced).max(Some(part)));
        if let Err(error) = fs::write(self.marker(), "") {
            tracing::warn!(
                %error,
                "cannot store the marker of a shutdown; if the daemon restarts now, this node's \
                 tasks may get new connections again"
            );
        }
        self.node.wiring.floating().report_stopping(true);
        self.await_other_nodes().await;
    }

    async fn await_other_nodes(&self) {
        let request = |mut client: Client| async move {
            client.await_withdrawal(v1::WithdrawalRequest {}).await
        };
        match timeout(MANAGERS_TIMEOUT, self.managers.ask(MANAGERS_TIMEOUT, request)).await {
            Ok(Ok(_)) => sleep(LINGER).await,
            Ok(Err(_)) | Err(_) => {
                tracing::warn!(
                    "no manager has confirmed that this node's tasks are withdrawn; they may get \
                     new connections while they stop"
                )
            }
        }
    }

    /// Ends each withdrawal when the engine is back. Only the next daemon ends the withdrawal for a shutdown.
    pub(crate) async fn run(self) {
        let mut announced = self.announced.subscribe();
        loop {
            let part = *announced.borrow_and_update();
            tokio::select! {
                biased;
                _ = announced.changed() => continue,
                () = self.resume_after(part) => {}
            }
            // The sender lives as long as `self`.
            let _ = announced.changed().await;
        }
    }

    async fn resume_after(&self, part: Option<StoppingPart>) {
        let mut facts = self.node.facts.clone();
        match part {
            Some(StoppingPart::Host | StoppingPart::FloatingAddresses) => return,
            Some(StoppingPart::Engine) => {
                _ = timeout(ENGINE_STOP_TIMEOUT, facts.wait_for(Option::is_none)).await
            }
            None if self.marker().exists() => {}
            None => return,
        }
        let _ = facts.wait_for(Option::is_some).await;
        let _ = self.node.views.clone().wait_for(|received| received.is_complete()).await;
        let _ = timeout(REPORT_TIMEOUT, self.await_reports()).await;
        // A marker that stays only makes the next daemon repeat these steps.
        let _ = fs::remove_file(self.marker());
        self.node.wiring.floating().report_stopping(false);
    }

    /// Waits until each task that would get clients again has a running container.
    async fn await_reports(&self) {
        for task in self.withdrawn_tasks() {
            while self.withdrawn_tasks().contains(&task) && !self.is_running(&task).await {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn withdrawn_tasks(&self) -> Vec<TaskId> {
        let received = self.node.views.borrow().clone();
        let own = backends(&received.view).filter(|backend| backend.node_id == received.node_id);
        let withdrawn = own
            .filter(|backend| backend.state == BackendState::Down && backend.service_id.is_some());
        withdrawn.map(|backend| backend.task_id.clone()).collect()
    }

    async fn is_running(&self, task: &TaskId) -> bool {
        let container = self.node.reporter.status(task).and_then(|status| status.container);
        let Some(container) = container else { return false };
        let found = self.node.engine.container(&container.container_id).await.ok().flatten();
        found.is_some_and(|found| matches!(found.state, ContainerState::Running { .. }))
    }

    fn marker(&self) -> PathBuf {
        self.node.state_dir.join(MARKER_FILE)
    }
}
