//! State machine of the node: outside a swarm, joining, or a member. A single task owns the state, handles requests
//! in turn and publishes the status through a watch channel.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use swarmnet_engine_api::{InitRequest, JoinRequest, RestoreRequest};
use swarmnet_model::limits::JOIN_TIMEOUT;
use swarmnet_model::{CallError, Clock, Code, NodeId, SecretText};
use swarmnet_proto::transport::TlsContext;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::advertise::{self, NodeAddresses, UserAddresses};
use super::agent_role::Agents;
use super::file::NodeFile;
use super::force_new_cluster::{continue_alone, has_majority};
use super::identity::IdentityFiles;
use super::join::{JoinPlan, JoinedSwarm};
use super::member::Member;
use super::pending_join::PendingJoin;
use super::request::{Answer, Request};
use super::status::{Status, inside, joining, outside};
use super::{checks, init, interfaces, join, leave, locking, restore, staged, texts};
use crate::clock::SystemClock;
use crate::engine;

/// Period of the check for a failed manager, and for a new address or name of the host.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Relation of the node to a swarm.
enum Membership {
    Outside,
    Joining(JoinAttempt),
    Inside(Box<Member>),
}

/// Join in progress; continues in the background after its caller was answered.
struct JoinAttempt {
    remotes: Vec<String>,
    addresses: NodeAddresses,
    reply: Option<Answer<()>>,
    answer_by: Instant,
}

/// State machine of the node.
pub(crate) struct Node {
    files: IdentityFiles,
    engine_socket: PathBuf,
    agents: Arc<dyn Agents>,
    membership: Membership,
    /// Join in progress, at most one; `membership` has its details.
    attempt: JoinSet<Result<JoinedSwarm, CallError>>,
    /// Reason why the stored membership cannot be resumed.
    error: Option<String>,
    requests: mpsc::Receiver<Request>,
    status: watch::Sender<Status>,
}

impl Node {
    /// Creates a node; [`Self::resume`] loads the stored membership.
    pub(crate) fn new(
        state_dir: PathBuf,
        engine_socket: PathBuf,
        agents: Arc<dyn Agents>,
    ) -> (Self, mpsc::Sender<Request>, watch::Receiver<Status>) {
        // Clients send a request at a time; a few may wait.
        let (requests_tx, requests_rx) = mpsc::channel(16);
        let (status_tx, status_rx) = watch::channel(outside(None));
        let node = Self {
            files: IdentityFiles::new(state_dir),
            engine_socket,
            agents,
            membership: Membership::Outside,
            attempt: JoinSet::new(),
            error: None,
            requests: requests_rx,
            status: status_tx,
        };
        (node, requests_tx, status_rx)
    }

    /// Resumes the stored membership, if any. An error becomes part of the status.
    pub(crate) async fn resume(&mut self) {
        let resumed = match self.stored().await {
            Ok(Some(member)) => {
                self.membership = Membership::Inside(Box::new(member));
                self.error = None;
                Ok(())
            }
            Ok(None) => self.resume_join(),
            Err(error) => Err(error),
        };
        if let Err(error) = resumed {
            let text = format!("{error:#}");
            tracing::error!(
                error = %text,
                "the stored membership cannot be restored; trying again"
            );
            self.error = Some(text);
        }
        self.publish();
    }

    async fn stored(&self) -> anyhow::Result<Option<Member>> {
        // The file is written last when a membership begins, and removed first when it ends.
        let state_dir = self.files.state_dir();
        let Some(mut file) = NodeFile::load(state_dir)? else { return Ok(None) };
        file.follow(state_dir);
        // A crash may have left this file, which contains a token.
        PendingJoin::remove(state_dir)?;
        let identity = match self.files.is_locked()? {
            true => self.files.stand_in()?,
            false => self.files.load()?.context("the node's certificate is gone")?,
        };
        let tls = TlsContext::new(&identity)?;
        let files = self.files.clone();
        Ok(Some(Member::start(files, tls, file, self.agents.as_ref(), None).await?))
    }

    /// Continues a join that a restart has interrupted.
    fn resume_join(&mut self) -> anyhow::Result<()> {
        let pending = PendingJoin::load(self.files.state_dir())?;
        let Some(PendingJoin { request, key_pem }) = pending else { return Ok(()) };
        let (plan, addresses) = join::plan(&request, Some(&key_pem))?;
        self.begin_join(plan, addresses, None);
        Ok(())
    }

