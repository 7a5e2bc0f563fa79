//! Pure but for key generation: root certificates, generated here or given by a user.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, IsCa, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SerialNumber,
};
use swarmnet_model::{ClusterId, IdSource, NodeId, Role, RootCa, SecretText, Timestamp, Version};
use swarmnet_proto::transport::{NodeIdentity, verify_manager};
use x509_parser::asn1_rs::Tag;
use x509_parser::certificate::X509Certificate;
use x509_parser::pem::{Pem, parse_x509_pem};
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

use super::issue::{CertificateRequest, NodeKey, Subject, issue};
use super::signing::{IssueError, ROOT_NAME, issuer, set_life, unix_lines};

/// Object identifiers of EC keys and curves (RFC 5480), in DER.
const EC_PUBLIC_KEY: &[u8] = &[6, 7, 0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
const P256: &[u8] = &[6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
const P384: &[u8] = &[6, 5, 0x2b, 0x81, 4, 0, 0x22];
/// Object identifier of RSA keys (RFC 8017), which have no parameters.
const RSA_ENCRYPTION: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1, 5, 0];
/// 20 years.
const ROOT_LIFE: Duration = Duration::from_secs(20 * 365 * 24 * 3600);

/// Creates the root certificate of a new cluster: ECDSA P-256, CN `swarm-ca`, 20 years.
///
/// # Errors
/// `Signing` if the kernel's generator fails.
pub fn new_root(now: Timestamp, ids: &mut dyn IdSource) -> Result<RootCa, IssueError> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(IssueError::Signing)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, ROOT_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // 127 random bits, because a serial number is positive.
    params.serial_number = Some(SerialNumber::from_slice(&(ids.bits() >> 1).to_be_bytes()));
    set_life(&mut params, now, ROOT_LIFE);
    let certificate = params.self_signed(&key).map_err(IssueError::Signing)?;
    Ok(RootCa {
        certificate_pem: unix_lines(&certificate.pem()),
        key_pem: SecretText::new(key.serialize_pem()),
    })
}

/// Signs the certificate authority `next` with the key of the authority before it. Nodes that trust only the old
/// authority then accept certificates of both.
///
/// # Errors
/// `BadRoot` if an authority cannot be used, `NoRoot` if the certificate of `next` cannot be read, `Names` for
/// unsupported names.
pub fn bridge(before: &RootCa, next: &RootCa) -> Result<String, IssueError> {
    let (_, block) =
        parse_x509_pem(next.certificate_pem.as_bytes()).map_err(|_| IssueError::NoRoot)?;
    let root = block.parse_x509().map_err(|_| IssueError::NoRoot)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = names(root.subject()).ok_or(IssueError::Names)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.use_authority_key_identifier_extension = true;
    params.not_before = root.validity().not_before.to_datetime();
    params.not_after = root.validity().not_after.to_datetime();
    let key = KeyPair::from_pem(next.key_pem.expose()).map_err(IssueError::BadRoot)?;
    let bridge = params.signed_by(&key, &issuer(before)?).map_err(IssueError::BadRoot)?;
    let same_names = X509Certificate::from_der(bridge.der())
        .is_ok_and(|(_, bridge)| bridge.subject().as_raw() == root.subject().as_raw());
    if same_names { Ok(unix_lines(&bridge.pem())) } else { Err(IssueError::Names) }
}

/// Copies the names of a certificate, including their string types, because a chain's names are compared byte by byte.
fn names(subject: &X509Name<'_>) -> Option<DistinguishedName> {
    let mut names = DistinguishedName::new();
    for part in subject.iter_attributes() {
        let (text, kind) = (part.as_str().ok()?, part.attr_value().tag());
        let value = match kind {
            Tag::Utf8String => DnValue::Utf8String(text.to_owned()),
            Tag::PrintableString => DnValue::PrintableString(text.try_into().ok()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into().ok()?),
            _ => return None,
        };
        names.push(DnType::CustomDnType(part.attr_type().iter()?.collect()), value);
    }
    Some(names)
}

/// Checks a certificate authority from the user: the certificate may sign others, and the key belongs to it. Returns
/// the authority with the key in PKCS #8.
///
/// # Errors
/// `IssueError` names the fault.
pub fn given_root(root: &RootCa, now: Timestamp) -> Result<RootCa, IssueError> {
    let (rest, block) =
        parse_x509_pem(root.certificate_pem.as_bytes()).map_err(|_| IssueError::NoRoot)?;
    let certificate = block.parse_x509().map_err(|_| IssueError::NoRoot)?;
    let key = read_key(root.key_pem.expose()).ok_or(IssueError::NoRootKey)?;
    let own = certificate.public_key().subject_public_key.data.as_ref() == key.der_bytes();
    let seconds = now.0 / 1_000_000_000;
    let validity = certificate.validity();
    let is_valid =
        (validity.not_before.timestamp()..validity.not_after.timestamp()).contains(&seconds);
    match (certificate.is_ca() && rest.trim_ascii().is_empty(), own, is_valid) {
        (false, ..) => Err(IssueError::NoRoot),
        (_, false, _) => Err(IssueError::NoRootKey),
        (.., false) => Err(IssueError::Expired),
        (true, true, true) => {
            let root = RootCa {
                certificate_pem: unix_lines(&root.certificate_pem),
                key_pem: SecretText::new(key.serialize_pem()),
            };
            try_out(&root, now)?;
            Ok(root)
        }
    }
}

