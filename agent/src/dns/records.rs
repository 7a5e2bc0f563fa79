//! Pure: the node's view → the names of each network.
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

use std::collections::btree_map::Entry as MapEntry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_model::network::dual_stack::DualStack;
use swarmnet_model::view::{
    Backend, NetworkItem, OrdMap, ServiceItem, backends, networks, service, services,
};
use swarmnet_model::{Attachment, NetworkId, NodeView, ServiceId, TaskId};

use super::name::{Name, before};
use super::name_targets::{CollectedName, NameEntry, NameOwner, NameTargets, Port, ordered};

/// DNS names of all networks of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    networks: BTreeMap<NetworkId, Arc<Network>>,
    /// Backends whose service is not in the view yet; their names change when the service arrives.
    pub(super) orphans: BTreeMap<TaskId, ServiceId>,
}

/// DNS names of a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    name: Option<Name>,
    subnet: Ipv4Network,
    dual_stack: Option<DualStack>,
    /// A persistent map: changing a single name does not copy the rest.
    entries: OrdMap<Name, Arc<NameEntry>>,
    reverse: OrdMap<Ipv4Addr, Arc<AddressEntry>>,
}

/// Name and owners of an address, for reverse queries.
#[derive(Clone, Debug, PartialEq, Eq)]
struct AddressEntry {
    name: Name,
    /// Sorted, without duplicates.
    owners: Vec<NameOwner>,
}

/// Key of an entry: a name, or an address for reverse queries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Name(Name),
    Address(Ipv4Addr),
}

impl Network {
    pub fn name(&self) -> Option<&Name> {
        self.name.as_ref()
    }

    pub fn find(&self, name: &[u8]) -> Option<&NameEntry> {
        self.entries.get(name).map(|entry| &**entry)
    }

    /// Returns the entry of `name` if the name ends with the network's own name.
    pub fn find_below(&self, name: &[u8]) -> Option<&NameEntry> {
        self.find(before(name, self.name.as_ref()?.as_bytes())?)
    }

    pub fn dual_stack(&self) -> Option<DualStack> {
        self.dual_stack
    }

    pub fn name_of(&self, addr: IpAddr) -> Option<&Name> {
        let addr = match addr {
            IpAddr::V4(addr) => addr,
            IpAddr::V6(addr) => self.dual_stack?.ipv4_of(addr)?,
        };
        self.reverse.get(&addr).map(|entry| &entry.name)
    }

    /// Returns the owners of a name or address.
    pub(super) fn owners(&self, key: &Key) -> &[NameOwner] {
        let found = match key {
            Key::Name(name) => self.entries.get(name).map(|entry| &entry.owners),
            Key::Address(addr) => self.reverse.get(addr).map(|entry| &entry.owners),
        };
        found.map_or(&[], Vec::as_slice)
    }

    /// Replaces the entries of `keys` by the entries of `other`.
    pub(super) fn take(&mut self, other: &Self, keys: &BTreeSet<Key>) {
        for key in keys {
            match key {
                Key::Name(name) => match other.entries.get(name) {
                    Some(entry) => drop(self.entries.insert(name.clone(), Arc::clone(entry))),
                    None => drop(self.entries.remove(name)),
                },
                Key::Address(addr) => match other.reverse.get(addr) {
                    Some(entry) => drop(self.reverse.insert(*addr, Arc::clone(entry))),
                    None => drop(self.reverse.remove(addr)),
                },
            }
        }
    }

    /// Returns all names and addresses of the network.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        let names = self.entries.keys().cloned().map(Key::Name);
        names.chain(self.reverse.keys().copied().map(Key::Address))
    }
}

impl Names {
    /// Builds the names of all networks of a view.
    pub fn build(view: &NodeView) -> Self {
        Self::of_some(view, &services(view).collect::<Vec<_>>(), backends(view))
    }

