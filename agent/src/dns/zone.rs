//! Pure: DNS names of the networks, and the tasks of this node with the networks each may query.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

use swarmnet_model::network::dual_stack::DualStack;
use swarmnet_model::service::stack_of;
use swarmnet_model::view::{assigned, network};
use swarmnet_model::{Item, ItemKey, NodeView, TaskId};

use super::index::{Names, Network};
use super::message::Query;
use super::name::Name;
use super::name_targets::{NameEntry, Port};
use super::records::link;
use super::resolv_conf::{ENGINE_RESOLVER, UPSTREAMS_MAX, is_upstream};
use crate::endpoint_journal::{Endpoint, EndpointJournal, NetworkKind};
use crate::wiring::task_networks::{engine_name, leaves_by_node_network};

/// Data for answering queries: names, and DNS clients by index of attachment.
#[derive(Clone, Debug, Default)]
pub struct Zone {
    names: Arc<Names>,
    dns_clients: BTreeMap<u32, Arc<DnsClient>>,
}

/// Task of this node that sends queries, through any of its attachments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsClient {
    pub task: TaskId,
    /// Lowest index of the task's attachments; limits count all attachments of a task together.
    pub endpoint_index: u32,
    /// Stack whose names are preferred.
    stack: Option<Box<str>>,
    /// Link aliases of a standalone container, with their targets.
    links: BTreeMap<Name, Name>,
    /// Networks in search order: by name, as in Docker.
    networks: Vec<Arc<Network>>,
    /// View from which the records of these networks are built.
    view: NodeView,
    pub upstreams: Upstreams,
    /// Upstreams for names without a dot, if these differ.
    for_short_names: Option<Upstreams>,
}

/// Addresses and ports of a name, as seen by a DNS client.
#[derive(Clone, Copy, Debug)]
pub struct ResolvedName<'a> {
    /// Sorted, without duplicates.
    pub addresses: &'a [Ipv4Addr],
    pub ports: &'a [Port],
    /// Subnets of the name's network, if the addresses have IPv6 twins.
    pub dual_stack: Option<DualStack>,
}

/// Name servers for queries outside the zone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Upstreams {
    /// No server: all networks of the task are internal.
    Nobody,
    /// Name servers of the host.
    Host,
    /// Name servers set by the user for the task, asked from the task's network namespace.
    Own { servers: Arc<[IpAddr]>, sandbox: Option<PathBuf> },
    /// The engine's resolver if the container is also on a network of the engine; else `others`.
    Engines { container: ContainerSandbox, others: Arc<Self> },
}

/// Container that the user may connect to further networks at any time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContainerSandbox {
    pub sandbox: PathBuf,
    /// Addresses on swarmnet's networks.
    pub own: Arc<[Ipv4Addr]>,
    /// True for a task, whose engine resolver has this node's resolver as its upstream.
    pub is_task: bool,
}

impl Zone {
    /// Builds the zone of a node.
    pub fn build(view: &NodeView, journal: &EndpointJournal) -> Self {
        Self::with_names(Arc::new(Names::build(view)), view, journal)
    }

    /// Builds the zone from existing names of the same view.
    pub fn with_names(names: Arc<Names>, view: &NodeView, journal: &EndpointJournal) -> Self {
        let mut by_task: BTreeMap<&TaskId, Vec<&Endpoint>> = BTreeMap::new();
        // The user may have connected the container of a task to further networks.
        let of_tasks = journal.joined().filter(|(_, it)| assigned(view, &it.task).is_some());
        let sandboxes: BTreeMap<_, _> =
            of_tasks.filter_map(|(_, it)| Some((it.sandbox.as_ref()?, &it.task))).collect();
        for (_, endpoint) in journal.joined() {
            let added_to =
                endpoint.sandbox.as_ref().filter(|_| assigned(view, &endpoint.task).is_none());
            let task = added_to.and_then(|sandbox| sandboxes.get(sandbox)).copied();
            by_task.entry(task.unwrap_or(&endpoint.task)).or_default().push(endpoint);
        }
        let dns_clients = by_task.into_iter().flat_map(|(task, own)| {
            let dns_client = Arc::new(dns_client(&names, view, &own, task));
            own.into_iter().map(move |endpoint| (endpoint.endpoint_index, Arc::clone(&dns_client)))
        });
        Self { dns_clients: dns_clients.collect(), names }
    }

    pub fn names(&self) -> &Arc<Names> {
        &self.names
    }

    /// Returns the task with an attachment index.
    pub fn dns_client(&self, endpoint_index: u32) -> Option<&Arc<DnsClient>> {
        self.dns_clients.get(&endpoint_index)
    }

