//! Joins a swarm: verifies the root certificate, presents the token, receives a certificate.
//! Repeats until success or a final refusal.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_engine_api::JoinRequest;
use swarmnet_manager::ca::{BadToken, JoinToken, NodeKey};
use swarmnet_model::defaults::CONTROL_PORT;
use swarmnet_model::{Backoff, CallError, Code, SecretText};
use swarmnet_proto::transport::join::{JoinError, channel_to_pinned_root, fetch_root};
use swarmnet_proto::transport::{NodeIdentity, TlsContext, named_leader};
use swarmnet_proto::v1::{IssueRequest, IssueResponse};
use tonic::{Code as Grpc, Status};

use super::advertise::{self, NodeAddresses, UserAddresses};
use super::agent_role::Agents;
use super::file::NodeFile;
use super::identity::IdentityFiles;
use super::interfaces;
use super::join_encryption::request_certificate;
use super::member::Member;
use super::pending_join::PendingJoin;
use crate::files::ensure_directory;

/// Pause after the first failed round; doubles up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// Checked join request.
#[derive(Clone, Debug)]
pub(crate) struct JoinPlan {
    /// `host:port` of the managers.
    pub(crate) remotes: Vec<String>,
    token: JoinToken,
    availability: &'static str,
    advertise: Option<IpAddr>,
    data_path: Option<IpAddr>,
    key: NodeKey,
}

/// Certificate and managers of a node that has joined.
#[derive(Clone, Debug)]
pub(crate) struct JoinedSwarm {
    pub(crate) identity: NodeIdentity,
    /// Addresses of the managers, the answering manager first.
    pub(crate) managers: Vec<String>,
}

/// Reason why a round brought no certificate.
#[derive(Debug)]
enum JoinFailure {
    /// Trying again is useless.
    Final(CallError),
    /// Another round may succeed.
    Passing(String),
}

/// Checks a join request; `known` is the key of an interrupted join.
///
/// # Errors
/// Docker's text for an invalid request.
pub(crate) fn plan(
    request: &JoinRequest,
    known: Option<&SecretText>,
) -> Result<(JoinPlan, NodeAddresses), CallError> {
    let given = UserAddresses {
        listen: &request.listen_addr,
        advertise: &request.advertise_addr,
        data_path: &request.data_path_addr,
    };
    let addresses = advertise::for_join(given, &interfaces::known()?)?;
    let plan = JoinPlan::new(request, &addresses, known)?;
    let seen = || plan.remotes.iter().find_map(|remote| interfaces::source_towards(remote));
    if addresses.data_path.is_some() {
        advertise::check_version(plan.advertise.or_else(seen), addresses.data_path)?;
    }
    Ok((plan, addresses))
}

impl JoinPlan {
    /// Reads the token, and uses the key of an interrupted join or creates a new one.
    ///
    /// # Errors
    /// `invalid join token`; `at least 1 RemoteAddr is required to join`.
    fn new(
        request: &JoinRequest,
        addresses: &NodeAddresses,
        known: Option<&SecretText>,
    ) -> Result<Self, CallError> {
        if request.remote_addrs.is_empty() {
            let text = "at least 1 RemoteAddr is required to join";
            return Err(CallError::api(Code::InvalidArgument, text));
        }
        let token = JoinToken::parse(&request.token).map_err(
            |bad @ (BadToken::Malformed | BadToken::Fips)| {
                CallError::api(Code::InvalidArgument, bad.to_string())
            },
        )?;
        let key = known
            .map_or_else(NodeKey::generate, NodeKey::known)
            .map_err(|error| CallError::api(Code::Internal, error.to_string()))?;
        Ok(Self {
            remotes: request.remote_addrs.iter().map(|addr| with_port(addr)).collect(),
            token,
            availability: request.availability.as_str(),
            advertise: addresses.advertise.map(|(addr, _)| addr),
            data_path: addresses.data_path,
            key,
        })
    }

    /// Returns the private half of the node's key.
    pub(crate) fn key_pem(&self) -> SecretText {
        self.key.key_pem.clone()
    }

