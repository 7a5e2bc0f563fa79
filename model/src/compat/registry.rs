//! Pure: the stored form of a registry login: the credentials, with the origin as the last member of
//! their JSON object. The user's bytes around this member stay as they are.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

use crate::clock::Timestamp;
use crate::secrets::secret_text::SecretText;
use crate::service::registry::{LoginOrigin, RegistryLogin};

const BEFORE_REGISTRY: &str = r#","swarmnet":{"registry":""#;
const BEFORE_TIME: &str = r#"","given_at":"#;

impl Serialize for RegistryLogin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        fold(self).as_ref().unwrap_or(&self.credentials).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RegistryLogin {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        SecretText::deserialize(deserializer).map(Self::from)
    }
}

impl From<SecretText> for RegistryLogin {
    fn from(credentials: SecretText) -> Self {
        unfold(&credentials).unwrap_or(Self { credentials, origin: None })
    }
}

fn fold(login: &RegistryLogin) -> Option<SecretText> {
    let LoginOrigin { registry, given_at } = login.origin.as_ref()?;
    let json = decode(&login.credentials)?;
    let (members, end) = json.split_at(json.rfind('}')?);
    Some(encode(&[
        members,
        BEFORE_REGISTRY,
        registry,
        BEFORE_TIME,
        &given_at.0.to_string(),
        "}",
        end,
    ]))
}

fn unfold(stored: &SecretText) -> Option<RegistryLogin> {
    let json = decode(stored)?;
    let (members, rest) = json.rsplit_once(BEFORE_REGISTRY)?;
    let (registry, rest) = rest.split_once(BEFORE_TIME)?;
    let (time, end) = rest.split_once('}').filter(|(_, end)| end.trim_end() == "}")?;
    let origin =
        LoginOrigin { registry: registry.to_owned(), given_at: Timestamp(time.parse().ok()?) };
    Some(RegistryLogin { credentials: encode(&[members, end]), origin: Some(origin) })
}

fn decode(credentials: &SecretText) -> Option<Zeroizing<String>> {
    String::from_utf8(URL_SAFE.decode(credentials.expose()).ok()?).ok().map(Zeroizing::new)
}

fn encode(parts: &[&str]) -> SecretText {
    SecretText::new(URL_SAFE.encode(Zeroizing::new(parts.concat())))
}
