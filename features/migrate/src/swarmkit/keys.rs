//! Pure: `swarm-node.key` of Docker Swarm, whose PEM headers hold the keys of the Raft log.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crypto_secretbox::aead::Aead;
use crypto_secretbox::{KeyInit, Nonce, XSalsa20Poly1305};
use prost::Message;
use swarmnet_model::SecretText;
use zeroize::Zeroizing;

use super::error::DockerFileError;
use super::messages::EncryptedRecord;
use swarmnet_manager::ca::read_key;
use swarmnet_manager::encryption::autolock::UnlockKey;

/// Headers with keys of the log; the second exists while Docker changes the key.
const KEY_HEADERS: [&str; 2] = ["raft-dek: ", "raft-dek-pending: "];
const DAMAGED: DockerFileError = DockerFileError::Format { file: "swarm-node.key" };

/// Values of `EncryptedRecord::algorithm`.
const PLAIN: u64 = 0;
pub(super) const SECRETBOX: u64 = 1;
const FERNET: u64 = 2;

pub(super) type ClearText = Zeroizing<Vec<u8>>;

/// Returns the node's TLS key in PKCS #8; `None` if autolock has encrypted the key.
pub(crate) fn node_key(key_file: &str) -> Option<SecretText> {
    let lines = key_file.lines().filter(|line| !line.is_empty() && !line.contains(':'));
    let bare = Zeroizing::new(lines.flat_map(|line| [line, "\n"]).collect::<String>());
    read_key(&bare).map(|key| SecretText::new(key.serialize_pem()))
}

/// Returns the keys of log and snapshots.
pub(super) fn log_keys(
    key_file: &str,
    unlock_key: Option<&UnlockKey>,
) -> Result<Vec<ClearText>, DockerFileError> {
    let unlock_keys: Vec<_> =
        unlock_key.map(|key| key.bytes().to_vec().into()).into_iter().collect();
    let read = |value: &str| {
        let record = STANDARD.decode(value.trim()).map_err(|_| DAMAGED)?;
        if EncryptedRecord::decode(&*record).map_err(|_| DAMAGED)?.algorithm == FERNET {
            return Err(DockerFileError::Fips);
        }
        decrypt(&record, &unlock_keys).ok_or(DockerFileError::Locked)
    };
    let value = |line| KEY_HEADERS.iter().find_map(|header| str::strip_prefix(line, header));
    let keys: Vec<_> = key_file.lines().filter_map(value).map(read).collect::<Result<_, _>>()?;
    if keys.is_empty() { Err(DAMAGED) } else { Ok(keys) }
}

/// Decrypts a record with the first key that fits.
pub(super) fn decrypt(record: &[u8], keys: &[ClearText]) -> Option<ClearText> {
    let EncryptedRecord { algorithm, data, nonce } = EncryptedRecord::decode(record).ok()?;
    let with_key = |key: &ClearText| {
        let nonce = Nonce::from(<[u8; 24]>::try_from(nonce.as_slice()).ok()?);
        XSalsa20Poly1305::new_from_slice(key).ok()?.decrypt(&nonce, data.as_slice()).ok()
    };
    match algorithm {
        PLAIN => Some(data.into()),
        SECRETBOX => keys.iter().find_map(with_key).map(Zeroizing::new),
        _ => None,
    }
}
