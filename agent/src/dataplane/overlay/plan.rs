//! Pure: (desired, observed) → actions on the overlay.

use std::fmt;

use swarmnet_ebpf::abi::{Be32, EP_LOCAL, Ep, EpKey, Node, Peer, VniValue};

use super::{Device, State};
use crate::dataplane::map_entries::changes::Edit;
use crate::dataplane::map_entries::log_text::Brief;

/// Change of the overlays in the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Device(Device),
    Peer(Edit<Be32, Peer>),
    Node(Edit<u32, Node>),
    Vni(Edit<u32, VniValue>),
    Endpoint(EpKey, Ep),
    RemoveEndpoint(EpKey),
}

impl Action {
    pub fn is_removal(&self) -> bool {
        match self {
            Self::Device(_) | Self::Endpoint(..) => false,
            Self::Peer(edit) => edit.is_removal(),
            Self::Node(edit) => edit.is_removal(),
            Self::Vni(edit) => edit.is_removal(),
            Self::RemoveEndpoint(_) => true,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Device(device) => write!(f, "device set {device:?}"),
            Self::Peer(edit) => write!(f, "peer {edit}"),
            Self::Node(edit) => write!(f, "node {edit}"),
            Self::Vni(edit) => write!(f, "vni {edit}"),
            Self::Endpoint(key, ep) => {
                write!(f, "endpoint set vni={} {} {}", key.vni, key.addr, ep.brief())
            }
            Self::RemoveEndpoint(key) => write!(f, "endpoint remove vni={} {}", key.vni, key.addr),
        }
    }
}

/// Changes of the overlays. Endpoints are written after the nodes and networks that they name.
#[derive(Debug)]
pub struct Plan {
    pub actions: Vec<Action>,
    /// New and changed endpoints.
    pub endpoints: Vec<(EpKey, Ep)>,
}

/// Returns the changes that turn `observed` into `desired`.
pub fn plan(desired: State, observed: &State) -> Plan {
    let device = desired.device.filter(|_| desired.device != observed.device).map(Action::Device);
    let nodes = Edit::between(&desired.nodes, &observed.nodes).map(Action::Node);
    let peers = Edit::between(&desired.peers, &observed.peers).map(Action::Peer);
    let vnis = Edit::between(&desired.vnis, &observed.vnis).map(Action::Vni);
    let gone = observed.eps.keys_missing_in(&desired.eps).map(Action::RemoveEndpoint);
    let actions = device.into_iter().chain(nodes).chain(peers).chain(vnis).chain(gone).collect();
    Plan { actions, endpoints: local_first(desired.eps.into_changed_from(&observed.eps)) }
}

/// Moves this node's tasks to the front, so that they get their entries even if the map fills up.
fn local_first(mut endpoints: Vec<(EpKey, Ep)>) -> Vec<(EpKey, Ep)> {
    let local: Vec<_> =
        endpoints.extract_if(.., |(_, endpoint)| endpoint.kind == EP_LOCAL).collect();
    endpoints.splice(..0, local);
    endpoints
}

/// Returns the plan with one action for each change.
#[cfg(test)]
pub(crate) fn steps(desired: &State, observed: &State) -> Vec<Action> {
    let Plan { mut actions, endpoints } = plan(desired.clone(), observed);
    actions.extend(endpoints.into_iter().map(|(key, endpoint)| Action::Endpoint(key, endpoint)));
    actions
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::Ipv4Addr;

    use expect_test::expect;
    use swarmnet_ebpf::abi::EP_REMOTE;

    use super::*;

    fn key(last: u8) -> EpKey {
        EpKey { vni: 4097, addr: Be32::new(Ipv4Addr::new(10, 0, 1, last)) }
    }

    fn remote(node: u32) -> Ep {
        Ep { kind: EP_REMOTE, node, addr: key(5).addr, ..Ep::default() }
    }

    fn fold(state: &mut State, action: &Action) {
        match action {
            Action::Device(device) => state.device = Some(*device),
            Action::Peer(edit) => edit.fold(&mut state.peers),
            Action::Node(edit) => edit.fold(&mut state.nodes),
            Action::Vni(edit) => edit.fold(&mut state.vnis),
            Action::Endpoint(key, ep) => {
                state.eps.insert(*key, *ep);
            }
            Action::RemoveEndpoint(key) => {
                state.eps.retain(|other| other != key);
            }
        }
    }

    fn states() -> Vec<State> {
        let mut states = Vec::new();
        for port in [4789, 8472] {
            for eps in 0..4_u32 {
                let device = Device { port, up: true, program: eps != 3, own_checksums: eps == 2 };
                let mut state = State { device: Some(device), ..State::default() };
                state.nodes.insert(0, Node { uplink: eps & 1, ..Node::default() });
                state.vnis.insert(4097 + eps, VniValue { first: eps & 1, ..VniValue::default() });
                state.peers.insert(key(1).addr, Peer { node: eps, ipv6: 0 });
                if eps > 0 {
                    state.eps.insert(key(5), remote(eps));
                }
                states.push(state);
            }
        }
        states
    }

    #[test]
    fn both_laws_hold_for_every_pair() {
        for desired in states() {
            assert!(steps(&desired, &desired).is_empty());
            for observed in states() {
                let mut state = observed.clone();
                for action in steps(&desired, &observed) {
                    fold(&mut state, &action);
                }
                assert!(steps(&desired, &state).is_empty(), "a second pass writes nothing");
                assert_eq!(state, desired);
            }
        }
    }

    #[test]
    fn a_moved_endpoint_is_replaced_in_place() {
        let observed =
            State { eps: BTreeMap::from([(key(5), remote(1))]).into(), ..State::default() };
        let ep = Ep { kind: EP_LOCAL, ifindex: 7, addr: key(5).addr, ..Ep::default() };
        let desired = State { eps: BTreeMap::from([(key(5), ep)]).into(), ..State::default() };
        let text: Vec<_> = steps(&desired, &observed).iter().map(ToString::to_string).collect();
        expect!["endpoint set vni=4097 10.0.1.5 of a task here"].assert_eq(&text.join("\n"));
    }

    #[test]
    fn tasks_of_this_node_are_written_before_other_endpoints() {
        let local = Ep { kind: EP_LOCAL, ..Ep::default() };
        let endpoints = [(key(5), remote(1)), (key(6), remote(2)), (key(7), local)];
        let desired = State { eps: BTreeMap::from(endpoints).into(), ..State::default() };
        let written = plan(desired, &State::default()).endpoints;
        assert_eq!(written, [endpoints[2], endpoints[0], endpoints[1]]);
    }
}
