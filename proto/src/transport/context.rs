//! TLS configurations of a node, replaceable at run time, and the check of a caller's role.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use swarmnet_model::{ClusterId, NodeCertificate, NodeId, Role, Version};
use tokio::sync::watch;
use tonic::{Request, Status};

use super::identity::{BadSubject, MANAGER_SERVER_NAME, NodeIdentity, PeerIdentity};
use super::pem::{self, RootDigest};
use super::simulated::Connect;
use super::verify::{ManagerVerifier, NodeVerifier, provider};
use super::whereabouts::{OwnManager, Whereabouts};

/// Reason why a node's own certificate, key or root cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("the certificate cannot be read")]
    Certificate,
    #[error("the key cannot be read")]
    Key,
    #[error("the root certificate cannot be read")]
    Root,
    #[error(transparent)]
    Subject(#[from] BadSubject),
    #[error("the node certificate, its key and the root certificate do not match")]
    Mismatch(#[source] rustls::Error),
}

/// Identity of a node, ready for use. Clones share the identity, so that a renewal reaches every
/// user.
#[derive(Clone)]
pub struct TlsContext {
    shared: Arc<Shared>,
}

struct Shared {
    current: ArcSwap<Current>,
    whereabouts: Whereabouts,
    members: ArcSwapOption<Members>,
    certificate: watch::Sender<NodeCertificate>,
    simulated: OnceLock<Connect>,
}

/// Returns a manager's knowledge about a node: the version of the cluster's state that the manager
/// knows, and the node's role in that state, `None` for a node that is not a member. Returns `None`
/// as a whole while the manager does not know the cluster.
pub type Members = Box<dyn Fn(&NodeId) -> Option<(Version, Option<Role>)> + Send + Sync>;

struct Current {
    own: PeerIdentity,
    certificate: NodeCertificate,
    identity: NodeIdentity,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl TlsContext {
    /// Checks the identity and builds the TLS configurations.
    ///
    /// # Errors
    /// `IdentityError` for the part that cannot be used.
    pub fn new(identity: &NodeIdentity) -> Result<Self, IdentityError> {
        let current = Current::new(identity)?;
        let shared = Shared {
            certificate: watch::Sender::new(current.certificate.clone()),
            current: ArcSwap::from_pointee(current),
            whereabouts: Whereabouts::default(),
            members: ArcSwapOption::empty(),
            simulated: OnceLock::new(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Uses another certificate for every connection from now on.
    ///
    /// # Errors
    /// `IdentityError`; the present identity stays in use.
    pub fn replace(&self, identity: &NodeIdentity) -> Result<(), IdentityError> {
        let current = Current::new(identity)?;
        let certificate = current.certificate.clone();
        self.shared.current.store(Arc::new(current));
        self.shared.certificate.send_replace(certificate);
        Ok(())
    }

    pub fn node_id(&self) -> NodeId {
        self.shared.current.load().own.node_id.clone()
    }

    pub fn role(&self) -> Role {
        self.shared.current.load().own.role
    }

    pub fn cluster_id(&self) -> ClusterId {
        self.shared.current.load().own.cluster_id.clone()
    }

    /// Returns the facts about the certificate in use that the managers receive.
    pub fn certificate(&self) -> watch::Receiver<NodeCertificate> {
        self.shared.certificate.subscribe()
    }

    /// Returns the identity in use.
    pub fn identity(&self) -> NodeIdentity {
        self.shared.current.load().identity.clone()
    }

    /// Connects channels to this node's own manager without leaving the host: the address that the
    /// cluster uses need not lead back to the host.
    pub fn set_own_manager(&self, own: OwnManager) {
        self.shared.whereabouts.set_own(own);
    }

    /// Notes the new address of a manager for channels. Several managers may have moved, and
    /// without their addresses no leader can tell the cluster.
    pub fn note_moved(&self, known: &str, addr: &str) {
        self.shared.whereabouts.note_moved(known, addr);
    }

    /// Returns the present address of the manager that the cluster knows at `addr`.
    pub fn present_address(&self, addr: &str) -> String {
        self.shared.whereabouts.present_address(addr)
    }

    /// Sets the manager's knowledge about nodes, which decides on every request about the sender's
    /// rights, also on connections that are open already.
    pub fn set_members(&self, members: Members) {
        self.shared.members.store(Some(Arc::new(members)));
    }

    /// Connects channels through a simulated network, permanently; for tests in virtual time.
    pub fn simulate_network(&self, connect: Connect) {
        // Existing channels would not know a second simulated network.
        assert!(self.shared.simulated.set(connect).is_ok(), "it has a simulated network");
    }

    pub(super) fn simulated_network(&self) -> Option<&Connect> {
        self.shared.simulated.get()
    }

    /// Returns the sender of the request, in the role of the sender's certificate.
    ///
    /// # Errors
    /// `Unauthenticated` without a certificate; `PermissionDenied` for a certificate of another
    /// cluster.
    pub fn peer<T>(&self, request: &Request<T>) -> Result<PeerIdentity, Status> {
        let Some(peer) = request.extensions().get::<PeerIdentity>() else {
            return Err(Status::unauthenticated("this call needs a node certificate"));
        };
        if peer.cluster_id != self.shared.current.load().own.cluster_id {
            return Err(Status::permission_denied(format!(
                "node {} belongs to cluster {}, which is not this one",
                peer.node_id, peer.cluster_id
            )));
        }
        Ok(peer.clone())
    }

    /// Returns the sender of the request if the sender may make this call.
    ///
    /// # Errors
    /// As [`Self::peer`]; `PermissionDenied` for a role that is not in `roles`, or a node that is not part of
    /// the cluster any more.
    pub fn require<T>(&self, request: &Request<T>, roles: &[Role]) -> Result<PeerIdentity, Status> {
        let mut peer = self.peer(request)?;
        peer.role = self.role_of(&peer).ok_or_else(|| {
            Status::permission_denied(format!("node {} was removed from the swarm", peer.node_id))
        })?;
        if !roles.contains(&peer.role) {
            let (id, role) = (&peer.node_id, peer.role.as_str());
            let text = format!("node {id} is a {role}, which may not make this call");
            return Err(Status::permission_denied(text));
        }
        Ok(peer)
    }

    /// Returns the role in which a node acts: the role of the certificate, unless this manager
    /// knows that the node has lost the role. `None` if the node was removed.
    ///
    /// A certificate that is newer than this manager's knowledge is accepted: a manager that lags
    /// behind must listen to nodes that know more.
    pub fn role_of(&self, peer: &PeerIdentity) -> Option<Role> {
        let members = self.shared.members.load();
        let known = members.as_ref().and_then(|members| members(&peer.node_id));
        match known {
            Some((version, role)) if peer.issued_at <= version => {
                role.map(|role| role.min(peer.role))
            }
            Some(_) | None => Some(peer.role),
        }
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.shared.current.load().client)
    }

    pub(super) fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.shared.current.load().server)
    }
}

impl Current {
    fn new(identity: &NodeIdentity) -> Result<Self, IdentityError> {
        let chain = pem::certificates(identity.certificate_pem.as_bytes())
            .filter(|chain| !chain.is_empty())
            .ok_or(IdentityError::Certificate)?;
        let own = PeerIdentity::from_certificate(&chain[0])?;
        let key = PrivateKeyDer::from_pem_slice(identity.key_pem.expose().as_bytes())
            .map_err(|_| IdentityError::Key)?;
        let roots = roots(identity.root_ca_pem.as_bytes()).ok_or(IdentityError::Root)?;
        let digest = RootDigest::of_bundle(identity.root_ca_pem.as_bytes());
        let root_digest = digest.ok_or(IdentityError::Root)?.to_string();
        Ok(Self {
            certificate: NodeCertificate { issued_at: own.issued_at, root_digest },
            own,
            identity: identity.clone(),
            server: Arc::new(server_config(&roots, chain.clone(), key.clone_key())?),
            client: Arc::new(client_config(&roots, chain, key)?),
        })
    }
}

/// Checks that nodes which trust only the identity's root accept the identity as a manager's at
/// this time.
///
/// # Errors
/// `Mismatch` with the fault in the chain; `Certificate` or `Root` if unreadable.
pub fn verify_manager(identity: &NodeIdentity, since_epoch: Duration) -> Result<(), IdentityError> {
    let chain = pem::certificates(identity.certificate_pem.as_bytes()).unwrap_or_default();
    let (own, others) = chain.split_first().ok_or(IdentityError::Certificate)?;
    let roots = roots(identity.root_ca_pem.as_bytes()).ok_or(IdentityError::Root)?;
    let now = UnixTime::since_unix_epoch(since_epoch);
    let name = ServerName::try_from(MANAGER_SERVER_NAME).expect("the name is a DNS name");
    ManagerVerifier::of(&roots)
        .ok_or(IdentityError::Root)?
        .verify_server_cert(own, others, &name, &[], now)
        .map_err(IdentityError::Mismatch)?;
    NodeVerifier::of(&roots)
        .ok_or(IdentityError::Root)?
        .verify_client_cert(own, others, now)
        .map_err(IdentityError::Mismatch)?;
    Ok(())
}

/// Returns the node of a certificate, which may have expired; `None` if the root has never
/// certified the node.
pub fn once_certified(certificate_pem: &[u8], root_ca_pem: &str) -> Option<PeerIdentity> {
    let chain = pem::certificates(certificate_pem)?;
    let (own, others) = chain.split_first()?;
    let nodes = NodeVerifier::of(&roots(root_ca_pem.as_bytes())?)?;
    // For a time long ago, the verifier judges a chain at the chain's own start.
    let long_ago = UnixTime::since_unix_epoch(Duration::ZERO);
    nodes.verify_client_cert(own, others, long_ago).ok()?;
    PeerIdentity::from_certificate(own).ok()
}

pub(super) fn roots(bundle: &[u8]) -> Option<Arc<RootCertStore>> {
    let certificates = pem::certificates(bundle).filter(|found| !found.is_empty())?;
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).ok()?;
    }
    Some(Arc::new(roots))
}

/// Builds the server's configuration. A client certificate is optional, because a joiner has no
/// certificate yet; `TlsContext::require` decides about access.
fn server_config(
    roots: &Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, IdentityError> {
    let nodes = NodeVerifier::of(roots).ok_or(IdentityError::Root)?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(IdentityError::Mismatch)?
        .with_client_cert_verifier(Arc::new(nodes))
        .with_single_cert(chain, key)
        .map_err(IdentityError::Mismatch)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

fn client_config(
    roots: &Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, IdentityError> {
    let managers = ManagerVerifier::of(roots).ok_or(IdentityError::Root)?;
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(IdentityError::Mismatch)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(managers))
        .with_client_auth_cert(chain, key)
        .map_err(IdentityError::Mismatch)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}