    /// Handles requests until `stop`, then stops manager and agent.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut changes = interfaces::Changes::watch();
        loop {
            let answer_by = self.answer_by();
            let other_role = self.other_role();
            tokio::select! {
                () = stop.cancelled() => break,
                Some(request) = self.requests.recv() => self.serve(request).await,
                Some(ended) = self.attempt.join_next() => match ended {
                    Ok(result) => self.joined(result).await,
                    Err(error) => tracing::error!(
                        %error,
                        "the attempt to join was interrupted; this node has not joined the swarm"
                    ),
                },
                () = until(answer_by) => self.answer_late(),
                () = other_role => self.change_role().await,
                () = changes.wait(POLL_INTERVAL) => if !self.supervise(&mut changes).await { continue },
            }
            self.publish();
        }
        self.attempt.shutdown().await;
        self.stop_member().await;
    }

    async fn stop_member(&mut self) {
        if let Membership::Inside(member) =
            std::mem::replace(&mut self.membership, Membership::Outside)
        {
            member.stop().await;
        }
    }

    async fn serve(&mut self, request: Request) {
        match request {
            Request::Init(request, reply) => {
                self.answer(reply, async |node| node.init(&request).await).await
            }
            Request::Restore(request, reply) => {
                self.answer(reply, async |node| node.restore(*request).await).await
            }
            Request::Join(request, reply) => self.join(&request, reply).await,
            Request::EnterStaged(staged, reply) => {
                self.answer(reply, async |node| node.enter_staged(&staged).await).await
            }
            Request::Unlock(key, reply) => {
                self.answer(reply, async |node| node.unlock(&key).await).await
            }
            Request::Leave { force, reply } => {
                self.answer(reply, async |node| node.leave(force).await).await
            }
        }
    }

    /// Publishes the status before the answer, so that the caller reads the new status.
    async fn answer<T>(
        &mut self,
        reply: Answer<T>,
        work: impl AsyncFnOnce(&mut Self) -> Result<T, CallError>,
    ) {
        let answer = work(self).await;
        self.publish();
        // A dropped receiver means that the caller has gone.
        let _ = reply.send(answer);
    }

    async fn enter_staged(&mut self, directory: &Path) -> Result<(), CallError> {
        if matches!(self.membership, Membership::Outside) {
            let moved = staged::move_in(directory, self.files.state_dir());
            moved.map_err(|error| CallError::api(Code::Internal, error.to_string()))?;
            self.resume().await;
        }
        Ok(())
    }

    async fn init(&mut self, request: &InitRequest) -> Result<NodeId, CallError> {
        checks::init(request, SystemClock.now())?;
        // Outside a swarm, `--force-new-cluster` is an ordinary init.
        if request.force_new_cluster && matches!(self.membership, Membership::Inside(_)) {
            return self.go_on_alone(request).await;
        }
        self.require_outside().await?;
        let addresses = init::addresses(request)?;
        self.forget();
        let agents = self.agents.as_ref();
        let created = init::create_swarm(&self.files, request, &addresses, agents).await;
        self.enter_created(created).await
    }

    /// Restores a swarm from a backup with this node as its leader. The swarm's other nodes find this node.
    async fn restore(&mut self, request: RestoreRequest) -> Result<NodeId, CallError> {
        self.require_outside().await?;
        let given = UserAddresses { listen: "", advertise: &request.advertise_addr, data_path: "" };
        let addresses = advertise::for_init(given, &interfaces::known()?)?;
        self.forget();
        let (files, agents) = (self.files.clone(), self.agents.as_ref());
        let restored = restore::restore_swarm(files, request.tables, &addresses, agents).await;
        self.enter_created(restored).await
    }

    async fn enter_created(&mut self, member: anyhow::Result<Member>) -> Result<NodeId, CallError> {
        match member {
            Ok(member) => {
                member.settle().await;
                let id = member.tls.node_id();
                self.membership = Membership::Inside(Box::new(member));
                Ok(id)
            }
            Err(error) => {
                self.forget();
                Err(CallError::api(Code::Internal, format!("{error:#}")))
            }
        }
    }

    /// Handles `--force-new-cluster`: this manager continues without the lost managers.
    async fn go_on_alone(&mut self, request: &InitRequest) -> Result<NodeId, CallError> {
        if let Membership::Inside(member) = &self.membership
            && has_majority(member).await
        {
            return Err(texts::majority_is_there());
        }
        let asked = !request.advertise_addr.is_empty();
        if !asked && !request.data_path_addr.is_empty() {
            return Err(texts::data_path_without_address());
        }
        let chosen = asked.then(|| init::addresses(request)).transpose()?;
        let member = match std::mem::replace(&mut self.membership, Membership::Outside) {
            Membership::Inside(member) if member.is_locked => {
                self.membership = Membership::Inside(member);
                return Err(texts::locked());
            }
            Membership::Inside(member) if member.file.raft_id.is_some() => *member,
            other @ (Membership::Outside | Membership::Joining(_) | Membership::Inside(_)) => {
                self.membership = other;
                return Err(texts::no_manager_to_go_on());
            }
        };
        let fault = |error| CallError::api(Code::Internal, format!("{error:#}"));
        let started = continue_alone(member, &self.files, chosen, self.agents.as_ref()).await;
        let (member, changed) = started.map_err(|error| {
            self.error = Some(format!("{error:#}"));
            fault(error)
        })?;
        member.settle().await;
        let id = member.tls.node_id();
        self.membership = Membership::Inside(Box::new(member));
        changed.map(|()| id).map_err(fault)
    }

    async fn join(&mut self, request: &JoinRequest, reply: Answer<()>) {
        let planned = match self.require_outside().await {
            Ok(()) => join::plan(request, None),
            Err(error) => Err(error),
        };
        match planned {
            Err(error) => drop(reply.send(Err(error))),
            Ok((plan, addresses)) => {
                let pending = PendingJoin { request: request.clone(), key_pem: plan.key_pem() };
                if let Err(error) = pending.save(self.files.state_dir()) {
                    tracing::warn!(
                        %error,
                        "cannot store the request to join; this join will not resume after a \
                         restart"
                    );
                }
                self.begin_join(plan, addresses, Some(reply));
            }
        }
    }

    fn begin_join(&mut self, plan: JoinPlan, addresses: NodeAddresses, reply: Option<Answer<()>>) {
        let (remotes, answer_by) = (plan.remotes.clone(), Instant::now() + JOIN_TIMEOUT);
        self.error = None;
        self.attempt.spawn(plan.run(Arc::clone(&self.agents)));
        self.membership = Membership::Joining(JoinAttempt { remotes, addresses, reply, answer_by });
    }

    /// Handles the end of a join: a certificate, or a final refusal.
    async fn joined(&mut self, result: Result<JoinedSwarm, CallError>) {
        let Membership::Joining(joining) =
            std::mem::replace(&mut self.membership, Membership::Outside)
        else {
            return;
        };
        let result = match result {
            Ok(joined) => self.enter(joined, &joining.addresses).await,
            Err(error) => {
                self.forget();
                Err(error)
            }
        };
        match (&result, &joining.reply) {
            (Ok(()), _) => tracing::info!("this node has joined a swarm"),
            (Err(error), None) => {
                tracing::error!(%error, "the join has failed; this node stays outside the swarm");
                self.error = Some(error.to_string());
            }
            (Err(_), Some(_)) => {}
        }
        self.publish();
        if let Some(reply) = joining.reply {
            let _ = reply.send(result);
        }
    }

    async fn enter(&mut self, joined: JoinedSwarm, addrs: &NodeAddresses) -> Result<(), CallError> {
        match join::start_member(&self.files, joined, addrs, self.agents.as_ref()).await {
            Ok(member) => {
                member.settle().await;
                self.membership = Membership::Inside(Box::new(member));
                Ok(())
            }
            Err(error) => {
                self.forget();
                Err(CallError::api(Code::Internal, format!("{error:#}")))
            }
        }
    }

    /// Unlocks a locked manager and starts it.
    async fn unlock(&mut self, key: &SecretText) -> Result<(), CallError> {
        let member = match &mut self.membership {
            Membership::Inside(member) if member.is_locked => member,
            Membership::Outside | Membership::Joining(_) | Membership::Inside(_) => {
                return Err(texts::not_locked());
            }
        };
        locking::unlock(&self.files, key)?;
        let started = member.unlocked().await;
        started.map_err(|error| CallError::api(Code::Internal, format!("{error:#}")))?;
        member.settle().await;
        Ok(())
    }

    async fn leave(&mut self, force: bool) -> Result<(), CallError> {
        match &self.membership {
            Membership::Outside if self.error.is_none() => return Err(texts::not_in_a_swarm()),
            Membership::Inside(member) if !force && member.is_locked => {
                return Err(texts::leaving_locked());
            }
            Membership::Inside(member) if !force => leave::may_leave(member)?,
            Membership::Outside | Membership::Joining(_) | Membership::Inside(_) => {}
        }
        self.attempt.shutdown().await;
        self.error = None;
        match std::mem::replace(&mut self.membership, Membership::Outside) {
            Membership::Outside => {}
            Membership::Joining(joining) => {
                if let Some(reply) = joining.reply {
                    let _ = reply.send(Err(texts::not_in_a_swarm()));
                }
            }
            Membership::Inside(member) => {
                if let Err(error) = leave::resign(&member).await {
                    let error = format!("{error:#}");
                    tracing::warn!(
                        %error,
                        "cannot give up the manager role before leaving; the swarm counts this \
                         node as a manager until you run `docker node demote` for it on another \
                         one"
                    );
                }
                if let Err(error) = member.leave().await {
                    let error = format!("{error:#}");
                    tracing::warn!(
                        %error,
                        "cannot remove all of the swarm's resources; this node leaves anyway, and \
                         the rest stays on the host"
                    );
                }
            }
        }
        self.forget();
        tracing::info!("this node has left its swarm");
        Ok(())
    }

    fn forget(&self) {
        if let Err(error) = leave::remove_files(&self.files) {
            tracing::error!(
                %error,
                "cannot remove the swarm state from disk; some of its files stay in the state \
                 directory"
            );
        }
    }

    async fn require_outside(&self) -> Result<(), CallError> {
        match &self.membership {
            Membership::Outside if self.error.is_none() => {}
            Membership::Outside | Membership::Joining(_) | Membership::Inside(_) => {
                return Err(texts::already_in_a_swarm());
            }
        }
        match engine::ask(&self.engine_socket).await {
            engine::EngineState::InSwarm => {
                Err(CallError::api(Code::Unavailable, engine::in_swarm(&self.engine_socket)))
            }
            engine::EngineState::Ready { .. } | engine::EngineState::Away { .. } => Ok(()),
        }
    }

    fn answer_by(&self) -> Option<Instant> {
        match &self.membership {
            Membership::Joining(joining) if joining.reply.is_some() => Some(joining.answer_by),
            Membership::Joining(_) | Membership::Outside | Membership::Inside(_) => None,
        }
    }

    fn answer_late(&mut self) {
        if let Membership::Joining(joining) = &mut self.membership
            && let Some(reply) = joining.reply.take()
        {
            let _ = reply.send(Err(texts::join_goes_on()));
        }
    }

    /// Restarts a failed manager, or the whole member after a change of the host's address or name; returns false if
    /// nothing was wrong.
    async fn supervise(&mut self, changes: &mut interfaces::Changes) -> bool {
        let member = match &mut self.membership {
            Membership::Inside(member) => member,
            Membership::Outside if self.error.is_some() => {
                self.resume().await;
                return true;
            }
            Membership::Outside | Membership::Joining(_) => return false,
        };
        member.forget_manager();
        if changes.take() && member.has_moved() || member.agent().is_renamed() {
            self.stop_member().await;
            self.resume().await;
            return true;
        }
        if !member.lacks_manager() {
            return false;
        }
        member.retry_manager().await;
        true
    }

    /// Returns when the member's certificate has another role.
    fn other_role(&self) -> impl Future<Output = ()> + Send + 'static {
        let changed = match &self.membership {
            Membership::Inside(member) => Some(member.other_role()),
            Membership::Outside | Membership::Joining(_) => None,
        };
        async move {
            match changed {
                Some(changed) => changed.await,
                None => std::future::pending().await,
            }
        }
    }

    async fn change_role(&mut self) {
        if let Membership::Inside(member) = &mut self.membership {
            member.change_role().await;
        }
    }

    fn publish(&self) {
        let status = match &self.membership {
            Membership::Outside => outside(self.error.clone()),
            Membership::Joining(attempt) => joining(&attempt.remotes),
            Membership::Inside(member) => inside(member),
        };
        self.status.send_replace(status);
    }
}

async fn until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}
