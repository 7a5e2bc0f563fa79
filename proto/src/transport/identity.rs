//! Pure: the identity of a node in its certificate.
//!
//! CN is the node id, OU the role and O the cluster.
//! Each call lists the roles that may use it, and the manager's tables decide whether the caller still has its role.

use std::net::SocketAddr;

use sha2::{Digest, Sha256};
use swarmnet_model::id::base36;
use swarmnet_model::{ClusterId, KeyId, NodeId, Role, SecretText, Version};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;
use x509_parser::x509::AttributeTypeAndValue;

use super::pem;

/// Server name in every manager's certificate, which clients verify.
pub const MANAGER_SERVER_NAME: &str = "swarm-manager";

/// Identity of the peer, from the verified certificate. An extension of every request whose sender
/// presented a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// Common name (CN) of the certificate.
    pub node_id: NodeId,
    /// Organizational unit (OU) of the certificate.
    pub role: Role,
    /// Organization (O) of the certificate.
    pub cluster_id: ClusterId,
    /// Version of the cluster's state in which the certificate was issued: the upper half of the
    /// serial number.
    pub issued_at: Version,
    pub key: KeyId,
}

/// Address of the request's sender; an extension of every request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerAddr(pub SocketAddr);

/// Certificate and key of a node, and the cluster's root certificate that the node trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    pub certificate_pem: String,
    pub key_pem: SecretText,
    pub root_ca_pem: String,
}

/// Error for a certificate whose subject does not name a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadSubject {
    #[error("the certificate cannot be read")]
    Unreadable,
    #[error("the certificate's subject does not have exactly one {part}")]
    NotOne { part: &'static str },
    #[error("the certificate's OU {unit:?} is neither swarm-manager nor swarm-worker")]
    UnknownRole { unit: String },
}

impl PeerIdentity {
    /// Reads the identity from the first certificate of a PEM file.
    ///
    /// # Errors
    /// As [`Self::from_certificate`].
    pub fn from_pem(text: &str) -> Result<Self, BadSubject> {
        let chain = pem::certificates(text.as_bytes()).unwrap_or_default();
        Self::from_certificate(chain.first().ok_or(BadSubject::Unreadable)?)
    }

    /// Reads the identity from a certificate (DER).
    ///
    /// # Errors
    /// `BadSubject` unless CN, OU and O occur exactly once each and OU is a role: a certificate with
    /// both roles must not pass as either.
    pub fn from_certificate(der: &[u8]) -> Result<Self, BadSubject> {
        let (_, certificate) =
            X509Certificate::from_der(der).map_err(|_| BadSubject::Unreadable)?;
        let subject = certificate.subject();
        let unit = one("OU", subject.iter_organizational_unit())?;
        let role = [Role::Worker, Role::Manager]
            .into_iter()
            .find(|role| role.organizational_unit() == unit)
            .ok_or_else(|| BadSubject::UnknownRole { unit: unit.to_owned() })?;
        Ok(Self {
            node_id: NodeId::from_text(one("CN", subject.iter_common_name())?),
            role,
            cluster_id: ClusterId::from_text(one("O", subject.iter_organization())?),
            issued_at: issued_at(certificate.raw_serial()),
            key: key_id(&certificate.public_key().subject_public_key.data),
        })
    }
}

/// Returns the id of a node's key from the bits of the public key, without the algorithm.
pub fn key_id(public_key: &[u8]) -> KeyId {
    let digest = Sha256::digest(public_key);
    let start = digest.first_chunk().expect("a digest has 32 bytes");
    KeyId::from_text(base36(u128::from_be_bytes(*start)))
}

/// Returns the serial number for a certificate that is issued in this state of the cluster.
pub fn serial_number(issued_at: Version, random: u64) -> [u8; 16] {
    let upper = issued_at.0.min(ISSUED_AT_MAX);
    (u128::from(upper) << 64 | u128::from(random)).to_be_bytes()
}

/// Largest version in a serial number. Versions count entries of the Raft log: at a million entries
/// a second, the log reaches this version after nine years.
const ISSUED_AT_MAX: u64 = (1 << 48) - 1;

/// Returns the version in a serial number. Longer numbers and larger versions count as the oldest version: such
/// certificates are not from swarmnet, or from a version of swarmnet with random numbers.
fn issued_at(serial: &[u8]) -> Version {
    let start = serial.iter().position(|byte| *byte != 0).unwrap_or(serial.len());
    let digits = &serial[start..];
    if digits.len() > 16 {
        return Version::default();
    }
    let upper = &digits[..digits.len().saturating_sub(8)];
    let issued_at = upper.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    Version(if issued_at > ISSUED_AT_MAX { 0 } else { issued_at })
}

fn one<'a>(
    part: &'static str,
    mut values: impl Iterator<Item = &'a AttributeTypeAndValue<'a>>,
) -> Result<&'a str, BadSubject> {
    match (values.next(), values.next()) {
        (Some(value), None) => {
            value.as_str().ok().filter(|text| !text.is_empty()).ok_or(BadSubject::NotOne { part })
        }
        (None, _) | (Some(_), Some(_)) => Err(BadSubject::NotOne { part }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_serial_number_tells_when_its_certificate_was_issued() {
        for version in [0, 1, 0xff, 0x1234_5678, ISSUED_AT_MAX] {
            for random in [0, 7, u64::MAX] {
                let number = serial_number(Version(version), random);
                assert_eq!(issued_at(&number), Version(version));
                // DER has no zeros in front.
                let short = number.iter().position(|byte| *byte != 0).unwrap_or(16);
                assert_eq!(issued_at(&number[short..]), Version(version));
            }
        }
        assert_eq!(issued_at(&[1; 20]), Version(0), "not one of ours");
        assert_eq!(issued_at(&[0x49; 16]), Version(0), "a random one");
    }
}
