//! TLS for browsers, which have no client certificate and expect HTTP/2 or HTTP/1.1.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::version::{TLS12, TLS13};
use tokio_rustls::TlsAcceptor;

use super::context::IdentityError;
use super::pem;
use super::verify::provider;

/// Returns the TLS acceptor for readers of the web UI; `pem` holds a certificate, optionally
/// with the certificates of its authorities, and the key.
///
/// # Errors
/// `Certificate` or `Key` if the part cannot be read, `Mismatch` if certificate and key do not
/// belong together.
pub fn web_ui_acceptor(pem: &str) -> Result<TlsAcceptor, IdentityError> {
    let chain = pem::certificates(pem.as_bytes()).filter(|found| !found.is_empty());
    let chain = chain.ok_or(IdentityError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| IdentityError::Key)?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(IdentityError::Mismatch)?
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .map_err(IdentityError::Mismatch)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}