    /// Asks all managers in turn, and again after a pause, until a manager gives a certificate.
    ///
    /// # Errors
    /// Docker's text if the token can never be accepted; the obstacles to encryption, if that is needed.
    pub(crate) async fn run(self, agents: Arc<dyn Agents>) -> Result<JoinedSwarm, CallError> {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            match self.round(agents.as_ref()).await {
                Ok(joined) => return Ok(joined),
                Err(JoinFailure::Final(error)) => return Err(error),
                Err(JoinFailure::Passing(reason)) => {
                    tracing::warn!(%reason, "cannot join yet; trying again");
                }
            }
            tokio::time::sleep(backoff.next_wait()).await;
        }
    }

    async fn round(&self, agents: &dyn Agents) -> Result<JoinedSwarm, JoinFailure> {
        let mut reasons = Vec::new();
        for addr in &self.remotes {
            match self.ask(addr, agents).await {
                Err(JoinFailure::Passing(reason)) => reasons.push(reason),
                other => return other,
            }
        }
        Err(JoinFailure::Passing(reasons.join("; ")))
    }

    /// Asks a manager, and then the leader if that manager does not lead.
    async fn ask(&self, addr: &str, agents: &dyn Agents) -> Result<JoinedSwarm, JoinFailure> {
        let root =
            fetch_root(addr, self.token.digest()).await.map_err(|error| self.not_pinned(&error))?;
        let status = match self.issue(addr, &root, agents).await {
            Ok(response) => return joined(&self.key, root, addr, response),
            Err(status) => status,
        };
        match named_leader(&status).filter(|leader| *leader != addr) {
            None => Err(understand(addr, &status)),
            Some(leader) => match self.issue(leader, &root, agents).await {
                Ok(response) => joined(&self.key, root, leader, response),
                Err(status) => Err(understand(leader, &status)),
            },
        }
    }

    /// Requests the certificate. The token is sent only here, over a connection verified with the
    /// root certificate.
    async fn issue(
        &self,
        addr: &str,
        root: &str,
        agents: &dyn Agents,
    ) -> Result<IssueResponse, Status> {
        let channel = channel_to_pinned_root(addr, root)
            .map_err(|error| Status::internal(error.to_string()))?;
        let request = IssueRequest {
            csr_pem: self.key.csr_pem.clone().into_bytes(),
            token: self.token.as_secret().expose().to_owned(),
            availability: self.availability.to_owned(),
            advertise_addr: self.advertise.map(|addr| addr.to_string()).unwrap_or_default(),
            data_path_addr: self.data_path.map(|addr| addr.to_string()).unwrap_or_default(),
            ..IssueRequest::default()
        };
        request_certificate(&channel, request, agents).await
    }

    fn not_pinned(&self, error: &JoinError) -> JoinFailure {
        match error {
            JoinError::Fingerprint => JoinFailure::Final(CallError::api(
                Code::InvalidArgument,
                format!("{error}. Expected: {}", self.token.digest()),
            )),
            JoinError::Unreachable { .. } | JoinError::NoManager { .. } | JoinError::BadRoot => {
                JoinFailure::Passing(error.to_string())
            }
        }
    }
}

/// Starts this node as a member of a swarm that has accepted it.
///
/// # Errors
/// Errors of disk or agent. The caller removes the files.
pub(crate) async fn start_member(
    files: &IdentityFiles,
    joined: JoinedSwarm,
    addrs: &NodeAddresses,
    agents: &dyn Agents,
) -> anyhow::Result<Member> {
    let tls = TlsContext::new(&joined.identity)?;
    let file = NodeFile::new(addrs, joined.managers, &interfaces::list()?);
    ensure_directory(files.state_dir())?;
    files.save(&joined.identity)?;
    file.save(files.state_dir())?;
    // Up to this point, a restarted daemon would have asked the managers again, with the same key.
    PendingJoin::remove(files.state_dir())?;
    Member::start(files.clone(), tls, file, agents, None).await
}

fn joined(
    key: &NodeKey,
    root_ca_pem: String,
    asked: &str,
    response: IssueResponse,
) -> Result<JoinedSwarm, JoinFailure> {
    let certificate_pem = String::from_utf8(response.certificate_pem)
        .map_err(|_| JoinFailure::Passing(format!("{asked}: the certificate cannot be read")))?;
    let identity = NodeIdentity { certificate_pem, key_pem: key.key_pem.clone(), root_ca_pem };
    let mut managers = vec![asked.to_owned()];
    managers.extend(response.managers.into_iter().filter(|addr| addr != asked));
    Ok(JoinedSwarm { identity, managers })
}