    /// Returns the DNS client of a task, for any of its attachments.
    pub fn dns_client_of(&self, task: &TaskId) -> Option<&Arc<DnsClient>> {
        self.dns_clients.values().find(|dns_client| dns_client.task == *task)
    }

    /// True if the address belongs to an overlay of this node, visible to the DNS client or not.
    pub fn owns(&self, addr: IpAddr) -> bool {
        self.names.own(addr)
    }
}

impl DnsClient {
    /// Returns the name servers for a query outside the zone. In a task, a query without `RD` may be our
    /// own, which the engine's resolver passes back.
    pub fn upstreams_for(&self, query: &Query) -> &Upstreams {
        let has_one_label = query
            .name()
            .split_first()
            .is_some_and(|(length, rest)| usize::from(*length) == rest.len());
        self.for_short_names
            .as_ref()
            .filter(|_| has_one_label && query.recursion_desired())
            .unwrap_or(&self.upstreams)
    }

    /// Returns the addresses and ports of a name for this DNS client. As in Docker, links are searched
    /// first.
    pub fn find(&self, name: &[u8]) -> Option<ResolvedName<'_>> {
        let linked = self.links.get(name).and_then(|target| self.look_up(target.as_bytes()));
        linked.or_else(|| self.look_up(name))
    }

    /// Returns the entry of the first network on which the DNS client's stack owns the name, else of the
    /// first network with the name.
    fn look_up(&self, name: &[u8]) -> Option<ResolvedName<'_>> {
        self.first(|network| network.find(&self.view, name))
            .or_else(|| self.first(|network| network.find_below(&self.view, name)))
    }

    fn first<'a>(
        &'a self,
        look_up: impl Fn(&'a Network) -> Option<&'a NameEntry>,
    ) -> Option<ResolvedName<'a>> {
        let mut known = self.networks.iter().filter_map(|it| Some((it, look_up(it)?)));
        let first = known.next()?;
        let of_stack = self.stack.as_deref().and_then(|stack| {
            let mut all = std::iter::once(first).chain(known);
            all.find_map(|found| Some((found, found.1.addresses_of(stack)?)))
        });
        let ((network, entry), addresses) =
            of_stack.unwrap_or_else(|| (first, first.1.addresses()));
        Some(ResolvedName { addresses, ports: &entry.ports, dual_stack: network.dual_stack() })
    }

    /// Returns the names of the DNS client's networks, in search order.
    pub fn network_names(&self) -> Vec<String> {
        let names = self.networks.iter().filter_map(|network| network.name());
        names.map(ToString::to_string).collect()
    }

    /// Returns the name of an address on the DNS client's networks.
    pub fn name_of(&self, addr: IpAddr) -> Option<&Name> {
        self.networks.iter().find_map(|network| network.name_of(&self.view, addr))
    }
}

fn dns_client(names: &Names, view: &NodeView, own: &[&Endpoint], task: &TaskId) -> DnsClient {
    // The engine orders a container's devices by its own network names: eth0 is on the first
    // network.
    let networks: BTreeMap<_, _> = own
        .iter()
        .filter_map(|endpoint| match &endpoint.network {
            NetworkKind::Overlay(id) => {
                Some((engine_name(network(view, id)?), Arc::clone(names.network(id)?)))
            }
            NetworkKind::Gateway => None,
        })
        .collect();
    let internal = own.iter().all(|endpoint| endpoint.is_gateway() || endpoint.internal)
        && own.iter().any(|endpoint| !endpoint.is_gateway())
        && !assigned(view, task).is_some_and(|assigned| leaves_by_node_network(&assigned.task));
    let sandbox = own.iter().find_map(|endpoint| endpoint.sandbox.clone());
    let upstreams = match own_servers(view, task, own) {
        // Queries from the sandbox stay on the internal networks, like all packets of the task.
        servers if !servers.is_empty() => Upstreams::Own { servers: servers.into(), sandbox },
        _ if internal => Upstreams::Nobody,
        _ => Upstreams::Host,
    };
    let is_task = assigned(view, task).is_some();
    let by_engine = container_sandbox(own, is_task)
        .map(|container| Upstreams::Engines { container, others: Arc::new(upstreams.clone()) });
    // Few tasks are on a network of the engine, so names of the internet are spared the look.
    let (upstreams, for_short_names) =
        if is_task { (upstreams, by_engine) } else { (by_engine.unwrap_or(upstreams), None) };
    let labels = assigned(view, task).map(|assigned| &*assigned.task.service_labels);
    let stack = labels.and_then(stack_of).map(Into::into);
    let endpoint_index =
        own.iter().map(|endpoint| endpoint.endpoint_index).min().unwrap_or_default();
    let networks = networks.into_values().collect();
    DnsClient {
        task: task.clone(),
        endpoint_index,
        stack,
        links: links(view, task),
        networks,
        view: view.clone(),
        upstreams,
        for_short_names,
    }
}

