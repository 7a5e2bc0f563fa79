//! Attaches standalone containers to swarm networks for the API: requests addresses and creates the
//! engine networks.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::defaults::PORTS_BRIDGE;
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::task::container::DnsConfig;
use swarmnet_model::view::network;
use swarmnet_model::{
    AttachCall, AttachRequest, AttachedEndpoint, AttachedNetworks, Attachment, CallError, Code,
    Item, ItemKey, NodeView, TaskId,
};
use swarmnet_proto::{document, v1};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use crate::etc_files::resolv::resolv_conf_here;
use crate::etc_files::{ContainerFiles, FileKind};
use crate::managers::received_view::ReceivedView;
use crate::managers::{Client, KnownManagers};
use crate::task::engine_networks::EngineNetworks;
use crate::task::leases::{Lease, Leases};
use crate::wiring::task_networks::{NET_ADMIN_OPTION, UPSTREAMS_OPTION, all_internal};
use crate::wiring::{TaskNetworks, Wiring};

/// Longest wait for a requested address that another container has, and the pause between two requests.
const RELEASE_WAIT: Duration = Duration::from_secs(2);
const RELEASE_POLL: Duration = Duration::from_millis(100);

/// Requests addresses from the managers and creates the engine networks.
#[derive(Clone)]
pub(crate) struct NetworkAttacher {
    pub(crate) managers: Arc<KnownManagers>,
    pub(crate) engine_networks: Arc<EngineNetworks>,
    pub(crate) wiring: Arc<dyn Wiring>,
    pub(crate) views: watch::Receiver<ReceivedView>,
    pub(crate) leases: Leases,
    /// State directory of the agent.
    pub(crate) state_dir: PathBuf,
}

impl NetworkAttacher {
    /// Requests addresses, waits until the view has them, and creates the engine networks. A request
    /// without networks is about the present ones.
    ///
    /// # Errors
    /// Refusal with the managers' text; the addresses are then released.
    pub(crate) async fn attach(
        &self,
        request: &AttachRequest,
    ) -> Result<AttachedNetworks, CallError> {
        let deadline = Instant::now() + CALL_TIMEOUT;
        let mut lease = self.leases.take(&request.id);
        let given = match request.networks.as_slice() {
            [] => self.present(&request.id),
            _ => self.request_addresses(request).await?,
        };
        match timeout_at(deadline, self.wire(request, &given, &mut lease)).await {
            Ok(Ok((networks, resolv_conf))) => {
                Ok(attached(request.id.clone(), networks, &resolv_conf, lease))
            }
            Ok(Err(error)) => Err(self.given_back(request, &given, error).await),
            Err(_) => Err(self.given_back(request, &given, too_late()).await),
        }
    }

    /// A container's address is released shortly after `docker rm` has returned, so an address in use is tried again.
    async fn request_addresses(
        &self,
        request: &AttachRequest,
    ) -> Result<Vec<Attachment>, CallError> {
        let call = AttachCall::Attach {
            id: request.id.clone(),
            name: request.name.clone(),
            networks: request.networks.clone(),
        };
        let deadline = Instant::now() + RELEASE_WAIT;
        loop {
            let answer = ask(&self.managers, &call).await;
            let is_in_use = answer.as_ref().is_err_and(|error| error.code == Code::AlreadyExists);
            if !is_in_use || Instant::now() >= deadline {
                return answer;
            }
            sleep(RELEASE_POLL).await;
        }
    }

    fn present(&self, id: &TaskId) -> Vec<Attachment> {
        let view = Arc::clone(&self.views.borrow().view);
        let Some(Item::Backend(backend)) = view.get(&ItemKey::Backend(id.clone())) else {
            return Vec::new();
        };
        backend.attachments.clone()
    }

    /// Detaches a container from the given networks; `None` for all networks.
    ///
    /// # Errors
    /// No manager carried out the request; `follow` repeats the request later.
    pub(crate) async fn detach(
        &self,
        id: &TaskId,
        from: Option<&[Attachment]>,
    ) -> Result<(), CallError> {
        for call in detachments(id, from) {
            ask(&self.managers, &call).await?;
        }
        if from.is_none() {
            self.wiring.release(id).await;
        }
        Ok(())
    }

    /// Returns the resolv.conf files of standalone containers.
    pub(super) fn files(&self) -> io::Result<ContainerFiles> {
        ContainerFiles::of(FileKind::ResolvOfContainers, &self.state_dir)
    }

