//! Pure: registry credentials with which nodes pull the image of a service.
//!
//! Credentials are stored beside the spec, never inside: no answer shows credentials, and new
//! credentials make no task outdated. Each text is a value of the header `X-Registry-Auth`.

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::secrets::secret_text::SecretText;

/// Credentials as the user gave them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryLogin {
    pub credentials: SecretText,
    /// `None` for credentials without a secret, such as those from Docker Swarm.
    pub origin: Option<LoginOrigin>,
}

/// Registry for which credentials were given, and the time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginOrigin {
    pub registry: String,
    pub given_at: Timestamp,
}

/// Registry credentials of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegistryAccess {
    pub current: Option<RegistryLogin>,
    /// Credentials of the previous spec.
    pub previous: Option<RegistryLogin>,
}

impl RegistryAccess {
    /// Returns the credentials after a rollback.
    #[must_use]
    pub fn rolled_back(self) -> Self {
        Self { current: self.previous, previous: self.current }
    }
}

/// Choice of the credentials for a changed service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryAuth {
    Given(SecretText),
    /// Credentials that the service has now.
    #[default]
    OfSpec,
    OfPreviousSpec,
}
