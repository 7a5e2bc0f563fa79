//! Node inside a swarm: runs agent and manager, and keeps their certificate and list of managers up
//! to date.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use swarmnet_manager::forward::join_raft;
use swarmnet_manager::store::Change;
use swarmnet_manager::{ManagerConfig, NodeProbe, raft};
use swarmnet_model::{CallError, Code, Role};
use swarmnet_proto::transport::TlsContext;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::agent_role::{AgentParts, AgentRole, Agents, ManagerAddresses};
use super::device_address::DeviceAddress;
use super::file::NodeFile;
use super::identity::IdentityFiles;
use super::manager_role::ManagerRole;
use super::renewal::{Renewal, keep_renewed};
use crate::clock::SystemClock;
use crate::files;

/// Longest wait for manager or agent to end. A hanging part is abandoned; the kernel's state stays
/// in any case.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Longest wait for a new node's first session before answering the user.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Longest wait for a new manager's vote before answering the user.
const VOTE_TIME: Duration = Duration::from_secs(10);
/// Longest wait for the other managers to confirm this manager's membership.
const CONFIRM_TIME: Duration = Duration::from_secs(1);

/// Running node.
pub(crate) struct Member {
    probe: NodeProbe,
    files: IdentityFiles,
    pub(crate) tls: TlsContext,
    pub(crate) file: NodeFile,
    agent: Arc<dyn AgentRole>,
    manager: Option<ManagerRole>,
    /// Role in the certificate.
    certified: watch::Sender<Role>,
    /// Current role of this node; follows `certified`.
    acting: Role,
    /// True until the user gives the unlock key: the manager cannot start, and the agent has no
    /// session.
    pub(crate) is_locked: bool,
    /// Reason why the manager does not run although it should.
    pub(crate) manager_error: Option<String>,
    background: JoinSet<()>,
    stop: CancellationToken,
}

impl Member {
    /// Starts the manager if the certificate says so, then the agent. A manager that cannot start
    /// does not stop the agent; it is started again later.
    ///
    /// # Errors
    /// Errors of the agent, and with `bootstrap` also of the manager: the cluster was then not
    /// created.
    pub(crate) async fn start(
        files: IdentityFiles,
        tls: TlsContext,
        file: NodeFile,
        agents: &dyn Agents,
        bootstrap: Option<Vec<Change>>,
    ) -> anyhow::Result<Self> {
        let founding = bootstrap.is_some();
        let (mut manager, mut manager_error, mut file) = (None, None, file);
        let acting = tls.role();
        let is_locked = files.is_locked()?;
        if acting == Role::Worker {
            files.set_unlock_key(None)?;
        } else if !is_locked {
            match start_manager(&files, &tls, &mut file, bootstrap, agents.probe()).await {
                Ok(running) => manager = Some(running),
                Err(error) if founding => return Err(error),
                Err(error) => manager_error = Some(report(&error)),
            }
        }
        let parts = AgentParts {
            tls: tls.clone(),
            managers: file.managers.clone(),
            advertise: file.advertise.map(|addr| addr.ip()),
            data_path: file.data_path,
        };
        let agent = match agents.start(parts).await {
            Ok(agent) => agent,
            Err(error) => {
                if let Some(manager) = manager {
                    manager.stop().await;
                }
                return Err(error);
            }
        };
        let mut member = Self {
            probe: agents.probe(),
            files,
            tls,
            file,
            agent,
            manager,
            certified: watch::Sender::new(acting),
            acting,
            is_locked,
            manager_error,
            background: JoinSet::new(),
            stop: CancellationToken::new(),
        };
        if !is_locked {
            member.supply();
        }
        Ok(member)
    }