    /// Builds the names of selected services and backends of a view.
    pub(super) fn of_some<'a>(
        view: &'a NodeView,
        services: &[&'a ServiceItem],
        backends: impl Iterator<Item = &'a Backend>,
    ) -> Self {
        let mut orphans = BTreeMap::new();
        let mut drafts: BTreeMap<&NetworkId, NetworkDraft<'_>> =
            networks(view).map(|network| (&network.id, NetworkDraft::of(network))).collect();
        for service in services {
            drafts.iter_mut().for_each(|(id, draft)| draft.service(service, id));
        }
        // Backends are grouped by service, so that the service's names are looked up once per
        // group.
        let mut teams: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for backend in backends {
            teams.entry(backend.service_id.as_ref()).or_default().push(backend);
        }
        for (id, team) in teams {
            let service = id.and_then(|id| service(view, id));
            if let (Some(missing), None) = (id, service) {
                orphans.extend(team.iter().map(|it| (it.task_id.clone(), missing.clone())));
            }
            for (network, members) in by_network(&team) {
                if let Some(draft) = drafts.get_mut(network) {
                    draft.tasks(service, &members);
                }
            }
        }
        for service in services {
            drafts.iter_mut().for_each(|(id, draft)| draft.ports(service, id));
        }
        let finished = drafts.into_iter().map(|(id, draft)| (id.clone(), draft.finish()));
        Self { networks: finished.collect(), orphans }
    }

    pub fn network(&self, id: &NetworkId) -> Option<&Arc<Network>> {
        self.networks.get(id)
    }

    /// True if the address belongs to an overlay of this node.
    pub fn own(&self, addr: IpAddr) -> bool {
        self.networks.values().any(|network| match addr {
            IpAddr::V4(addr) => network.subnet.contains(addr),
            IpAddr::V6(addr) => network.dual_stack.is_some_and(|both| both.ipv6.contains(addr)),
        })
    }

    pub(super) fn networks(&self) -> impl Iterator<Item = (&NetworkId, &Arc<Network>)> {
        self.networks.iter()
    }

    pub(super) fn set(&mut self, id: NetworkId, network: Network) {
        self.networks.insert(id, Arc::new(network));
    }
}

/// Names of a network while collected.
struct NetworkDraft<'a> {
    network: &'a NetworkItem,
    name: Option<Name>,
    entries: BTreeMap<Name, CollectedName>,
    reverse: BTreeMap<Ipv4Addr, AddressEntry>,
}

/// Service or task that owns a DNS name.
struct OwnerInStack<'a> {
    owner: NameOwner,
    /// Stack of the service.
    stack: Option<&'a str>,
}

/// Backend with an attachment to the network.
type Member<'a> = (&'a Backend, &'a Attachment);

fn by_network<'a>(team: &[&'a Backend]) -> BTreeMap<&'a NetworkId, Vec<Member<'a>>> {
    let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for backend in team {
        for attachment in &backend.attachments {
            members.entry(&attachment.network_id).or_default().push((*backend, attachment));
        }
    }
    members
}

impl<'a> NetworkDraft<'a> {
    fn of(network: &'a NetworkItem) -> Self {
        let name = Name::from_text(&network.name);
        Self { network, name, entries: BTreeMap::new(), reverse: BTreeMap::new() }
    }

    fn entry(&mut self, name: Name, owner: &NameOwner) -> &mut CollectedName {
        let entry = self.entries.entry(name).or_default();
        if entry.owners.is_empty() {
            // Most names have a single owner; `push` would allocate room for four.
            entry.owners.reserve_exact(1);
        }
        entry.owners.push(owner.clone());
        entry
    }

    /// Adds targets to a name that services and tasks of other stacks may own as well.
    fn claim(
        &mut self,
        text: &str,
        owner_in_stack: &OwnerInStack<'_>,
        what: impl Fn(&mut NameTargets),
    ) {
        if let Some(name) = Name::from_text(text) {
            self.entry(name, &owner_in_stack.owner).claim(owner_in_stack.stack, what);
        }
    }

