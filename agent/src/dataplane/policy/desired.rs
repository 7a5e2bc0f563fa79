//! Pure: view and journal → identities, policies and rules of this node's endpoints.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::LazyLock;

use ipnetwork::IpNetwork;
use swarmnet_ebpf::abi::{
    EgressKey, EpPolicy, FlowName, Identity, IntoBytes as _, PEER_ANYBODY, PEER_INTERNET,
    POLICY_AUDIT, POLICY_OF_NODES, RuleKey, port_blocks,
};
use swarmnet_model::labels::policy::{Entry, Peer, Ports};
use swarmnet_model::labels::{EGRESS, ServiceLabels};
use swarmnet_model::policy::rules::{self, Policy};
use swarmnet_model::view::{assigned, network, peers, services, stack_callers, uses_policy};
use swarmnet_model::{NetworkId, NodeView};

use super::{Rule, State};
use crate::dataplane::policy::identity::{Names, hash, task_tag};
use crate::endpoint_journal::{Endpoint, EndpointJournal, NetworkKind};

/// Id of a policy without rules.
const CLOSED: u64 = 2;
/// Most addresses of nodes among the egress rules: half of the map.
const NODE_ADDRESSES_MAX: usize = 65_536;
static NO_LABELS: LazyLock<ServiceLabels> = LazyLock::new(ServiceLabels::default);

/// Policies in a view.
pub struct Policies<'v> {
    view: &'v NodeView,
    /// Services by network; only a rule with a name needs them.
    members: OnceCell<BTreeSet<(&'v NetworkId, &'v str)>>,
}

impl<'v> Policies<'v> {
    pub fn new(view: &'v NodeView) -> Self {
        Self { view, members: OnceCell::new() }
    }

    /// Returns the names of an endpoint; `None` if the view lacks its task or its network.
    pub fn names(&self, endpoint: &Endpoint) -> Option<Names> {
        if let NetworkKind::Overlay(id) = &endpoint.network {
            network(self.view, id)?;
        }
        Names::of_own(self.view, &endpoint.task)
    }

    fn labels(&self, endpoint: &Endpoint) -> &'v ServiceLabels {
        assigned(self.view, &endpoint.task).map_or(&NO_LABELS, |task| &task.policy)
    }

    fn name_servers(&self, endpoint: &Endpoint) -> &'v [String] {
        assigned(self.view, &endpoint.task)
            .map_or(&[], |it| &it.task.spec.container.dns.nameservers)
    }

    pub fn of(&self, endpoint: &Endpoint, names: &Names) -> Option<Policy> {
        let NetworkKind::Overlay(id) = &endpoint.network else {
            return rules::egress(self.labels(endpoint).options(), self.name_servers(endpoint));
        };
        let all = || {
            services(self.view)
                .flat_map(|service| {
                    service.networks.iter().map(|it| (&it.network_id, service.name.as_str()))
                })
                .collect()
        };
        let is_there = |name: &str| self.members.get_or_init(all).contains(&(id, name));
        rules::ingress(
            &names.name,
            self.labels(endpoint),
            &network(self.view, id)?.shown.labels,
            stack_callers(self.view),
            &is_there,
        )
    }
}

/// Returns the desired state. An endpoint that the view lacks has no name; in a swarm with policies, it is closed.
pub fn desired(view: &NodeView, journal: &EndpointJournal) -> State {
    let (policies, uses_policy, mut state) =
        (Policies::new(view), uses_policy(view), State::default());
    let mut of_replicas = BTreeMap::new();
    for (_, endpoint) in journal.joined() {
        let (identity, policy) = match policies.names(endpoint) {
            Some(names) => {
                let identity = names.hashes().identity(task_tag(&endpoint.task), endpoint.vni);
                state.names.insert(identity.name, FlowName::new(&names.name));
                let add = || {
                    policies
                        .of(endpoint, &names)
                        .map_or(0, |policy| add_rules(&policy, &mut state.rules))
                };
                (
                    identity,
                    *of_replicas
                        .entry((
                            identity.name,
                            endpoint.vni,
                            &**policies.labels(endpoint),
                            policies.name_servers(endpoint),
                        ))
                        .or_insert_with(add),
                )
            }
            None => {
                let identity = Identity {
                    task: task_tag(&endpoint.task),
                    vni: endpoint.vni,
                    ..Identity::default()
                };
                // A standalone container keeps its gateway after its last network; a task starts only from the view.
                (identity, if uses_policy && !endpoint.is_gateway() { CLOSED } else { 0 })
            }
        };
        state.endpoints.insert(
            endpoint.endpoint_index,
            EpPolicy { identity, policy, tags: uses_policy.into(), pad: 0 },
        );
    }
    let of_nodes =
        peers(view).flat_map(|peer| &peer.own_addresses).map(|it| Rule::Prefix(node_key(*it)));
    state.rules.extend(of_nodes.take(if uses_policy { NODE_ADDRESSES_MAX } else { 0 }));
    state
}

/// Returns the key of a node's address among the egress rules.
pub fn node_key(address: IpAddr) -> EgressKey {
    EgressKey {
        policy: POLICY_OF_NODES.into(),
        ..EgressKey::of_prefix(address, IpNetwork::from(address).prefix())
    }
}

/// Adds the rules of a policy, and returns its id.
fn add_rules(policy: &Policy, rules: &mut BTreeSet<Rule>) -> u64 {
    let with_id = |id| {
        policy.rules.iter().flat_map(move |(_, entry)| keys(entry, id, policy.label == EGRESS.name))
    };
    let mut bytes = Vec::new();
    for rule in with_id(0).collect::<BTreeSet<_>>() {
        bytes.extend_from_slice(match &rule {
            Rule::Peer(key) => key.as_bytes(),
            Rule::Prefix(key) => key.as_bytes(),
        });
    }
    let id =
        (hash(bytes) & !POLICY_AUDIT).max(CLOSED) | if policy.is_audit { POLICY_AUDIT } else { 0 };
    rules.extend(with_id(id));
    id
}

fn keys(entry: &Entry, policy: u64, is_egress: bool) -> impl Iterator<Item = Rule> {
    let Ports { protocol: proto, first, last } = entry.ports;
    port_blocks(first, last).flat_map(move |(port, shift)| {
        let port = port.into();
        let named =
            |peer| vec![Rule::Peer(RuleKey { policy, peer, port, proto, shift, pad: [0; 4] })];
        let prefix = |address, bits| {
            let key = EgressKey::of_prefix(address, bits);
            Rule::Prefix(EgressKey { policy, port, proto, is_ipv6: key.is_ipv6 | shift, ..key })
        };
        match &entry.peer {
            Peer::Name(name) | Peer::Domain(name) => named(hash(name)),
            Peer::Anybody if is_egress => {
                vec![prefix([0_u8; 4].into(), 0), prefix([0_u8; 16].into(), 0)]
            }
            Peer::Anybody => named(PEER_ANYBODY),
            Peer::Internet => named(PEER_INTERNET),
            Peer::Prefix(it) => vec![prefix(it.ip(), it.prefix())],
        }
    })
}
