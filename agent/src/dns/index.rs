//! Pure: index from groups of DNS names to their owners in the node's view.
//!
//! The records of a group are built at the first query for one of its names, and are kept until one of
//! its owners changes. An update takes time in proportion to the changed groups.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use swarmnet_model::difference::differences;
use swarmnet_model::network::dual_stack::DualStack;
use swarmnet_model::view::{ItemKey, NetworkItem, OrdMap, backends, networks, service, services};
use swarmnet_model::{NetworkId, NodeView};

use super::name::{Name, before};
use super::name_targets::NameEntry;
use super::owners::{GroupKey, Owner};
use super::records::Records;
use crate::lookup::{IndexSet, Table, distribute, find_or_add, next_position};

/// Most changed owners for an update; beyond, a new index costs less.
const CHANGED_MAX: usize = 1_000;

/// DNS names of all networks of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    networks: BTreeMap<NetworkId, Arc<Network>>,
}

/// DNS names of a network. Lookups need the view that the index is up to date with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    item: Arc<NetworkItem>,
    name: Option<Name>,
    /// A persistent map: changing a single group does not copy the rest.
    groups: OrdMap<GroupKey, Arc<Group>>,
}

#[derive(Debug, Eq)]
struct Group {
    /// Sorted keys, which all groups of a new index share.
    keys: Arc<Vec<ItemKey>>,
    /// Positions of the owners in `keys`: ascending, without duplicates.
    positions: Vec<u32>,
    records: OnceLock<Box<Records>>,
}

impl Group {
    fn of(owners: Vec<ItemKey>) -> Arc<Self> {
        let positions = (0..).take(owners.len()).collect();
        Arc::new(Self { keys: Arc::new(owners), positions, records: OnceLock::new() })
    }

    fn owners(&self) -> impl Iterator<Item = &ItemKey> {
        self.positions.iter().map(|position| &self.keys[*position as usize])
    }
}

impl PartialEq for Group {
    fn eq(&self, other: &Self) -> bool {
        self.owners().eq(other.owners()) && self.records == other.records
    }
}

/// Groups of a network, while its index is built.
#[derive(Default)]
struct Members {
    groups: IndexSet<GroupKey>,
    /// Position of a group, and of one of its owners.
    pairs: Vec<(u32, u32)>,
}

impl Members {
    fn add(&mut self, groups: &[GroupKey], owner: u32) {
        for group in groups {
            self.pairs.push((find_or_add(&mut self.groups, *group), owner));
        }
    }

    fn into_groups(self) -> impl Iterator<Item = (GroupKey, Vec<u32>)> {
        let owners = distribute(self.groups.len(), self.pairs.iter().copied());
        self.groups.into_iter().zip(owners)
    }
}

impl Network {
    /// Builds the index from the positions of each group's owners in `keys`.
    fn new(item: &NetworkItem, keys: &Arc<Vec<ItemKey>>, members: Members) -> Self {
        let mut groups = OrdMap::new();
        for (key, mut positions) in members.into_groups() {
            positions.dedup();
            let group = Group { keys: Arc::clone(keys), positions, records: OnceLock::new() };
            groups.insert(key, Arc::new(group));
        }
        Self { item: Arc::new(item.clone()), name: Name::from_text(&item.name), groups }
    }

    pub fn name(&self) -> Option<&Name> {
        self.name.as_ref()
    }

    pub fn dual_stack(&self) -> Option<DualStack> {
        self.item.subnet.dual_stack()
    }

    pub fn find(&self, view: &NodeView, name: &[u8]) -> Option<&NameEntry> {
        self.records(view, GroupKey::of_query(name))?.entries.get(name)
    }

    /// Returns the entry of `name` if the name ends with the network's own name.
    pub fn find_below(&self, view: &NodeView, name: &[u8]) -> Option<&NameEntry> {
        self.find(view, before(name, self.name.as_ref()?.as_bytes())?)
    }

    pub fn name_of(&self, view: &NodeView, addr: IpAddr) -> Option<&Name> {
        let addr = match addr {
            IpAddr::V4(addr) => addr,
            IpAddr::V6(addr) => self.dual_stack()?.ipv4_of(addr)?,
        };
        self.records(view, GroupKey::of_address(addr))?.reverse.get(&addr)
    }

    fn records(&self, view: &NodeView, key: GroupKey) -> Option<&Records> {
        let group = self.groups.get(&key)?;
        Some(group.records.get_or_init(|| {
            let owners = group.owners().filter_map(|owner| Owner::find(view, owner));
            Box::new(Records::build(view, &self.item, key, owners))
        }))
    }

    fn owners(&self, key: GroupKey) -> impl Iterator<Item = &ItemKey> {
        self.groups.get(&key).into_iter().flat_map(|group| group.owners())
    }
}