/// Issues a manager's certificate for a trial, and verifies it. An authority may, for example, be limited to certain
/// names.
fn try_out(root: &RootCa, now: Timestamp) -> Result<(), IssueError> {
    let (key, mut ids) = (NodeKey::generate()?, || 0);
    let subject = Subject {
        issued_at: Version(0),
        node_id: NodeId::from_text("trial"),
        role: Role::Manager,
        cluster_id: ClusterId::from_text("trial"),
        life: Duration::from_secs(3600),
    };
    let request = CertificateRequest::read(key.csr_pem.as_bytes())?;
    let identity = NodeIdentity {
        certificate_pem: issue(root, request, &subject, now, &mut ids)?,
        key_pem: key.key_pem,
        root_ca_pem: root.certificate_pem.clone(),
    };
    let since_epoch = now.since(Timestamp(0));
    verify_manager(&identity, since_epoch).map_err(IssueError::NotBelieved)
}

/// Reads a private key in PKCS #8, SEC 1 or PKCS #1. `openssl ecparam` and older programs write the last two.
pub fn read_key(text: &str) -> Option<KeyPair> {
    if let Ok(key) = KeyPair::from_pem(text) {
        return Some(key);
    }
    // RFC 5208: version 0, algorithm, unchanged key.
    let read = |algorithm: &[&[u8]], key: &[u8]| {
        let algorithm = der(0x30, &algorithm.concat());
        let content = [&[2, 1, 0], algorithm.as_slice(), &der(4, key)].concat();
        KeyPair::try_from(der(0x30, &content)).ok()
    };
    let mut blocks = Pem::iter_from_buffer(text.as_bytes()).filter_map(Result::ok);
    blocks.find_map(|block| match block.label.as_str() {
        "EC PRIVATE KEY" => {
            let curves = [P256, P384];
            curves.iter().find_map(|curve| read(&[EC_PUBLIC_KEY, curve], &block.contents))
        }
        "RSA PRIVATE KEY" => read(&[RSA_ENCRYPTION], &block.contents),
        _ => None,
    })
}

/// Encodes a DER element with less than 64 KiB of content.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len()).unwrap_or(u16::MAX);
    let [high, low] = length.to_be_bytes();
    match length {
        ..0x80 => [&[tag, low], content].concat(),
        0x80..0x100 => [&[tag, 0x81, low], content].concat(),
        0x100.. => [&[tag, 0x82, high, low], content].concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::OsIds;

    /// Key from `openssl ecparam -name prime256v1 -genkey`, with its certificate from `openssl req -x509`.
    const KEY: &str = include_str!("example.key");
    const CERTIFICATE: &str = include_str!("example.crt");

    fn root(certificate: &str, key: &str) -> RootCa {
        RootCa { certificate_pem: certificate.to_owned(), key_pem: SecretText::new(key) }
    }

    #[test]
    fn an_authority_of_openssl_is_taken_and_bridged() {
        let now = Timestamp(1_800_000_000_000_000_000);
        let given = given_root(&root(CERTIFICATE, KEY), now).unwrap();
        assert!(given.key_pem.expose().starts_with("-----BEGIN PRIVATE KEY-----"));
        let before = new_root(now, &mut OsIds).unwrap();
        let bridge = bridge(&before, &given).unwrap();
        let (_, block) = parse_x509_pem(bridge.as_bytes()).unwrap();
        let bridge = block.parse_x509().unwrap();
        assert_eq!(bridge.subject().to_string(), "C=DE, O=Example GmbH, CN=Example Root");
        assert_eq!(bridge.issuer().to_string(), "CN=swarm-ca");
    }

    #[test]
    fn an_rsa_key_of_an_older_program_is_taken() {
        let now = Timestamp(1_800_000_000_000_000_000);
        let (certificate, key) = (include_str!("example-rsa.crt"), include_str!("example-rsa.key"));
        assert!(key.starts_with("-----BEGIN RSA PRIVATE KEY-----"));
        let given = given_root(&root(certificate, key), now).unwrap();
        assert!(given.key_pem.expose().starts_with("-----BEGIN PRIVATE KEY-----"));
    }

    #[test]
    fn an_invalid_ca_is_rejected() {
        let now = Timestamp(1_800_000_000_000_000_000);
        let other = new_root(now, &mut OsIds).unwrap();
        let refused = |root| given_root(&root, now).unwrap_err();
        assert!(matches!(
            refused(root(CERTIFICATE, other.key_pem.expose())),
            IssueError::NoRootKey
        ));
        assert!(matches!(refused(root(CERTIFICATE, "nonsense")), IssueError::NoRootKey));
        assert!(matches!(refused(root("nonsense", KEY)), IssueError::NoRoot));
        let two = format!("{CERTIFICATE}{CERTIFICATE}");
        assert!(matches!(refused(root(&two, KEY)), IssueError::NoRoot));
        assert!(matches!(
            given_root(&root(CERTIFICATE, KEY), Timestamp(0)),
            Err(IssueError::Expired)
        ));
    }
}