    /// Starts the manager after the keys were unlocked.
    ///
    /// # Errors
    /// The identity files cannot be used.
    pub(crate) async fn unlocked(&mut self) -> anyhow::Result<()> {
        let identity = self.files.load()?.context("the node's certificate is gone")?;
        self.tls.replace(&identity)?;
        self.is_locked = false;
        // The node may have been demoted just before it was locked.
        self.certified.send_replace(self.tls.role());
        self.supply();
        if self.tls.role() == Role::Manager {
            self.retry_manager().await;
        }
        Ok(())
    }

    /// Starts the renewal of the certificate, and the update of the stored list of managers.
    fn supply(&mut self) {
        let addresses = watch::Sender::new(self.file.managers.clone());
        let renewal = Renewal {
            tls: self.tls.clone(),
            files: self.files.clone(),
            managers: addresses.subscribe(),
            certificate_command: self.agent.certificate_command(),
            certified: self.certified.clone(),
        };
        self.background.spawn(keep_renewed(renewal, self.stop.clone()));
        let keeping = keep_managers(
            self.files.state_dir().to_owned(),
            self.file.clone(),
            self.agent.managers(),
            addresses,
            self.stop.clone(),
        );
        self.background.spawn(keeping);
    }

    pub(crate) fn agent(&self) -> &Arc<dyn AgentRole> {
        &self.agent
    }

    pub(crate) fn manager(&self) -> Option<&ManagerRole> {
        self.manager.as_ref()
    }

    /// Waits for the first session, so that the node is ready when the user asks for its state, and
    /// for a new manager's vote: before, the swarm cannot do without the manager that admitted this
    /// one.
    pub(crate) async fn settle(&self) {
        let _ready = timeout(SETTLE_TIME, self.agent.ready()).await;
        if let Some(role) = &self.manager
            && !role.manager().await_vote(VOTE_TIME).await
        {
            tracing::warn!(
                "this manager does not vote yet; the swarm cannot rely on it for the quorum until \
                 it does"
            );
        }
    }

    pub(crate) fn lacks_manager(&self) -> bool {
        let works = self.manager.as_ref().is_some_and(|role| !role.manager().has_failed());
        self.acting == Role::Manager && !works && !self.is_locked
    }

    /// Returns whether the host has a new address that this node does not use yet.
    pub(crate) fn has_moved(&mut self) -> bool {
        self.file.refresh_addresses(self.files.state_dir());
        self.file.moved_here().is_some()
    }

