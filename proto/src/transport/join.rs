//! First contact of a joiner: fetches the root certificate unverified, checks the certificate's
//! digest, and then talks only to managers of that root.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tonic::transport::Channel;

use super::client::{connect, lazy_channel};
use super::context::roots;
use super::pem::{self, RootDigest};
use super::verify::{ManagerVerifier, provider};
use crate::v1::GetRootRequest;
use crate::v1::ca_client::CaClient;

/// Time for a call over an open connection.
const GET_ROOT_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of a bundle with a few certificates; an unverified server must not fill the memory.
const ROOT_BYTES_MAX: usize = 64 << 10;

/// Reason why the root certificate was not obtained.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("cannot connect to {addr}: {source}")]
    Unreachable { addr: String, source: std::io::Error },
    #[error("{addr} does not respond as a swarm manager: {status}")]
    NoManager { addr: String, status: Box<tonic::Status> },
    #[error("remote CA does not match fingerprint")]
    Fingerprint,
    #[error("the root certificate cannot be used")]
    BadRoot,
}

/// Fetches the root certificates from `addr` without trust in the server, and returns the
/// certificates in normalised form if the digest is the expected digest.
///
/// # Errors
/// `Fingerprint` for another cluster; another variant if no suitable server answers.
pub async fn fetch_root(addr: &str, expected: RootDigest) -> Result<String, JoinError> {
    let config = Arc::new(unverified_config());
    // A separate first connection tells a refused connection from a refused call.
    connect(addr, Arc::clone(&config))
        .await
        .map_err(|source| JoinError::Unreachable { addr: addr.to_owned(), source })?;
    let mut client =
        CaClient::new(lazy_channel(always(addr, config))).max_decoding_message_size(ROOT_BYTES_MAX);
    let refused = |status| JoinError::NoManager { addr: addr.to_owned(), status: Box::new(status) };
    let response = tokio::time::timeout(GET_ROOT_TIMEOUT, client.get_root(GetRootRequest {}))
        .await
        .map_err(|_| refused(tonic::Status::deadline_exceeded("no response within 5 s")))?
        .map_err(refused)?;
    let text = pem::normalise(&response.into_inner().certificate_pem).ok_or(JoinError::BadRoot)?;
    match RootDigest::of_normalised(&text) == expected {
        true => Ok(text),
        false => Err(JoinError::Fingerprint),
    }
}

/// Returns a channel without a client certificate that talks only to managers of this root.
///
/// # Errors
/// `BadRoot`.
pub fn channel_to_pinned_root(addr: &str, root_ca_pem: &str) -> Result<Channel, JoinError> {
    let roots = roots(root_ca_pem.as_bytes()).ok_or(JoinError::BadRoot)?;
    let managers = ManagerVerifier::of(&roots).ok_or(JoinError::BadRoot)?;
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])
        .expect("ring supports both versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(managers))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let config = Arc::new(config);
    Ok(lazy_channel(always(addr, config)))
}

fn always(
    addr: &str,
    config: Arc<ClientConfig>,
) -> impl Fn() -> (String, Arc<ClientConfig>) + use<> {
    let addr = addr.to_owned();
    move || (addr.clone(), Arc::clone(&config))
}

fn unverified_config() -> ClientConfig {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])
        .expect("ring supports both versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer(provider())))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    config
}

/// Verifier that accepts any certificate. Data from such a connection are only ever compared with a
/// digest, and no secret is sent over the connection.
#[derive(Debug)]
struct AnyServer(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