fn links(view: &NodeView, task: &TaskId) -> BTreeMap<Name, Name> {
    let Some(Item::Backend(backend)) = view.get(&ItemKey::Backend(task.clone())) else {
        return BTreeMap::new();
    };
    let aliases = backend.attachments.iter().flat_map(|attachment| &attachment.aliases);
    let names = aliases.filter_map(|alias| {
        let (target, alias) = link(alias)?;
        Some((Name::from_text(alias)?, Name::from_text(target)?))
    });
    names.collect()
}

fn container_sandbox(own: &[&Endpoint], is_task: bool) -> Option<ContainerSandbox> {
    let sandbox = own.iter().find_map(|endpoint| endpoint.sandbox.clone())?;
    Some(ContainerSandbox {
        is_task,
        sandbox,
        own: own.iter().map(|endpoint| endpoint.address.ip()).collect(),
    })
}

/// Returns the name servers set in the task's spec, or by the user of a standalone container.
fn own_servers(view: &NodeView, task: &TaskId, own: &[&Endpoint]) -> Vec<IpAddr> {
    let spec = assigned(view, task).map(|assigned| &assigned.task.spec.container);
    let named = spec.into_iter().flat_map(|spec| &spec.dns.nameservers);
    let of_task = named.filter_map(|text| text.parse().ok());
    let of_container = own.iter().map(|endpoint| &endpoint.upstreams).find(|all| !all.is_empty());
    let named = of_task.chain(of_container.into_iter().flatten().copied());
    named
        .filter(|addr| is_upstream(*addr) && *addr != ENGINE_RESOLVER)
        .take(UPSTREAMS_MAX)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::dns::fixture::World;

    #[test]
    fn the_servers_that_the_user_of_a_plain_container_has_named_are_its_upstreams() {
        let mut world = World::of("network front 10.0.1.0/24\nasker 1 a front");
        world.view.remove(&ItemKey::Task(TaskId::from_text("a")));
        let of_a = |world: &World| {
            let zone = Zone::build(&world.view, &world.journal);
            let upstreams = zone.dns_client(1).unwrap().upstreams.clone();
            let Upstreams::Engines { container, others } = upstreams else { panic!() };
            assert_eq!(*container.own, [Ipv4Addr::new(10, 0, 0, 1)]);
            Upstreams::clone(&others)
        };
        assert_eq!(of_a(&world), Upstreams::Host);
        for endpoint in world.journal.endpoints.values_mut() {
            endpoint.upstreams = vec![ENGINE_RESOLVER, [192, 0, 2, 1].into()];
        }
        let Upstreams::Own { servers, sandbox } = of_a(&world) else { panic!() };
        assert_eq!(*servers, [IpAddr::from([192, 0, 2, 1])]);
        assert!(sandbox.is_some(), "asked from where the container stands");
    }

    #[test]
    fn a_task_on_internal_networks_asks_only_its_own_servers() {
        let mut world = World::of("network front 10.0.1.0/24\nasker 1 a front");
        world.journal.endpoints.values_mut().for_each(|endpoint| endpoint.internal = true);
        let of_a = |world: &World| {
            Zone::build(&world.view, &world.journal).dns_client(1).unwrap().upstreams.clone()
        };
        assert_eq!(of_a(&world), Upstreams::Nobody);
        for endpoint in world.journal.endpoints.values_mut() {
            endpoint.upstreams = vec![[10, 0, 1, 53].into()];
        }
        assert!(matches!(of_a(&world), Upstreams::Own { sandbox: Some(_), .. }));
    }

    #[test]
    fn networks_are_asked_in_the_order_of_the_devices_on_them() {
        let world = World::of(
            "network front 10.0.1.0/24\nnetwork traefik-public 10.0.2.0/24\n\
             network Traefik 10.0.3.0/24\nasker 1 a front traefik-public Traefik",
        );
        let zone = world.zone();
        let networks = &zone.dns_client(1).unwrap().networks;
        let names = networks.iter().map(|network| network.name().unwrap().to_string());
        assert_eq!(names.collect::<Vec<_>>(), ["traefik", "front", "traefik-public"]);
    }
}