    async fn wire(
        &self,
        request: &AttachRequest,
        given: &[Attachment],
        lease: &mut Lease,
    ) -> Result<(TaskNetworks, PathBuf), CallError> {
        let internal =
            |error: &dyn std::error::Error| CallError::api(Code::Internal, error.to_string());
        let mut views = self.views.clone();
        let knows = |received: &ReceivedView| knows(&received.view, &request.id, given);
        // A separate statement, because the borrow is a read lock.
        let view = views.wait_for(knows).await.map(|received| Arc::clone(&received.view));
        let view = view.map_err(|_| CallError::api(Code::Unavailable, "the agent is stopping"))?;
        let wired = self.wiring.attach(&request.id, given, &view, request.gateway).await;
        let mut networks = wired.map_err(|error| internal(&error))?;
        name_upstreams(&mut networks, &request.dns);
        for network in networks.networks.iter_mut().filter(|_| request.has_net_admin) {
            network.driver_options.insert(NET_ADMIN_OPTION.to_owned(), "true".to_owned());
        }
        let names = networks.networks.iter().map(|network| network.engine_name.clone());
        let needs_bridge = request.ports_bridge && !all_internal(given, &view);
        lease.hold(names.chain(needs_bridge.then(|| PORTS_BRIDGE.to_owned())).collect());
        let made = self.engine_networks.ensure(&networks).await;
        made.map_err(|error| internal(&error))?;
        if needs_bridge {
            self.engine_networks.ensure_ports_bridge().await.map_err(|error| internal(&error))?;
        }
        let text = || resolv_conf_here(&request.dns, given, request.has_net_admin);
        let written = self.files().and_then(|files| files.write_once(request.id.as_str(), text));
        Ok((networks, written.map_err(|error| internal(&error))?))
    }

    /// Releases addresses after an error. If that fails, `follow` releases them after the end of
    /// the lease.
    async fn given_back(
        &self,
        request: &AttachRequest,
        given: &[Attachment],
        error: CallError,
    ) -> CallError {
        if !request.networks.is_empty()
            && let Err(left) = self.detach(&request.id, Some(given)).await
        {
            tracing::warn!(
                attachment.id = %request.id,
                error = %left,
                "cannot release an attachment; its addresses stay reserved until its lease ends"
            );
        }
        error
    }
}

/// Returns the endpoints of all networks, with the gateway network apart.
fn attached(
    id: TaskId,
    networks: TaskNetworks,
    resolv_conf: &Path,
    lease: Lease,
) -> AttachedNetworks {
    let endpoints = networks.networks.into_iter().map(|network| AttachedEndpoint {
        address6: network.address6(),
        network_id: network.network_id,
        engine_name: network.engine_name,
        address: network.address,
        driver_options: network.driver_options,
    });
    let (endpoints, gateway): (Vec<_>, Vec<_>) =
        endpoints.partition(|endpoint| endpoint.network_id.is_some());
    let gateway = gateway.into_iter().next();
    let resolv_conf = resolv_conf.to_string_lossy().into_owned();
    AttachedNetworks { id, endpoints, gateway, resolv_conf, lease: Box::new(lease) }
}

/// Adds the user's name servers as endpoint options: the engine passes these to the plugin at each
/// start of the container, whatever started it.
fn name_upstreams(networks: &mut TaskNetworks, dns: &DnsConfig) {
    let servers = dns.nameservers.join(",");
    for network in networks.networks.iter_mut().filter(|_| !servers.is_empty()) {
        network.driver_options.insert(UPSTREAMS_OPTION.to_owned(), servers.clone());
    }
}

fn detachments(id: &TaskId, from: Option<&[Attachment]>) -> Vec<AttachCall> {
    let one = |attachment: &Attachment| {
        let from = Some((attachment.network_id.clone(), attachment.address.ip()));
        AttachCall::Detach { id: id.clone(), from }
    };
    match from {
        Some(attachments) => attachments.iter().map(one).collect(),
        None => vec![AttachCall::Detach { id: id.clone(), from: None }],
    }
}

/// True if the view has all networks, and the container with these addresses.
fn knows(view: &NodeView, id: &TaskId, given: &[Attachment]) -> bool {
    let Some(Item::Backend(backend)) = view.get(&ItemKey::Backend(id.clone())) else {
        return false;
    };
    given.iter().all(|wanted| {
        let same = |held: &Attachment| {
            (&held.network_id, held.address) == (&wanted.network_id, wanted.address)
        };
        backend.attachments.iter().any(same) && network(view, &wanted.network_id).is_some()
    })
}

/// Returns Docker's error for this case.
fn too_late() -> CallError {
    let text = "attaching to network failed, make sure your network options are correct and check \
                manager logs: context deadline exceeded";
    CallError::api(Code::DeadlineExceeded, text)
}

/// Sends a call about standalone containers to the leading manager.
///
/// # Errors
/// The leader's refusal; `no_leader` or `deadline` if no manager answered.
pub(crate) async fn ask(
    managers: &KnownManagers,
    call: &AttachCall,
) -> Result<Vec<Attachment>, CallError> {
    let bytes = document::encode(call);
    let attach = |mut client: Client| {
        let request = v1::AttachRequest { call: bytes.clone() };
        async move { client.attach(request).await }
    };
    let answer = managers.ask(CALL_TIMEOUT, attach).await.map_err(|status| unanswered(&status))?;
    document::decode::<Result<Vec<Attachment>, CallError>>("result", &answer.into_inner().result)
        .map_err(|_| CallError::no_leader())?
}

fn unanswered(status: &Status) -> CallError {
    let late = status.code() == tonic::Code::DeadlineExceeded;
    if late { CallError::deadline() } else { CallError::no_leader() }
}
