//! Pure: finds the newest credentials of an account, with which a service pulls if its own have expired.
//!
//! Some registries give all accounts one user name, so an account is a user name together with the
//! namespace of the image.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use serde_json::{Map, Value};
use swarmnet_model::service::image_name::{is_official, namespace, registry};
use swarmnet_model::service::registry::LoginOrigin;
use swarmnet_model::{
    RegistryAccess, RegistryLogin, SecretText, Service, ServiceId, Tables, Timestamp,
};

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

/// Returns the user name in credentials that have a secret; empty for a bare token.
fn user(credentials: &SecretText) -> Option<String> {
    let members = decode(credentials)?;
    let member = |wanted: &str| {
        let (_, value) = members.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
        value.as_str().filter(|text| !text.is_empty())
    };
    let of_pair = || {
        let pair = SecretText::new(String::from_utf8(STANDARD.decode(member("auth")?).ok()?).ok()?);
        Some(pair.expose().split_once(':')?.0.to_owned())
    };
    Some(member("username").map(str::to_owned).or_else(of_pair).unwrap_or_default())
}

/// Services that may use each other's credentials.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    registry: String,
    /// User name and namespace; `None`: all services of the registry.
    account: Option<(String, String)>,
}

/// Returns the credentials of a service that others may use. Credentials without an origin
/// count as the oldest for the service's registry.
fn shared(service: &Service) -> Vec<(Group, Timestamp, SecretText)> {
    let previous = service.registry.previous.as_ref().filter(|login| login.origin.is_some());
    let logins = [
        service.registry.current.as_ref().map(|it| (it, &service.spec)),
        previous.zip(service.previous_spec.as_ref()),
    ];
    let mut entries = Vec::new();
    for (RegistryLogin { credentials, origin }, spec) in logins.into_iter().flatten() {
        let (Some(user), image) = (user(credentials), &spec.task.container.image) else { continue };
        let (registry, at) = origin
            .as_ref()
            .map_or((registry(image), Timestamp::UNSET), |it| (&it.registry, it.given_at));
        for account in [None, Some((user, namespace(image).to_owned()))] {
            entries.push((
                Group { registry: registry.to_owned(), account },
                at,
                credentials.clone(),
            ));
        }
    }
    entries
}

/// Returns the parts of a service on which its shared credentials depend.
fn login_of(service: &Service) -> (&RegistryAccess, [Option<&String>; 2]) {
    let specs = [Some(&service.spec), service.previous_spec.as_ref()];
    (&service.registry, specs.map(|spec| Some(&spec?.task.container.image)))
}

/// Credentials of all services, as the users gave them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RegistryLogins {
    /// Credentials of each service, with their user name.
    own: BTreeMap<ServiceId, (SecretText, Option<String>)>,
    groups: BTreeMap<Group, BTreeMap<(Timestamp, ServiceId), SecretText>>,
    /// Value of the swarm's setting `registry.share-logins`.
    pub(crate) are_shared: bool,
}

impl RegistryLogins {
    /// Notes a change of a service; returns the registries whose newest credentials differ now.
    pub(crate) fn follow(&mut self, old: Option<&Service>, new: Option<&Service>) -> Vec<String> {
        let changed = old.or(new).filter(|_| old.map(login_of) != new.map(login_of));
        let Some(id) = changed.map(|service| &service.id) else { return Vec::new() };
        let [before, after] = [old, new].map(|it| it.map(shared).unwrap_or_default());
        let groups = before.iter().chain(&after).map(|(group, ..)| group);
        let newest: BTreeMap<_, _> =
            groups.map(|it| (it.clone(), self.newest(it).cloned())).collect();
        for (group, given_at, _) in before {
            let logins = self.groups.entry(group.clone()).or_default();
            logins.remove(&(given_at, id.clone()));
            if logins.is_empty() {
                self.groups.remove(&group);
            }
        }
        for (group, given_at, credentials) in after {
            self.groups.entry(group).or_default().insert((given_at, id.clone()), credentials);
        }
        match new.and_then(|service| service.registry.current.as_ref()) {
            Some(own) => {
                self.own.insert(id.clone(), (own.credentials.clone(), user(&own.credentials)))
            }
            None => self.own.remove(id),
        };
        let changed =
            newest.into_iter().filter(|(group, known)| known.as_ref() != self.newest(group));
        let mut registries: Vec<_> = changed.map(|(group, _)| group.registry).collect();
        registries.dedup();
        registries
    }

    /// Returns a service's own credentials, and newer ones that it may use. A public image of Docker's own
    /// brings no password of another account to a node.
    pub(crate) fn of(&self, service: &ServiceId, image: &str) -> [Option<SecretText>; 2] {
        let (own, user) = self.own.get(service).cloned().unzip();
        let newest = |account| {
            let group = Group { registry: registry(image).to_owned(), account };
            self.newest(&group).filter(|it| Some(*it) != own.as_ref()).cloned()
        };
        let renewed =
            user.flatten().and_then(|user| newest(Some((user, namespace(image).to_owned()))));
        let may_borrow = self.are_shared && (own.is_some() || !is_official(image));
        let other = renewed.or_else(|| may_borrow.then(|| newest(None))?);
        [own, other]
    }

    fn newest(&self, group: &Group) -> Option<&SecretText> {
        self.groups.get(group)?.values().next_back()
    }
}

/// Returns the credentials that a new task of the service would get.
pub fn logins_of(tables: &Tables, service: &Service) -> [Option<SecretText>; 2] {
    let mut logins = RegistryLogins {
        are_shared: tables.swarm_options().share_logins == Some(true),
        ..RegistryLogins::default()
    };
    for other in tables.services.values() {
        logins.follow(None, Some(other));
    }
    logins.of(&service.id, &service.spec.task.container.image)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::world::{at, service};

    fn login(password: &str) -> SecretText {
        let user = password.split_once(':').map_or("", |(user, _)| user);
        SecretText::new(
            URL_SAFE.encode(json!({"username": user, "password": password}).to_string()),
        )
    }

    fn given(name: &str, image: &str, password: &str, second: u64) -> Service {
        let mut given = service(name, &[&format!("image={image}")]);
        given.registry.current = Some(with_origin(&login(password), image, at(second)));
        given
    }

    #[test]
    fn the_newest_credentials_serve_all_services_of_their_account() {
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
    fn no_login_goes_to_another_account_without_the_setting() {
        let mut logins = RegistryLogins::default();
        let services = [
            ("red", "red:1"),
            ("red", "red:2"),
            ("red", "blue:1"),
            ("green", "red:3"),
            ("red", ""),
        ];
        let services = (1..).zip(services).map(|(at, (team, login))| {
            given(&format!("s{at}"), &format!("r.example/{team}/a"), login, at)
        });
        let services: Vec<_> = services.collect();
        services.iter().for_each(|service| drop(logins.follow(None, Some(service))));
        let lent = |logins: &RegistryLogins| -> Vec<_> {
            services
                .iter()
                .map(|it| logins.of(&it.id, &it.spec.task.container.image)[1].clone())
                .collect()
        };
        assert_eq!(lent(&logins), [Some(login("red:2")), None, None, None, None]);
        logins.are_shared = true;
        assert_eq!(lent(&logins)[4], Some(login("red:3")));
    }

    #[test]
    fn an_official_image_gets_no_credentials_of_other_services() {
        let (mut logins, web) = (RegistryLogins::default(), ServiceId::from_text("web"));
        logins.are_shared = true;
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
