//! Pure: services and backends → their DNS records on one network.
//!
//! | name | answer |
//! |---|---|
//! | service, its aliases | the VIP; without one all serving tasks |
//! | `tasks.` service, `tasks.` alias | all serving tasks |
//! | task (`web.1`), container (`web.1.<id>`, `docker run`'s name) | the task's address, from placement to the end |
//! | host name of a task (`--hostname`, or the short id) | the task's address, unless a service or an alias has the same name |
//! | aliases of a standalone container | the container's address while running |
//! | alias of a link (`docker run --link db:database`) | the target of `db`, for this container alone |
//! | any name above, `.` network | the same, on that network only |
//! | `_port._proto.` service | SRV: the port inside the network, and the target |
//!
//! If several stacks own a name (`db`, an alias in each), a task gets the addresses of its own
//! stack. A service's names exist as long as the service, without an address while no task serves:
//! the query is then answered at once and not sent to an upstream. Serving means running and
//! healthy, not draining. While no task serves, a name that is also the host name of the service's
//! tasks leads to the starting tasks: members of a cluster become healthy only after finding each
//! other. Of several tasks with the same name (`web.1` while replaced), the serving task is
//! preferred, then the starting, then the draining task.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use swarmnet_model::view::{Backend, NetworkItem, ServiceItem, service};
use swarmnet_model::{Attachment, NetworkId, NodeView};

use super::name::Name;
use super::name_targets::{CollectedName, NameEntry, NameTargets, Port};
use super::owners::{GroupKey, Owner};

/// Records of one group of names or addresses.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Records {
    pub(super) entries: BTreeMap<Name, NameEntry>,
    pub(super) reverse: BTreeMap<Ipv4Addr, Name>,
}

impl Records {
    /// Builds the records of a group; `owners` must include every owner of one of its names.
    pub(super) fn build<'a>(
        view: &'a NodeView,
        network: &NetworkItem,
        group: GroupKey,
        owners: impl Iterator<Item = Owner<'a>>,
    ) -> Self {
        let mut services = Vec::new();
        let mut tasks_by_service: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for owner in owners {
            match owner {
                Owner::Service(service) => services.push(service),
                Owner::Backend(backend) => {
                    let attachments = backend
                        .attachments
                        .iter()
                        .filter(|attachment| attachment.network_id == network.id);
                    let members = tasks_by_service.entry(backend.service_id.as_ref()).or_default();
                    members.extend(attachments.map(|attachment| (backend, attachment)));
                }
            }
        }
        tasks_by_service.retain(|_, members| !members.is_empty());

        let mut draft = NetworkDraft::of(network, group);
        for service in &services {
            draft.service(service, &network.id);
        }
        for (id, members) in tasks_by_service {
            draft.tasks(id.and_then(|id| service(view, id)), &members);
        }
        // SRV records repeat the final addresses of their service.
        for service in &services {
            draft.ports(service, &network.id);
        }
        draft.finish()
    }
}

/// Names of a network while collected.
struct NetworkDraft<'a> {
    network: &'a NetworkItem,
    name: Option<Name>,
    entries: BTreeMap<Name, CollectedName>,
    reverse: BTreeMap<Ipv4Addr, Name>,
    group: GroupKey,
}

/// Backend with an attachment to the network.
type Member<'a> = (&'a Backend, &'a Attachment);

impl<'a> NetworkDraft<'a> {
    fn of(network: &'a NetworkItem, group: GroupKey) -> Self {
        let name = Name::from_text(&network.name);
        Self { network, name, entries: BTreeMap::new(), reverse: BTreeMap::new(), group }
    }

    /// Returns `None` for an invalid name, and for a name of another group.
    fn entry(&mut self, text: &str) -> Option<&mut CollectedName> {
        if GroupKey::of_text(text) != self.group {
            return None;
        }
        Some(self.entries.entry(Name::from_text(text)?).or_default())
    }

    /// Adds targets to a name that services and tasks of other stacks may own as well.
    fn claim(&mut self, text: &str, stack: Option<&str>, what: impl Fn(&mut NameTargets)) {
        if let Some(entry) = self.entry(text) {
            entry.claim(stack, what);
        }
    }

    fn reverse(&mut self, addr: Ipv4Addr, text: &str) {
        if GroupKey::of_address(addr) == self.group
            && let Some(name) = Name::from_text(text).and_then(|name| self.below_network(&name))
        {
            self.reverse.insert(addr, name);
        }
    }

    /// Returns a name with the network's name appended.
    fn below_network(&self, name: &Name) -> Option<Name> {
        self.name.as_ref().map_or_else(|| Some(name.clone()), |network| name.below(network))
    }