    fn reverse(&mut self, addr: Ipv4Addr, name: &Name, owner: &NameOwner) {
        let Some(name) = self.below_network(name) else { return };
        match self.reverse.entry(addr) {
            MapEntry::Vacant(free) => {
                free.insert(AddressEntry { name, owners: vec![owner.clone()] });
            }
            MapEntry::Occupied(mut held) => {
                let entry = held.get_mut();
                entry.name = name;
                entry.owners.push(owner.clone());
            }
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
        let owner = NameOwner::Service(service.id.clone());
        let owner_in_stack = OwnerInStack { owner, stack: service.stack.as_deref() };
        let aliases = wanted.into_iter().flat_map(|network| &network.aliases);
        for name in std::iter::once(&service.name).chain(aliases) {
            self.claim(name, &owner_in_stack, |targets| targets.service(vip));
            self.claim(&format!("tasks.{name}"), &owner_in_stack, |targets| targets.service(None));
        }
        if let Some((vip, name)) = vip.zip(Name::from_text(&service.name)) {
            self.reverse(vip, &name, &owner_in_stack.owner);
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
        let Some(name) = Name::from_text(text) else { return };
        let entry = self.entries.entry(name).or_default();
        let owners = members.iter().map(|(backend, _)| NameOwner::Backend(backend.task_id.clone()));
        entry.owners.extend(owners);
        entry.claim(stack, |targets| {
            for (backend, attachment) in members {
                targets.backend(backend, attachment.address.ip(), vip);
            }
        });
    }

    /// Adds the names that belong to this backend alone, or to part of its service.
    fn task(&mut self, member: Member<'_>, service: Option<&ServiceItem>) {
        let (backend, attachment) = member;
        let owner = NameOwner::Backend(backend.task_id.clone());
        let stack = service.and_then(|service| service.stack.as_deref());
        let (state, addr) = (backend.state, attachment.address.ip());
        let task_name = backend.service_id.as_ref().map(|_| &backend.task_name);
        if let Some(name) = task_name.and_then(|text| Name::from_text(text)) {
            self.entry(name, &owner).targets.own(state, addr);
        }
        if let Some(name) = Name::from_text(&container_name(backend)) {
            self.reverse(addr, &name, &owner);
            self.entry(name, &owner).targets.own(state, addr);
        }
        let owner_in_stack = OwnerInStack { owner, stack };
        if let Some(hostname) = &backend.hostname {
            let of_service = service.is_some_and(|service| {
                let mut names = std::iter::once(&service.name).chain(&attachment.aliases);
                names.any(|name| name.eq_ignore_ascii_case(hostname))
            });
            self.claim(hostname, &owner_in_stack, |targets| targets.host(state, addr, of_service));
        }
        let vip = service.and_then(|service| vip_on(service, &self.network.id));
        for alias in attachment.aliases.iter().filter(|alias| link(alias).is_none()) {
            if service.is_some() {
                let tasks = format!("tasks.{alias}");
                self.claim(&tasks, &owner_in_stack, |targets| targets.backend(backend, addr, None));
            }
            self.claim(alias, &owner_in_stack, |targets| targets.backend(backend, addr, vip));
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
        let owner = NameOwner::Service(service.id.clone());
        for port in service.ports.iter().filter(|port| !port.name.is_empty()) {
            let text = format!("_{}._{}.{}", port.name, port.protocol, service.name);
            if let Some(name) = Name::from_text(&text) {
                let entry = self.entry(name, &owner);
                entry.targets.same(&addresses);
                entry.ports.push(Port { number: port.target_port, target: target.clone() });
            }
        }
    }

    fn finish(self) -> Arc<Network> {
        let entries =
            self.entries.into_iter().map(|(name, found)| (name, Arc::new(found.finish())));
        Arc::new(Network {
            name: self.name,
            subnet: self.network.subnet.subnet,
            dual_stack: self.network.subnet.dual_stack(),
            entries: entries.collect(),
            reverse: self.reverse.into_iter().map(|(addr, it)| (addr, it.finish())).collect(),
        })
    }
}

impl AddressEntry {
    fn finish(self) -> Arc<Self> {
        Arc::new(Self { name: self.name, owners: ordered(self.owners) })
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
