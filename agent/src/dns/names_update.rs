//! Pure: updates DNS names from a view to the next in time proportional to the difference. Every
//! name knows its owners; only names that a changed service or backend owns, before or after, are
//! rebuilt.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::difference::differences;
use swarmnet_model::view::{Backend, service};
use swarmnet_model::{Item, ItemKey, NetworkId, NodeView, ServiceId, TaskId};

use super::name::Name;
use super::name_targets::NameOwner;
use super::records::{Key, Names};

/// Most differences for an update; beyond, rebuilding all names costs less.
const FOLLOWED_MAX: usize = 1_000;

/// Names and addresses per network.
type Keys = BTreeMap<NetworkId, BTreeSet<Key>>;

/// Differences between two views.
#[derive(Default)]
struct OwnerChange {
    services: BTreeSet<ServiceId>,
    backends: BTreeSet<TaskId>,
    networks: bool,
}

/// Names in use, with the changes to apply.
struct NamesUpdate<'a> {
    names: &'a Names,
    /// Services and backends whose names may have changed.
    concerned: BTreeSet<NameOwner>,
    /// Names of the changed owners alone, in the new view.
    now: Names,
}

/// Returns the names of `after` from the names of `before`; `None` if all names must be rebuilt.
pub fn updated_names(names: &Names, before: &NodeView, after: &NodeView) -> Option<Names> {
    let change = OwnerChange::between(before, after)?;
    let concerned = concerned(names, before, &change);
    if change.networks || concerned.len() > FOLLOWED_MAX {
        return None;
    }
    let mut touched = keys(&draw(before, &concerned));
    let step = NamesUpdate { names, now: draw(after, &concerned), concerned };
    add(&mut touched, keys(&step.now));
    let dependent = step.dependent(after, &touched);
    add(&mut touched, dependent);
    Some(step.redraw(after, &touched))
}

/// Returns the owners whose names may change; the names of a backend also depend on its service.
fn concerned(names: &Names, before: &NodeView, change: &OwnerChange) -> BTreeSet<NameOwner> {
    let mut found: BTreeSet<_> = change.backends.iter().cloned().map(NameOwner::Backend).collect();
    for id in &change.services {
        found.insert(NameOwner::Service(id.clone()));
        let orphans = names.orphans.iter().filter(|(_, service)| *service == id);
        found.extend(orphans.map(|(task, _)| NameOwner::Backend(task.clone())));
        // All backends of a service own the service's name, on every network.
        let name = service(before, id).and_then(|service| Name::from_text(&service.name));
        let Some(key) = name.map(Key::Name) else { continue };
        let owners = names.networks().flat_map(|(_, network)| network.owners(&key));
        found.extend(owners.filter(|owner| matches!(owner, NameOwner::Backend(_))).cloned());
    }
    found
}

impl NamesUpdate<'_> {
    /// Returns the port names (SRV) of the services that own a changed name: both have the same
    /// addresses.
    fn dependent(&self, view: &NodeView, touched: &Keys) -> Keys {
        let owners = touched.iter().flat_map(|(network, keys)| self.owners(network, keys));
        let services = BTreeSet::from_iter(owners.filter(|it| matches!(it, NameOwner::Service(_))));
        if services.is_empty() { Keys::new() } else { keys(&draw(view, &services)) }
    }

    /// Returns the current owners of the given names and addresses.
    fn owners(&self, network: &NetworkId, keys: &BTreeSet<Key>) -> BTreeSet<NameOwner> {
        let [before, now] = [self.names, &self.now].map(|names| {
            names
                .network(network)
                .into_iter()
                .flat_map(|network| keys.iter().flat_map(|key| network.owners(key)))
        });
        before.filter(|owner| !self.concerned.contains(owner)).chain(now).cloned().collect()
    }

    fn redraw(self, view: &NodeView, touched: &Keys) -> Names {
        let mut all = self.names.clone();
        for (id, keys) in touched {
            let drawn = draw(view, &self.owners(id, keys));
            if let (Some(before), Some(drawn)) = (self.names.network(id), drawn.network(id)) {
                let mut network = (**before).clone();
                network.take(drawn, keys);
                all.set(id.clone(), network);
            }
        }
        all.orphans.retain(|task, _| !self.concerned.contains(&NameOwner::Backend(task.clone())));
        all.orphans.extend(self.now.orphans);
        all
    }
}

impl OwnerChange {
    /// Returns `None` for more than [`FOLLOWED_MAX`] differences.
    fn between(before: &NodeView, after: &NodeView) -> Option<Self> {
        let (mut change, mut differences) = (Self::default(), differences(before, after));
        differences.by_ref().take(FOLLOWED_MAX).for_each(|difference| change.note(difference.key));
        differences.next().is_none().then_some(change)
    }

    fn note(&mut self, key: &ItemKey) {
        match key {
            ItemKey::Network(_) => self.networks = true,
            ItemKey::Service(id) => drop(self.services.insert(id.clone())),
            ItemKey::Backend(id) => drop(self.backends.insert(id.clone())),
            ItemKey::Settings | ItemKey::Peer(_) | ItemKey::Task(_) => {}
        }
    }
}

fn keys(names: &Names) -> Keys {
    let networks = names.networks().map(|(id, network)| (id.clone(), network.keys().collect()));
    networks.filter(|(_, keys): &(_, BTreeSet<Key>)| !keys.is_empty()).collect()
}

fn draw(view: &NodeView, owners: &BTreeSet<NameOwner>) -> Names {
    let services = owners.iter().filter_map(|owner| match owner {
        NameOwner::Service(id) => service(view, id),
        NameOwner::Backend(_) => None,
    });
    let services: Vec<_> = services.collect();
    let backends = owners.iter().filter_map(|owner| match owner {
        NameOwner::Backend(id) => backend(view.get(&ItemKey::Backend(id.clone()))),
        NameOwner::Service(_) => None,
    });
    Names::of_some(view, &services, backends)
}

fn backend(item: Option<&Item>) -> Option<&Backend> {
    if let Some(Item::Backend(backend)) = item { Some(backend) } else { None }
}

fn add(keys: &mut Keys, more: Keys) {
    for (network, more) in more {
        keys.entry(network).or_default().extend(more);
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

    proptest! {
        #[test]
        fn names_that_follow_are_those_that_are_built(steps in prop::collection::vec(any::<u16>(), 2..8)) {
            let mut before = view(steps[0]);
            let mut names = Names::build(&before);
            for step in &steps[1..] {
                let after = view(*step);
                names = updated_names(&names, &before, &after).unwrap();
                prop_assert_eq!(&names, &Names::build(&after));
                before = after;
            }
        }
    }

    #[test]
    fn another_network_needs_all_names_anew() {
        let (before, after) = (NodeView::new(), view(1));
        assert_eq!(updated_names(&Names::default(), &before, &after), None);
    }
}