    fn service(&mut self, service: &ServiceItem, id: &NetworkId) {
        let vip = vip_on(service, id);
        let wanted = service.networks.iter().find(|network| network.network_id == *id);
        if vip.is_none() && wanted.is_none() {
            return;
        }
        let stack = service.stack.as_deref();
        let aliases = wanted.into_iter().flat_map(|network| &network.aliases);
        for name in std::iter::once(&service.name).chain(aliases) {
            self.claim(name, stack, |targets| targets.service(vip));
            self.claim(&format!("tasks.{name}"), stack, |targets| targets.service(None));
        }
        if let Some(vip) = vip {
            self.reverse(vip, &service.name);
        }
    }

    /// Adds the backends of a service, or all backends without a service.
    fn tasks(&mut self, service: Option<&ServiceItem>, members: &[Member<'_>]) {
        for member in members {
            self.task(*member, service);
        }
        if let Some(service) = service {
            let vip = vip_on(service, &self.network.id);
            let stack = service.stack.as_deref();
            self.serve_all((&format!("tasks.{}", service.name), stack), members, None);
            self.serve_all((&service.name, stack), members, vip);
        }
    }

    /// Adds all backends to a name of their service: their addresses, or the VIP instead.
    fn serve_all(
        &mut self,
        (text, stack): (&str, Option<&str>),
        members: &[Member<'_>],
        vip: Option<Ipv4Addr>,
    ) {
        self.claim(text, stack, |targets| {
            for (backend, attachment) in members {
                targets.backend(backend, attachment.address.ip(), vip);
            }
        });
    }

    /// Adds the names that belong to this backend alone, or to part of its service.
    fn task(&mut self, member: Member<'_>, service: Option<&ServiceItem>) {
        let (backend, attachment) = member;

        let stack = service.and_then(|service| service.stack.as_deref());
        let (state, addr) = (backend.state, attachment.address.ip());
        if backend.service_id.is_some() {
            self.claim(&backend.task_name, None, |targets| targets.own(state, addr));
        }
        let container = container_name(backend);
        self.reverse(addr, &container);
        self.claim(&container, None, |targets| targets.own(state, addr));
        if let Some(hostname) = &backend.hostname {
            let of_service = service.is_some_and(|service| {
                let mut names = std::iter::once(&service.name).chain(&attachment.aliases);
                names.any(|name| name.eq_ignore_ascii_case(hostname))
            });
            self.claim(hostname, stack, |targets| targets.host(state, addr, of_service));
        }
        let vip = service.and_then(|service| vip_on(service, &self.network.id));
        for alias in attachment.aliases.iter().filter(|alias| link(alias).is_none()) {
            if service.is_some() {
                let tasks = format!("tasks.{alias}");
                self.claim(&tasks, stack, |targets| targets.backend(backend, addr, None));
            }
            self.claim(alias, stack, |targets| targets.backend(backend, addr, vip));
        }
    }

    fn ports(&mut self, service: &ServiceItem, id: &NetworkId) {
        let Some(name) = Name::from_text(&service.name) else { return };
        let Some(addresses) = self.entries.get(&name).map(|entry| entry.targets.addresses()) else {
            return;
        };
        let known = vip_on(service, id).is_some()
            || service.networks.iter().any(|network| network.network_id == *id);
        let (true, Some(target)) = (known, self.below_network(&name)) else { return };

        for port in service.ports.iter().filter(|port| !port.name.is_empty()) {
            let text = format!("_{}._{}.{}", port.name, port.protocol, service.name);
            if let Some(entry) = self.entry(&text) {
                entry.targets.same(&addresses);
                entry.ports.push(Port { number: port.target_port, target: target.clone() });
            }
        }
    }

    fn finish(self) -> Records {
        let entries = self.entries.into_iter().map(|(name, found)| (name, found.finish()));
        Records { entries: entries.collect(), reverse: self.reverse }
    }
}

/// Returns target and alias of a link.
///
/// Links are stored among the aliases of a standalone container, in Docker's form `db:database`:
/// managers and nodes of every version pass such aliases on, and host names never contain a colon.
pub(super) fn link(alias: &str) -> Option<(&str, &str)> {
    alias.split_once(':')
}

fn container_name(backend: &Backend) -> String {
    match backend.service_id {
        Some(_) => format!("{}.{}", backend.task_name, backend.task_id),
        None => backend.task_name.clone(),
    }
}

fn vip_on(service: &ServiceItem, network: &NetworkId) -> Option<Ipv4Addr> {
    let vip = service.vips.iter().find(|vip| vip.network_id == *network)?;
    Some(vip.address.ip())
}
