//! Pure: code shared by root certificates and node certificates.

use std::time::Duration;

use rcgen::{CertificateParams, Issuer, KeyPair, date_time_ymd};
use swarmnet_model::{RootCa, Timestamp};
use swarmnet_proto::transport::IdentityError;

/// CN of the root, as in Docker Swarm; also a name in managers' certificates.
pub(super) const ROOT_NAME: &str = "swarm-ca";
/// Clocks of nodes may differ by this much.
const BACKDATE: Duration = Duration::from_secs(3600);

/// Error that prevents a certificate.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    #[error("the certificate request cannot be read, or its signature is wrong")]
    BadRequest,
    #[error("the key of the certificate request is not ECDSA P-256 or P-384")]
    WeakKey,
    #[error("the cluster's root certificate or key cannot be used")]
    BadRoot(#[source] rcgen::Error),
    #[error("the CA certificate is not the certificate of one certificate authority in PEM format")]
    NoRoot,
    #[error("the CA key cannot be read, or does not match the CA certificate")]
    NoRootKey,
    #[error("the CA certificate is not valid now")]
    Expired,
    #[error("the names in the CA certificate are of a kind that is not supported")]
    Names,
    #[error("nodes would not trust certificates from this CA")]
    NotBelieved(#[source] IdentityError),
    #[error("the certificate cannot be signed")]
    Signing(#[source] rcgen::Error),
}

/// Returns the certificate authority as a signer.
///
/// # Errors
/// `BadRoot`.
pub(super) fn issuer(root: &RootCa) -> Result<Issuer<'static, KeyPair>, IssueError> {
    KeyPair::from_pem(root.key_pem.expose())
        .and_then(|key| Issuer::from_ca_cert_pem(&root.certificate_pem, key))
        .map_err(IssueError::BadRoot)
}

pub(super) fn set_life(params: &mut CertificateParams, now: Timestamp, life: Duration) {
    let epoch = date_time_ymd(1970, 1, 1);
    let since_epoch = now.since(Timestamp(0));
    params.not_before = epoch + since_epoch.saturating_sub(BACKDATE);
    params.not_after = epoch + (since_epoch + life);
}

/// Converts line ends to line feeds, because digests are computed over the text.
pub(super) fn unix_lines(pem: &str) -> String {
    pem.replace("\r\n", "\n")
}
