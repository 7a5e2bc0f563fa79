//! Pure: finds the newest credentials that any service was given for a registry.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde_json::{Map, Value};
use swarmnet_model::image_name::{is_official, registry};
use swarmnet_model::registry::LoginOrigin;
use swarmnet_model::{RegistryAccess, RegistryLogin, SecretText, Service, ServiceId, Timestamp};

/// Members with a secret. The CLI also sends an object for a user who is not logged in.
const SECRET_MEMBERS: [&str; 4] = ["password", "auth", "identitytoken", "registrytoken"];

/// Returns credentials for an image with their origin, to be stored.
pub(crate) fn with_origin(credentials: &SecretText, image: &str, now: Timestamp) -> RegistryLogin {
    if decode(credentials).is_none() {
        return credentials.clone().into();
    }
    let origin = LoginOrigin { registry: registry(image).to_owned(), given_at: now };
    RegistryLogin { credentials: credentials.clone(), origin: Some(origin) }
}

/// Returns the members of credentials that have a secret.
fn decode(credentials: &SecretText) -> Option<Map<String, Value>> {
    let members: Map<_, _> =
        serde_json::from_slice(&URL_SAFE.decode(credentials.expose()).ok()?).ok()?;
    let is_secret = |(name, value): (&String, &Value)| {
        SECRET_MEMBERS.iter().any(|secret| name.eq_ignore_ascii_case(secret))
            && value.as_str().is_some_and(|text| !text.is_empty())
    };
    members.iter().any(is_secret).then_some(members)
}

/// Returns the credentials of a service that others may use. Credentials from older versions have no
/// origin, and count as the oldest for the service's registry.
fn shared(service: &Service) -> impl Iterator<Item = (LoginOrigin, SecretText)> {
    let registry = registry(&service.spec.task.container.image);
    let unknown = LoginOrigin { registry: registry.to_owned(), given_at: Timestamp::UNSET };
    let previous = service.registry.previous.iter().filter(|login| login.origin.is_some());
    let logins = service
        .registry
        .current
        .iter()
        .chain(previous)
        .filter(|login| decode(&login.credentials).is_some());
    logins.map(move |login| {
        (login.origin.clone().unwrap_or(unknown.clone()), login.credentials.clone())
    })
}

/// Returns the parts of a service on which its shared credentials depend.
fn login_of(service: &Service) -> (&RegistryAccess, &str) {
    (&service.registry, &service.spec.task.container.image)
}

/// Credentials of all services, as the users gave them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RegistryLogins {
    own: BTreeMap<ServiceId, SecretText>,
    by_registry: BTreeMap<String, BTreeMap<(Timestamp, ServiceId), SecretText>>,
}

impl RegistryLogins {
    /// Notes a change of a service; returns the registries whose newest credentials differ now.
    pub(crate) fn follow(&mut self, old: Option<&Service>, new: Option<&Service>) -> Vec<String> {
        if old.map(login_of) == new.map(login_of) {
            return Vec::new();
        }
        let [before, after]: [Vec<_>; 2] =
            [old, new].map(|it| it.into_iter().flat_map(shared).collect());
        let registries = before.iter().chain(&after).map(|(origin, _)| origin.registry.clone());
        let newest: BTreeMap<_, _> =
            registries.map(|name| (name.clone(), self.newest(&name).cloned())).collect();
        let Some(id) = old.or(new).map(|service| &service.id) else { return Vec::new() };
        for (LoginOrigin { registry, given_at }, _) in before {
            self.by_registry.entry(registry).or_default().remove(&(given_at, id.clone()));
        }
        for (LoginOrigin { registry, given_at }, credentials) in after {
            self.by_registry
                .entry(registry)
                .or_default()
                .insert((given_at, id.clone()), credentials);
        }
        self.by_registry.retain(|_, logins| !logins.is_empty());
        match new.and_then(|service| service.registry.current.as_ref()) {
            Some(own) => self.own.insert(id.clone(), own.credentials.clone()),
            None => self.own.remove(id),
        };
        let changed =
            newest.into_iter().filter(|(name, known)| known.as_ref() != self.newest(name));
        changed.map(|(name, _)| name).collect()
    }

    /// Returns a service's own credentials, and the newest for the image's registry if these differ.
    /// A public image of Docker's own brings no password of another service to a node.
    pub(crate) fn of(&self, service: &ServiceId, image: &str) -> [Option<SecretText>; 2] {
        let own = self.own.get(service);
        let is_shared = own.is_some() || !is_official(image);
        let newest = self.newest(registry(image)).filter(|it| is_shared && Some(*it) != own);
        [own.cloned(), newest.cloned()]
    }

    fn newest(&self, registry: &str) -> Option<&SecretText> {
        self.by_registry.get(registry)?.values().next_back()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::world::{at, service};

    fn login(password: &str) -> SecretText {
        SecretText::new(URL_SAFE.encode(json!({"password": password}).to_string()))
    }

    fn given(name: &str, image: &str, password: &str, second: u64) -> Service {
        let mut given = service(name, &[&format!("image={image}")]);
        given.registry.current = Some(with_origin(&login(password), image, at(second)));
        given
    }

    #[test]
    fn the_newest_credentials_serve_all_services_of_their_registry() {
        let mut logins = RegistryLogins::default();
        let (old, new) = (given("z", "r.example/a", "old", 1), given("a", "r.example/b", "new", 2));
        assert_eq!(logins.follow(None, Some(&new)), ["r.example"]);
        assert!(logins.follow(None, Some(&old)).is_empty());
        assert!(logins.follow(None, Some(&given("anonymous", "r.example/c", "", 3))).is_empty());
        assert_eq!(logins.of(&old.id, "r.example/a"), [Some(login("old")), Some(login("new"))]);
        assert_eq!(logins.of(&new.id, "r.example/b"), [Some(login("new")), None]);
        assert_eq!(logins.of(&ServiceId::from_text("web"), "nginx"), [None, None]);
        assert_eq!(logins.follow(Some(&new), None), ["r.example"]);
        assert_eq!(logins.of(&old.id, "r.example/a"), [Some(login("old")), None]);
    }

    #[test]
    fn an_official_image_gets_no_credentials_of_other_services() {
        let (mut logins, web) = (RegistryLogins::default(), ServiceId::from_text("web"));
        logins.follow(None, Some(&given("shop", "team/shop", "hub", 1)));
        assert_eq!(logins.of(&web, "nginx:1"), [None, None]);
        assert_eq!(logins.of(&web, "team/web"), [None, Some(login("hub"))]);
    }

    #[test]
    fn credentials_are_not_shared_with_the_registry_of_a_later_image() {
        let (mut logins, mut moved) =
            (RegistryLogins::default(), given("a", "r.example/a", "x", 1));
        moved.spec.task.container.image = "other.example/a".to_owned();
        assert_eq!(logins.follow(None, Some(&moved)), ["r.example"]);
    }
}
