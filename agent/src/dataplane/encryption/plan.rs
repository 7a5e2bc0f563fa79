//! Pure: (desired, observed) → actions on the encrypted tunnel.

use std::fmt;
use std::net::SocketAddr;

use swarmnet_ebpf::alias::node_alias;
use swarmnet_model::network::encryption::PublicKey;

use super::{State, Tunnel};

/// Change of the encrypted tunnel in the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Tunnel(Tunnel),
    SetPeer(PublicKey, SocketAddr),
    RemovePeer(PublicKey),
    /// Removes both devices, with key and peers, and the namespace.
    Close,
}

impl Action {
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::RemovePeer(_) | Self::Close)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tunnel(tunnel) => write!(f, "tunnel set {tunnel:?}"),
            Self::SetPeer(key, endpoint) => write!(f, "peer set {key} at {endpoint}"),
            Self::RemovePeer(key) => write!(f, "peer remove {key}"),
            Self::Close => f.write_str("tunnel remove"),
        }
    }
}

/// Returns the changes that turn `observed` into `desired`. Peers are set in the round after the
/// tunnel, which may be impossible on this host; their removal never waits.
pub fn plan(desired: &State, observed: &State) -> Vec<Action> {
    let Some(tunnel) = desired.tunnel else {
        return observed.tunnel.map(|_| Action::Close).into_iter().collect();
    };
    let mut actions = Vec::new();
    if observed.tunnel != Some(tunnel) {
        actions.push(Action::Tunnel(tunnel));
    }
    // The port is not compared: WireGuard follows a peer to the port that a NAT gives it, and a node
    // that changes its port makes a new key.
    let is_right = |key, to: &SocketAddr| {
        observed.peers.get(key).is_some_and(|at| node_alias(at.ip()) == node_alias(to.ip()))
    };
    if observed.tunnel.is_some_and(|tunnel| tunnel.complete) {
        let wrong = desired.peers.iter().filter(|(key, endpoint)| !is_right(key, endpoint));
        actions.extend(wrong.map(|(key, endpoint)| Action::SetPeer(*key, *endpoint)));
    }
    let gone = observed.peers.keys().filter(|key| !desired.peers.contains_key(key));
    actions.extend(gone.copied().map(Action::RemovePeer));
    actions
}

#[cfg(test)]
mod tests {
    use super::*;

    const TUNNEL: Tunnel = Tunnel { port: 7946, addr: None, mtu: 1440, complete: true };

    fn state(tunnel: Tunnel, peers: &[(u8, &str)]) -> State {
        let peers = peers.iter().map(|(key, at)| (PublicKey([*key; 32]), at.parse().unwrap()));
        State { tunnel: Some(tunnel), peers: peers.collect() }
    }

    fn states(tunnels: &[Tunnel]) -> Vec<State> {
        let peers =
            [&[][..], &[(1, "10.0.0.1:7946")], &[(1, "10.0.0.2:7946"), (2, "10.0.0.1:7946")]];
        let open = tunnels.iter().flat_map(|tunnel| peers.map(|peers| state(*tunnel, peers)));
        open.chain([State::default()]).collect()
    }

    fn fold(state: &mut State, action: Action) {
        match action {
            Action::Tunnel(tunnel) => state.tunnel = Some(tunnel),
            Action::SetPeer(key, endpoint) => drop(state.peers.insert(key, endpoint)),
            Action::RemovePeer(key) => drop(state.peers.remove(&key)),
            Action::Close => *state = State::default(),
        }
    }

    #[test]
    fn two_rounds_lead_from_every_state_to_every_other() {
        let narrow = Tunnel { mtu: 1340, ..TUNNEL };
        for desired in states(&[TUNNEL, narrow]) {
            assert_eq!(plan(&desired, &desired), []);
            for mut state in states(&[TUNNEL, narrow, Tunnel { complete: false, ..TUNNEL }]) {
                for _ in 0..2 {
                    plan(&desired, &state).into_iter().for_each(|action| fold(&mut state, action));
                }
                assert_eq!(state, desired);
            }
        }
    }

    #[test]
    fn a_removed_node_loses_its_key_even_while_the_tunnel_is_broken() {
        let observed = state(Tunnel { complete: false, ..TUNNEL }, &[(1, "10.0.0.1:7946")]);
        let removal = Action::RemovePeer(PublicKey([1; 32]));
        assert_eq!(plan(&state(TUNNEL, &[]), &observed), [Action::Tunnel(TUNNEL), removal]);
    }

    #[test]
    fn a_peer_behind_a_nat_keeps_the_port_that_it_comes_from() {
        let at = |endpoint| state(TUNNEL, &[(1, endpoint)]);
        assert_eq!(plan(&at("10.0.0.1:7946"), &at("10.0.0.1:40001")), []);
    }
}