    /// Returns when the certificate has another role than the node.
    pub(crate) fn other_role(&self) -> impl Future<Output = ()> + Send + 'static {
        let (mut certified, acting) = (self.certified.subscribe(), self.acting);
        async move {
            if certified.wait_for(|role| *role != acting).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Takes on the role in the certificate: starts the manager, which joins Raft, or stops it and
    /// removes its data. The agent and its tasks are not affected.
    pub(crate) async fn change_role(&mut self) {
        self.acting = *self.certified.borrow();
        tracing::info!(role = self.acting.as_str(), "this node's role changed");
        if self.acting == Role::Manager {
            return self.retry_manager().await;
        }
        if let Some(manager) = self.manager.take() {
            bounded("manager", manager.stop()).await;
        }
        self.manager_error = None;
        self.learn_managers();
        if let Err(error) = self.files.set_unlock_key(None) {
            tracing::error!(
                error = format!("{error:#}"),
                "cannot unseal the keys of this worker; they still need the unlock key after a \
                 restart"
            );
        }
        self.forget_manager();
    }

    /// Removes a worker's Raft log once its session confirms the role. The certificate alone is not
    /// enough: it may come from a manager that lags behind, and a majority may need the log.
    pub(crate) fn forget_manager(&mut self) {
        let certificate_command =
            self.agent.certificate_command().borrow().as_ref().map(|command| command.role);
        let state_dir = self.files.state_dir();
        if (self.acting, certificate_command) != (Role::Worker, Some(Role::Worker))
            || (self.file.raft_id.is_none() && !raft::has_log(state_dir))
        {
            return;
        }
        let removed = files::remove(&state_dir.join("raft"))
            .and_then(|()| self.file.change(state_dir, |file| file.raft_id = None));
        match removed {
            Ok(()) => tracing::info!("the Raft log of this worker is removed"),
            Err(error) => tracing::error!(
                %error,
                "cannot remove the manager state from disk; trying again"
            ),
        }
    }

    /// Updates the managers in memory; `keep_managers` updates the file.
    fn learn_managers(&mut self) {
        let heard: Vec<String> =
            self.agent.managers().borrow().iter().map(|(_, addr)| addr.clone()).collect();
        if !heard.is_empty() {
            self.file.managers = heard;
        }
    }

    /// Starts the failed manager again.
    pub(crate) async fn retry_manager(&mut self) {
        if let Some(failed) = self.manager.take() {
            if let Some(reason) = failed.manager().failure() {
                let error = format!("{:#}", anyhow::Error::from_boxed(reason));
                tracing::error!(error, "the manager failed; restarting it");
            }
            bounded("manager", failed.stop()).await;
        }
        self.learn_managers();
        match start_manager(&self.files, &self.tls, &mut self.file, None, Arc::clone(&self.probe))
            .await
        {
            Ok(manager) => (self.manager, self.manager_error) = (Some(manager), None),
            Err(error) => self.manager_error = Some(report(&error)),
        }
    }

    /// Stops manager and agent; containers, links and maps stay.
    pub(crate) async fn stop(mut self) {
        self.end_background().await;
        let agent = Arc::clone(&self.agent);
        bounded("agent", agent.stop()).await;
        if let Some(manager) = self.manager.take() {
            bounded("manager", manager.stop()).await;
        }
    }

    /// Stops manager and agent, and removes this node's tasks and networks from the engine.
    ///
    /// # Errors
    /// The parts that could not be removed; manager and agent have stopped nevertheless.
    pub(crate) async fn leave(mut self) -> anyhow::Result<()> {
        self.end_background().await;
        let agent = Arc::clone(&self.agent);
        let left = agent.leave().await;
        if let Some(manager) = self.manager.take() {
            bounded("manager", manager.stop()).await;
        }
        left
    }

    async fn end_background(&mut self) {
        self.stop.cancel();
        while self.background.join_next().await.is_some() {}
    }
}

async fn start_manager(
    files: &IdentityFiles,
    tls: &TlsContext,
    file: &mut NodeFile,
    bootstrap: Option<Vec<Change>>,
    probe: NodeProbe,
) -> anyhow::Result<ManagerRole> {
    let state_dir = files.state_dir();
    // A worker without an advertise address follows its route, and so does such a manager while its old address exists.
    let has_moved =
        |place: &DeviceAddress| file.own_control_addr().is_some_and(|own| own.ip() != place.addr);
    if file.advertise.is_none()
        && (file.raft_id.is_none() || file.place.as_ref().is_some_and(has_moved))
    {
        file.change(state_dir, |file| file.place = None)?;
        file.refresh_addresses(state_dir);
    }
    let own = file.own_control_addr().context("no advertise address is known")?.to_string();
    if let Some(own) = file.translated_manager() {
        tls.set_own_manager(own);
    }
    let raft_id = match file.raft_id {
        Some(first) if bootstrap.is_some() => first,
        Some(_) | None => place_in_raft(state_dir, tls, file, &own).await?,
    };
    let config = ManagerConfig {
        state_dir: state_dir.to_owned(),
        node_id: tls.node_id(),
        raft_id,
        cluster_id: tls.cluster_id(),
        advertise_addr: own,
        tls: tls.clone(),
        lock: files.lock(),
        clock: Arc::new(SystemClock),
        probe,
        judge: swarmnet_diagnostics::swarm::JUDGE,
        bootstrap,
    };
    ManagerRole::start(config, files.clone(), file.listening()).await
}

/// Returns this manager's Raft id. A manager that was offline asks the others first: they may have
/// demoted it or continued without it, and with its old log it would disturb them.
async fn place_in_raft(
    state_dir: &std::path::Path,
    tls: &TlsContext,
    file: &mut NodeFile,
    own: &str,
) -> anyhow::Result<u64> {
    let given = match file.raft_id {
        None => join_raft(tls, &file.managers, own, None).await?,
        // Without its log the manager must not vote with its old id: it may have confirmed writes
        // that only its log held.
        Some(known) if !raft::has_log(state_dir) => {
            let given = join_raft(tls, &file.managers, own, Some(known)).await;
            given.context(
                "the Raft log is lost: this manager is waiting to rejoin the others. If they are lost, \
                 too, restore a backup",
            )?
        }
        Some(known) => match ask_others(tls, &file.managers, own).await {
            Some(Err(error)) => {
                let error = anyhow::Error::new(error);
                return Err(error.context("the other managers continue without this one"));
            }
            // The manager was promoted again while offline: its log belongs to its old membership.
            // Ids only grow; a smaller id comes from a manager that lags behind.
            Some(Ok(given)) if given > known => {
                files::remove(&state_dir.join("raft"))?;
                given
            }
            // Without an answer the manager starts, because the others may be offline, too.
            Some(Ok(_)) | None => return Ok(known),
        },
    };
    file.change(state_dir, |file| file.raft_id = Some(given))?;
    Ok(given)
}

/// Asks all other managers at once for this manager's Raft id; `None` if none gives an id or refuses in time. An id
/// counts more than a refusal, because it comes from a manager with a leader that knows this one.
async fn ask_others(
    tls: &TlsContext,
    managers: &[String],
    own: &str,
) -> Option<Result<u64, CallError>> {
    let mut asked = JoinSet::new();
    for manager in managers.iter().filter(|addr| *addr != own).cloned() {
        let (tls, own) = (tls.clone(), own.to_owned());
        asked.spawn(async move { join_raft(&tls, &[manager], &own, None).await });
    }
    let mut refusal = None;
    let given = async {
        while let Some(answer) = asked.join_next().await {
            match answer {
                Ok(Ok(given)) => return Some(given),
                Ok(Err(error)) if error.code == Code::PermissionDenied => refusal = Some(error),
                Ok(Err(_)) => {}
                Err(error) => tracing::error!(
                    %error,
                    "a request to a manager was interrupted; waiting for the other managers"
                ),
            }
        }
        None
    };
    let given = timeout(CONFIRM_TIME, given).await.unwrap_or(None);
    given.map(Ok).or_else(|| refusal.map(Err))
}

fn report(error: &anyhow::Error) -> String {
    let text = format!("{error:#}");
    tracing::error!(error = %text, "the manager of this node cannot start; trying again");
    text
}

/// Writes the list of managers to disk after every change.
async fn keep_managers(
    state_dir: PathBuf,
    mut file: NodeFile,
    mut heard: watch::Receiver<ManagerAddresses>,
    addresses: watch::Sender<Vec<String>>,
    stop: CancellationToken,
) {
    loop {
        let managers: Vec<String> =
            heard.borrow_and_update().iter().map(|(_, addr)| addr.clone()).collect();
        if !managers.is_empty() && managers != file.managers {
            if let Err(error) = file.change(&state_dir, |file| file.managers.clone_from(&managers))
            {
                tracing::warn!(
                    %error,
                    "cannot store the list of managers; a restarted daemon may use an older list"
                );
            }
            addresses.send_replace(managers);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            changed = heard.changed() => if changed.is_err() { return },
        }
    }
}

async fn bounded(what: &'static str, ending: impl Future<Output = ()>) {
    if timeout(STOP_TIMEOUT, ending).await.is_err() {
        tracing::warn!(
            role = what,
            "a role of this node did not stop in time; continuing without waiting for it"
        );
    }
}