/// Converts a manager's refusal: these classes are final, all other errors may pass.
fn understand(addr: &str, status: &Status) -> JoinFailure {
    let code = match status.code() {
        Grpc::InvalidArgument => Code::InvalidArgument,
        Grpc::PermissionDenied => Code::PermissionDenied,
        Grpc::FailedPrecondition => Code::FailedPrecondition,
        Grpc::Unimplemented => Code::Unimplemented,
        Grpc::Ok
        | Grpc::Cancelled
        | Grpc::Unknown
        | Grpc::DeadlineExceeded
        | Grpc::NotFound
        | Grpc::AlreadyExists
        | Grpc::ResourceExhausted
        | Grpc::Aborted
        | Grpc::OutOfRange
        | Grpc::Internal
        | Grpc::Unavailable
        | Grpc::DataLoss
        | Grpc::Unauthenticated => {
            return JoinFailure::Passing(format!("{addr}: {}", status.message()));
        }
    };
    JoinFailure::Final(CallError::manager(code, status.message()))
}

fn with_port(addr: &str) -> String {
    match addr.rsplit_once(':') {
        Some(_) => addr.to_owned(),
        None => format!("{addr}:{CONTROL_PORT}"),
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::Availability;

    use super::*;

    fn request(token: &str) -> JoinRequest {
        JoinRequest {
            listen_addr: "0.0.0.0:2377".into(),
            advertise_addr: String::new(),
            data_path_addr: String::new(),
            remote_addrs: vec!["10.20.20.100".into(), "10.20.20.110:99".into()],
            token: token.into(),
            availability: Availability::Active,
        }
    }

    fn new_plan(request: &JoinRequest) -> Result<JoinPlan, CallError> {
        let listen = (IpAddr::from([0, 0, 0, 0]), CONTROL_PORT);
        JoinPlan::new(request, &NodeAddresses { listen, advertise: None, data_path: None }, None)
    }

    const TOKEN: &str = "SWMTKN-1-0xdwn4gbg2dw815sd1iujcxomvqxt5dlm3fuqqphewrclky7xb-\
                         8grb89se7fgg71dttahmugmux";

    #[test]
    fn managers_without_a_port_are_asked_on_the_usual_one() {
        let plan = new_plan(&request(TOKEN)).unwrap();
        assert_eq!(plan.remotes, ["10.20.20.100:2377", "10.20.20.110:99"]);
    }

    #[test]
    fn a_malformed_token_is_refused_in_dockers_words() {
        let error = new_plan(&request("SWMTKN-2-aaa")).unwrap_err();
        assert_eq!(
            (error.code, error.to_string().as_str()),
            (Code::InvalidArgument, "invalid join token")
        );
    }

    #[test]
    fn a_join_without_addresses_gets_dockers_error() {
        let nobody = JoinRequest { remote_addrs: vec![], ..request(TOKEN) };
        let error = new_plan(&nobody).unwrap_err();
        assert_eq!(error.to_string(), "at least 1 RemoteAddr is required to join");
    }

    #[test]
    fn a_foreign_root_is_named_by_the_fingerprint_that_was_expected() {
        // Recorded: an engine that was given this token and asked another cluster.
        let token = format!("SWMTKN-1-{}q-azlz13wm1x6jl4vild0cvc9q0", "1".repeat(49));
        let plan = new_plan(&request(&token)).unwrap();
        let JoinFailure::Final(error) = plan.not_pinned(&JoinError::Fingerprint) else { panic!() };
        assert_eq!(
            error.to_string(),
            "remote CA does not match fingerprint. Expected: \
             2944b8970a9cfc7f3fa920aae5c0394bcc71682507507507507507507507508e"
        );
    }

    #[test]
    fn a_wrong_secret_ends_the_attempt_and_an_absent_leader_does_not() {
        let text = "A valid join token is necessary to join this cluster";
        let JoinFailure::Final(error) = understand("m", &Status::invalid_argument(text)) else {
            panic!()
        };
        assert_eq!(error.to_string(), format!("rpc error: code = InvalidArgument desc = {text}"));
        let passing = understand("m:2377", &Status::unavailable("no leader"));
        assert!(matches!(passing, JoinFailure::Passing(reason) if reason == "m:2377: no leader"));
    }
}
