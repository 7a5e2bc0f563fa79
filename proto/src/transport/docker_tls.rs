//! Mutual TLS for Docker clients, with the certificate files of a Docker Engine.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
pub use tokio_rustls::TlsAcceptor;

use super::pem;
use super::verify::provider;

/// File that cannot be used, by the name of Docker's option.
#[derive(Debug, thiserror::Error)]
pub enum DockerTlsError {
    #[error("tlscacert has no usable certificate in PEM form")]
    Authority,
    #[error("tlscert has no certificate in PEM form")]
    Certificate,
    #[error("tlskey has no unencrypted key in PEM form")]
    Key,
    #[error("tlscert and tlskey cannot be used together")]
    Mismatch(#[from] Error),
}

/// Returns an acceptor that admits only clients with a certificate of one of the authorities.
///
/// # Errors
/// `DockerTlsError`.
pub fn docker_acceptor(
    authorities: &[u8],
    certificate: &[u8],
    key: &[u8],
) -> Result<TlsAcceptor, DockerTlsError> {
    let authorities = pem::certificates(authorities).ok_or(DockerTlsError::Authority)?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.clone());
    let usual = WebPkiClientVerifier::builder_with_provider(roots.into(), provider()).build();
    let verifier = Verifier { usual: usual.map_err(|_| DockerTlsError::Authority)?, authorities };
    let chain = pem::certificates(certificate).filter(|found| !found.is_empty());
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| DockerTlsError::Key)?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_single_cert(chain.ok_or(DockerTlsError::Certificate)?, key)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Verifier that also admits the certificate of an authority itself, as the engine does. Its holder
/// could sign any other.
#[derive(Debug)]
struct Verifier {
    usual: Arc<dyn ClientCertVerifier>,
    authorities: Vec<CertificateDer<'static>>,
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.usual.verify_client_cert(client, chain, now) {
            // An expired certificate has an error of its own.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if self.authorities.iter().any(|it| it == client) =>
            {
                Ok(ClientCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        client: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, client, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        client: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, client, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
