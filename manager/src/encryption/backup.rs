//! Cluster backup: all objects of the cluster in a single encrypted file.
//!
//! The file is `swarmnet backup 1\n`, followed by the output of `seal.rs`. The key is derived from the cluster's root
//! key, so all backups have the same key until the certificate authority is rotated. The nonce begins with a digest
//! of the cluster's ID, by which the cluster recognizes its backups without their keys.

use std::fmt::{self, Display};
use std::str::FromStr;

use sha2::{Digest, Sha256};
use swarmnet_model::Tables;
use swarmnet_proto::document;
use zeroize::Zeroizing;

use crate::encryption::seal;

/// Beginning of every backup.
pub const HEAD: &[u8] = b"swarmnet backup 1\n";
/// Prefix that makes a backup key recognizable.
pub const KEY_PREFIX: &str = "SWNKEY-1-";
const MARK_BYTES: usize = 8;

/// Error while creating or opening a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("there is no swarm to back up")]
    NoSwarm,
    #[error("this is not a swarm backup, or it was created by a newer swarmnet")]
    Unknown,
    #[error(
        "cannot decrypt the backup: the key belongs to another swarm or to another CA of this swarm \
         (`docker swarm ca --rotate`), or the file is damaged"
    )]
    Sealed,
    #[error("the backup cannot be read: a newer swarmnet may have written it")]
    Undecodable(#[from] serde_json::Error),
    #[error("a backup key consists of {KEY_PREFIX} followed by 64 hexadecimal digits")]
    NoKey,
}

/// Key for the backups of a cluster; a rotation of the certificate authority changes the key.
pub struct BackupKey(Zeroizing<[u8; 32]>);

impl BackupKey {
    fn of(tables: &Tables) -> Result<Self, BackupError> {
        let cluster = tables.cluster.as_ref().ok_or(BackupError::NoSwarm)?;
        let root = cluster.root_ca.key_pem.expose().as_bytes();
        Ok(Self(Zeroizing::new(
            Sha256::new().chain_update(HEAD).chain_update(root).finalize().into(),
        )))
    }
}

impl Display for BackupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(KEY_PREFIX)?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl FromStr for BackupKey {
    type Err = BackupError;

    fn from_str(text: &str) -> Result<Self, BackupError> {
        let digits = text.trim().strip_prefix(KEY_PREFIX).ok_or(BackupError::NoKey)?.as_bytes();
        let mut key = Zeroizing::new([0; 32]);
        if digits.len() != 2 * key.len() {
            return Err(BackupError::NoKey);
        }
        for (byte, pair) in key.iter_mut().zip(digits.chunks(2)) {
            let digits = std::str::from_utf8(pair).map_err(|_| BackupError::NoKey)?;
            *byte = u8::from_str_radix(digits, 16).map_err(|_| BackupError::NoKey)?;
        }
        Ok(Self(key))
    }
}

/// Encrypts the tables; returns the backup and its key.
///
/// # Errors
/// `NoSwarm`.
pub fn seal(tables: &Tables) -> Result<(Vec<u8>, BackupKey), BackupError> {
    let key = BackupKey::of(tables)?;
    let text = Zeroizing::new(serde_json::to_vec(tables)?);
    Ok((seal::seal_marked(HEAD, &mark(tables)?, &key.0, HEAD, &[&text]), key))
}

/// True if a backup shows that it belongs to the cluster of these tables. Backups before 0.6 have no such mark.
pub fn has_mark_of(backup: &[u8], tables: &Tables) -> bool {
    let sealed = backup.strip_prefix(HEAD).unwrap_or_default();
    mark(tables).is_ok_and(|mark| sealed.starts_with(&mark))
}

fn mark(tables: &Tables) -> Result<Vec<u8>, BackupError> {
    let cluster = tables.cluster.as_ref().ok_or(BackupError::NoSwarm)?;
    let digest: [u8; 32] = Sha256::digest(cluster.id.as_str().as_bytes()).into();
    Ok(digest[..MARK_BYTES].to_vec())
}

/// Decrypts a backup and returns its tables.
///
/// # Errors
/// `Unknown`, `Sealed`, `Undecodable`.
pub fn open(backup: &[u8], key: &BackupKey) -> Result<Tables, BackupError> {
    let sealed = backup.strip_prefix(HEAD).ok_or(BackupError::Unknown)?;
    let text = seal::open(&key.0, HEAD, sealed).ok_or(BackupError::Sealed)?;
    let text = Zeroizing::new(text);
    Ok(document::decode_whole(&text)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn a_backup_opens_with_the_key_of_its_cluster_alone() {
        let tables = World::given("node n1 manager\nservice web\ntask web.1 t1 n1 running").tables;
        let (backup, key) = seal(&tables).unwrap();
        assert!(!backup.windows(3).any(|window| window == b"web"));
        let key: BackupKey = format!(" {key}\n").parse().unwrap();
        assert_eq!(open(&backup, &key).unwrap(), tables);
        let other = BackupKey(Zeroizing::new([7; 32]));
        assert!(matches!(open(&backup, &other), Err(BackupError::Sealed)));
        let mut damaged = backup.clone();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(matches!(open(&damaged, &key), Err(BackupError::Sealed)));
        assert!(matches!(open(&backup[..30], &key), Err(BackupError::Sealed)));
        assert!(matches!(open(b"PK\x03\x04", &key), Err(BackupError::Unknown)));
        assert!(matches!(seal(&Tables::default()), Err(BackupError::NoSwarm)));
        for text in ["", "SWNKEY-1-", "SWMTKN-1-aa", "SWNKEY-1-zz"] {
            assert!(matches!(text.parse::<BackupKey>(), Err(BackupError::NoKey)), "{text}");
        }
    }

    #[test]
    fn a_backup_without_a_mark_still_opens() {
        let tables = World::given("node n1 manager").tables;
        let (marked, key) = seal(&tables).unwrap();
        let text = serde_json::to_vec(&tables).unwrap();
        let unmarked = seal::seal(HEAD, &key.0, HEAD, &[&text]);
        assert!(has_mark_of(&marked, &tables));
        assert!(!has_mark_of(&unmarked, &tables));
        assert_eq!(open(&unmarked, &key).unwrap(), tables);
    }

    /// The input is a file, a key, and the clear text of a file: no fuzzer passes the authentication.
    #[test]
    fn fuzz_backups() {
        let tables = World::given("node n1 manager\nservice web\ntask web.1 t1 n1 running").tables;
        let (backup, key) = seal(&tables).unwrap();
        let seeds =
            [backup[..99].to_vec(), key.to_string().into(), serde_json::to_vec(&tables).unwrap()];
        swarmnet_fuzz::run(seeds, move |input| {
            let _ = (open(input, &key), String::from_utf8_lossy(input).parse::<BackupKey>());
            let Ok(tables) = document::decode_whole::<Tables>(input) else { return false };
            assert_eq!(
                document::decode_whole::<Tables>(&document::encode(&tables)).unwrap(),
                tables
            );
            true
        });
    }
}
