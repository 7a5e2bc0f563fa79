//! Pure: encrypted networks: the keys of nodes, and the parts of a swarm that are encrypted.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// Driver option of an encrypted network. As in Docker, every value switches encryption on.
pub const ENCRYPTED_OPTION: &str = "encrypted";
/// UDP port of WireGuard: firewalls that were made for Docker Swarm let it pass.
pub const ENCRYPTION_PORT: u16 = 7946;
/// Bytes that WireGuard adds to a packet: headers of IPv4, UDP and its own, and the tag.
pub const WIREGUARD_OVERHEAD: u32 = 60;

/// Public WireGuard key of a node, shown in base64 as by `wg show`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct PublicKey(pub [u8; 32]);

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&STANDARD.encode(self.0))
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        key.to_string()
    }
}

impl TryFrom<String> for PublicKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = STANDARD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or("a public key has 32 bytes, in base64")
    }
}

/// Key and UDP port of a node's end of the encrypted tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelKey {
    pub public_key: PublicKey,
    pub port: u16,
}

/// Report of a node on its encrypted tunnel. Nodes report only while they need one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeEncryption {
    Ready(TunnelKey),
    Unable { reason: String },
}

/// Parts of a swarm that are encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum EncryptionScope {
    #[default]
    Nothing,
    /// Some networks, and the published ports of their tasks.
    Networks,
    /// The ingress network, too: the published ports of all tasks.
    AllPorts,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_of_another_length_is_refused() {
        let key = PublicKey([7; 32]);
        assert_eq!(PublicKey::try_from(key.to_string()), Ok(key));
        assert!(PublicKey::try_from("AAAA".to_owned()).is_err());
    }
}