impl Names {
    /// Builds the index of all networks of a view.
    pub fn build(view: &NodeView) -> Self {
        let mut keys = Vec::with_capacity(view.len());
        let mut members: Table<_, _> =
            networks(view).map(|network| (&network.id, Members::default())).collect();
        let mut add = |key: ItemKey, owner: Owner<'_>| {
            let position = next_position(&keys);
            owner.visit_groups(|network, groups| {
                if let Some(members) = members.get_mut(network) {
                    members.add(groups, position);
                }
            });
            keys.push(key);
        };
        for service in services(view) {
            add(ItemKey::Service(service.id.clone()), Owner::Service(service));
        }
        for backend in backends(view) {
            add(ItemKey::Backend(backend.task_id.clone()), Owner::Backend(backend));
        }
        let keys = Arc::new(keys);
        let networks = networks(view).map(|network| {
            let members = members.remove(&network.id).unwrap_or_default();
            (network.id.clone(), Arc::new(Network::new(network, &keys, members)))
        });
        Self { networks: networks.collect() }
    }

    /// Returns the index of `after` from this index of `before`; `None` if it must be built again.
    pub fn updated(&self, before: &NodeView, after: &NodeView) -> Option<Self> {
        let changed = self.changed_owners(before, after)?;
        // Each group that had or has a changed owner, with the changed owners that it has now.
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for key in &changed {
            if let Some(owner) = Owner::find(before, key) {
                owner.visit_groups(|network, former| {
                    for group in former {
                        groups.entry((network, *group)).or_default();
                    }
                });
            }
            if let Some(owner) = Owner::find(after, key) {
                owner.visit_groups(|network, present| {
                    for group in present {
                        groups.entry((network, *group)).or_default().push(*key);
                    }
                });
            }
        }
        let mut names = self.clone();
        for ((id, group), mut owners) in groups {
            let Some(network) = names.networks.get_mut(id).map(Arc::make_mut) else { continue };
            let former = self.networks[id].owners(group);
            owners.extend(former.filter(|owner| !changed.contains(owner)));
            owners.sort();
            owners.dedup();
            if owners.is_empty() {
                network.groups.remove(&group);
            } else {
                network.groups.insert(group, Group::of(owners.into_iter().cloned().collect()));
            }
        }
        Some(names)
    }

    /// Returns the owners whose names may differ; `None` if they are many, or if a network differs.
    fn changed_owners<'a>(
        &'a self,
        before: &'a NodeView,
        after: &'a NodeView,
    ) -> Option<BTreeSet<&'a ItemKey>> {
        let mut changed = BTreeSet::new();
        for difference in differences(before, after) {
            match difference.key {
                ItemKey::Network(_) => return None,
                ItemKey::Settings | ItemKey::Peer(_) | ItemKey::Task(_) => continue,
                ItemKey::Backend(_) => {}
                // The names of a backend also depend on its service.
                ItemKey::Service(id) => {
                    let service = service(after, id).or_else(|| service(before, id))?;
                    let group = GroupKey::of_text(&service.name);
                    changed
                        .extend(self.networks.values().flat_map(|network| network.owners(group)));
                }
            }
            changed.insert(difference.key);
            if changed.len() > CHANGED_MAX {
                return None;
            }
        }
        Some(changed)
    }

    pub fn network(&self, id: &NetworkId) -> Option<&Arc<Network>> {
        self.networks.get(id)
    }

    /// True if the address belongs to an overlay of this node.
    pub fn own(&self, addr: IpAddr) -> bool {
        self.networks.values().any(|network| match addr {
            IpAddr::V4(addr) => network.item.subnet.subnet.contains(addr),
            IpAddr::V6(addr) => network.dual_stack().is_some_and(|both| both.ipv6.contains(addr)),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::dns::fixture::World;

    const NETWORKS: &str = "network net 10.0.1.0/24\nnetwork other 10.0.2.0/24\n";

    /// Lines of which each may or may not be there; names collide across services, tasks and aliases.
    const LINES: [&str; 16] = [
        "service web vip net=10.0.1.2 port:http:80",
        "service web vip net=10.0.1.3,api other=10.0.2.2 port:http:81 port:admin:82 stack:two",
        "service api dnsrr net=-,web port:grpc:50 stack:one",
        "service web.1 vip net=10.0.1.4",
        "service api vip other=10.0.2.4,web stack:two",
        "task web.1 active net=10.0.1.10,api",
        "task web.1 draining net=10.0.1.10 other=10.0.2.10",
        "task web.2 placed net=10.0.1.11 host:web",
        "task web.2 active net=10.0.1.11,short other=10.0.2.11",
        "task web.3 down net=10.0.1.12 host:short",
        "task api.1 active net=10.0.1.20,web other=10.0.2.20",
        "task api.1 placed net=10.0.1.21 host:API",
        "task api.2 active other=10.0.2.22,short",
        "plain web active net=10.0.1.30,short",
        "plain lone active net=10.0.1.31,api other=10.0.2.31",
        "task web.1.1 active net=10.0.1.40",
    ];

    fn view(lines: u16) -> NodeView {
        let here = LINES.iter().enumerate().filter(|(bit, _)| lines & (1 << bit) != 0);
        let lines: Vec<_> = here.map(|(_, line)| *line).collect();
        World::of(&format!("{NETWORKS}{}", lines.join("\n"))).view
    }

    /// Builds the records of every group, and compares them with those from all owners of the view.
    fn queried(names: Names, view: &NodeView) -> Names {
        for network in names.networks.values() {
            for group in network.groups.keys() {
                let expected = Records::build(
                    view,
                    &network.item,
                    *group,
                    view.values().filter_map(Owner::of),
                );
                assert_eq!(network.records(view, *group), Some(&expected));
            }
        }
        names
    }

    proptest! {
        #[test]
        fn names_that_follow_are_those_that_are_built(steps in prop::collection::vec(any::<u16>(), 2..8)) {
            let mut before = view(steps[0]);
            let mut names = queried(Names::build(&before), &before);
            for step in &steps[1..] {
                let after = view(*step);
                names = queried(names.updated(&before, &after).unwrap(), &after);
                prop_assert_eq!(&names, &queried(Names::build(&after), &after));
                before = after;
            }
        }
    }

    #[test]
    fn another_network_needs_all_names_anew() {
        let before = NodeView::new();
        let after = view(1);
        assert_eq!(Names::default().updated(&before, &after), None);
    }
}
