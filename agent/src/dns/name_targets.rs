//! Pure: DNS names claimed by services and tasks → addresses.

use std::net::Ipv4Addr;
use std::sync::Arc;

use swarmnet_model::view::{Backend, BackendState};

use super::name::Name;

/// Sorted addresses without duplicates; shared between stacks with equal addresses.
type Addresses = Arc<[Ipv4Addr]>;

/// Addresses and ports of a DNS name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameEntry {
    addresses: Addresses,
    /// Addresses per stack, sorted by stack name. Mostly a single stack owns the name, with all the
    /// addresses.
    stacks: Box<[(Box<str>, Addresses)]>,
    pub ports: Vec<Port>,
}

/// Port of a service, as in an SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub number: u16,
    pub target: Name,
}

/// DNS name while its owners are collected.
#[derive(Default)]
pub(super) struct CollectedName {
    pub(super) ports: Vec<Port>,
    /// Targets from all owners.
    pub(super) targets: NameTargets,
    /// Targets from the services and tasks of each stack; sorted by stack name.
    stacks: Vec<(Box<str>, NameTargets)>,
}

/// Addresses that a name may lead to, by kind of owner.
#[derive(Default)]
pub(super) struct NameTargets {
    /// The name is a service's name or alias.
    is_service: bool,
    /// A task of the service is running and healthy.
    is_served: bool,
    /// VIPs, or the addresses of running tasks if the service has no VIP.
    serving: Vec<Ipv4Addr>,
    /// Tasks on lost nodes, for a name without any other.
    lost: Vec<Ipv4Addr>,
    /// Tasks and containers with this name.
    own: BestAddresses,
    /// Tasks with this host name.
    hosts: BestAddresses,
    /// Starting tasks whose host name is also the name of their own service.
    starting: Vec<Ipv4Addr>,
}

/// Addresses of the backends in the best state (see `rank`).
#[derive(Default)]
struct BestAddresses(Option<(BackendState, Vec<Ipv4Addr>)>);

impl NameEntry {
    pub fn addresses(&self) -> &[Ipv4Addr] {
        &self.addresses
    }

    /// Returns the addresses that a stack has under the name; `None` if no owner is in the stack.
    pub fn addresses_of(&self, stack: &str) -> Option<&[Ipv4Addr]> {
        self.stacks.iter().find(|(name, _)| **name == *stack).map(|(_, addresses)| &**addresses)
    }
}

impl CollectedName {
    /// Adds the targets of an owner: to all targets, and to the targets of the owner's stack.
    pub(super) fn claim(&mut self, stack: Option<&str>, what: impl Fn(&mut NameTargets)) {
        what(&mut self.targets);
        let Some(stack) = stack else { return };
        let at = match self.stacks.binary_search_by(|(name, _)| (**name).cmp(stack)) {
            Ok(at) => at,
            Err(at) => {
                self.stacks.insert(at, (stack.into(), NameTargets::default()));
                at
            }
        };
        what(&mut self.stacks[at].1);
    }

    pub(super) fn finish(self) -> NameEntry {
        let addresses: Addresses = self.targets.addresses().into();
        let of_stack = |(name, targets): (_, NameTargets)| {
            let own = targets.addresses();
            // Equal lists are shared: a large service's addresses are stored once.
            (name, if *own == *addresses { Arc::clone(&addresses) } else { own.into() })
        };
        let stacks = self.stacks.into_iter().map(of_stack).collect();
        NameEntry { addresses, stacks, ports: self.ports }
    }
}

impl NameTargets {
    /// Marks the name as a service's, with the VIP if the service has one.
    pub(super) fn service(&mut self, vip: Option<Ipv4Addr>) {
        self.is_service = true;
        self.serving.extend(vip);
    }

    /// Adds a backend of a service: the VIP if the service has one, else the backend's address from
    /// the moment at which Docker would call the task running.
    pub(super) fn backend(&mut self, backend: &Backend, addr: Ipv4Addr, vip: Option<Ipv4Addr>) {
        let serves = backend.state == BackendState::Active;
        self.is_served |= serves;
        self.lost.extend((backend.state == BackendState::Down).then_some(addr));
        self.serving.extend(vip.or((serves || backend.lacks_listener).then_some(addr)));
    }

    /// Adds the addresses of another name.
    pub(super) fn same(&mut self, addresses: &[Ipv4Addr]) {
        self.serving.extend(addresses);
    }

    pub(super) fn own(&mut self, state: BackendState, addr: Ipv4Addr) {
        self.own.add(state, addr);
    }

    /// Adds a task with this host name; `of_service` is true if the task's service has the same
    /// name.
    pub(super) fn host(&mut self, state: BackendState, addr: Ipv4Addr, of_service: bool) {
        self.hosts.add(state, addr);
        self.starting.extend((of_service && state == BackendState::Placed).then_some(addr));
    }

    /// Returns the addresses in the reply; sorted, without duplicates.
    pub(super) fn addresses(&self) -> Vec<Ipv4Addr> {
        let named: &[Ipv4Addr] = match (self.is_service, self.is_served) {
            (true, false) if !self.starting.is_empty() => {
                return ordered([&self.starting, self.own.addresses()].concat());
            }
            (true, _) => &[],
            (false, _) => self.hosts.addresses(),
        };
        let serving = if self.serving.is_empty() { &self.lost } else { &self.serving };
        ordered([serving, self.own.addresses(), named].concat())
    }
}

impl BestAddresses {
    fn add(&mut self, state: BackendState, addr: Ipv4Addr) {
        let (best, addresses) = self.0.get_or_insert((state, Vec::with_capacity(1)));
        if rank(state) < rank(*best) {
            *best = state;
            addresses.clear();
        }
        if *best == state {
            addresses.push(addr);
        }
    }

    fn addresses(&self) -> &[Ipv4Addr] {
        self.0.as_ref().map_or(&[], |(_, addresses)| addresses)
    }
}

/// Returns the preference of a state: active, then starting, then draining.
fn rank(state: BackendState) -> u8 {
    match state {
        BackendState::Active => 0,
        BackendState::Placed => 1,
        BackendState::Draining => 2,
        BackendState::Down => 3,
    }
}

fn ordered<T: Ord>(mut many: Vec<T>) -> Vec<T> {
    many.sort_unstable();
    many.dedup();
    many.shrink_to_fit();
    many
}
