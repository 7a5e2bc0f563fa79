//! Pure: the messages that a node sends in a tick of an election.

use std::collections::BTreeSet;

use super::{Election, Observed, Probe};
use crate::floating::advertisement::{Advertisement, Check};
use crate::floating::desired::NodeKey;
use crate::floating::state::Role;
use crate::floating::ticks::{
    ANNOUNCE_BURST, ANNOUNCE_EVERY, BEACON_EVERY, FAILED_AFTER, PROBE_EVERY, QUERY_AFTER,
    RIVAL_PROBE_EVERY, SECOND, SLOW_QUERY_EVERY, UNKNOWN_AFTER,
};
use crate::netlink::link::Mac;

/// Backends of a service whose paths are tried in a tick, while none is known to work.
const BACKENDS_PER_TICK: usize = 4;
/// Ticks after which the rotation through the backends starts again.
const BACKEND_TURNS: u64 = 1 << 16;
/// Low bits of a multiplicative hash, which vary too little.
const WEAK_HASH_BITS: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::floating) enum Action {
    /// Sends this node's state to the agent of a node.
    Heartbeat(NodeKey),
    /// Sends advertisements to the agent of a node.
    Advertise(NodeKey),
    /// Asks the programs of a node for its state.
    Query(NodeKey),
    /// Asks the programs of a node for any answer.
    TryPath(NodeKey),
    /// Shows a node that frames arrive in the address's subnet, and tells it whether its own do.
    Beacon { to: NodeKey, confirms: bool },
    /// Asks whether a host answers for the address.
    Probe,
    /// Tells the subnet that this node has the address.
    Announce,
    /// Keeps new connections from the tasks of a failed holder; the managers may have failed with it.
    Avoid(NodeKey),
}

impl Election {
    /// Returns the actions of this tick.
    pub(in crate::floating) fn actions(&self, observed: &Observed<'_>) -> Vec<Action> {
        let role = self.state.role;
        let age = self.age();
        let holders =
            self.members.states().filter(|(_, state)| state.role.holds()).map(|(node, _)| node);
        let mut others: BTreeSet<_> = observed.candidacy.peers().chain(holders).collect();
        others.extend(self.state().takeover.holder);
        others.extend(
            self.state.takeover.previous.filter(|_| role.holds() && age.is_multiple_of(SECOND)),
        );
        others.remove(&self.own);
        let mut actions = Vec::from_iter(self.is_probe_due(observed).then_some(Action::Probe));
        if role.holds() {
            actions.extend(self.of_holder(observed));
        }
        if role != Role::Standby {
            actions.extend(others.iter().copied().map(Action::Heartbeat));
        }
        let takes_part = role != Role::Standby || observed.candidacy.is_member();
        if takes_part {
            actions.extend(others.iter().copied().map(Action::Advertise));
            actions.extend(self.paths(observed, &others).map(Action::TryPath));
            actions.extend(self.beacons());
        }
        // The programs of a holder without a daemon answer, and give the address up for a later holder.
        others.retain(|node| self.is_query_due(*node, takes_part));
        actions.extend(others.into_iter().map(Action::Query));
        actions
    }

    fn is_query_due(&self, node: NodeKey, takes_part: bool) -> bool {
        let known = self.members.get(node);
        if self.since(known.daemon_heard) < QUERY_AFTER {
            return false;
        }
        if !takes_part {
            return self.since(self.timers.holder_heard) > UNKNOWN_AFTER / 2
                && self.age().is_multiple_of(SECOND);
        }
        let has_other_holder =
            self.state.role.holds() || !known.state.role.holds() && self.members.holder().is_some();
        !has_other_holder || self.age().is_multiple_of(SLOW_QUERY_EVERY)
    }

    /// Returns the advertisements for a node: of this node and of the holders, or all that it may lack.
    pub(in crate::floating) fn advertisements(&self, to: NodeKey, mac: Mac) -> Vec<Advertisement> {
        let own = Advertisement {
            node: self.own,
            state: self.state,
            mac,
            status: Some(self.status),
            age: 0,
            daemon_age: 0,
        };
        let needs_all = self.members.status(to).is_none_or(|status| status.misses_peer);
        let others = self.members.advertisements().filter(|advertisement| {
            advertisement.node != to && (needs_all || advertisement.state.role.holds())
        });
        others.chain([own]).collect()
    }

    fn of_holder(&self, observed: &Observed<'_>) -> impl Iterator<Item = Action> {
        let takeover = self.state.takeover;
        let age = self.since(self.timers.announcing_began);
        let failed = takeover
            .previous
            .filter(|node| !takeover.is_handover && self.members.silence(*node) > self.age());
        // A peer that this node misses may announce the address, and give it up unnoticed.
        let every = if self.status.misses_peer { SECOND } else { ANNOUNCE_EVERY };
        let is_due = age.is_multiple_of(every) || age.is_power_of_two() && age < ANNOUNCE_BURST;
        let announces = is_due
            && self.status.fitness.can_serve
            && self.state.role != Role::Leaving
            && !(observed.is_in_use && age > 0);
        let avoid = failed.filter(|_| self.age().is_multiple_of(SECOND)).map(Action::Avoid);
        avoid.into_iter().chain(announces.then_some(Action::Announce))
    }

    /// Two holders that probe at the same tick both give up, so the turn differs from takeover to takeover.
    fn is_turn(&self, every: u64) -> bool {
        let offset = u64::from(self.priority(self.own)).wrapping_mul(self.timers.role_began)
            >> WEAK_HASH_BITS;
        (self.tick() + offset).is_multiple_of(every)
    }

    fn is_probe_due(&self, observed: &Observed<'_>) -> bool {
        let is_unheard =
            self.members.holder().is_none_or(|(node, _)| self.members.silence(node) >= QUERY_AFTER);
        let may_claim =
            observed.candidacy.is_standby && self.status.fitness.can_serve && is_unheard;
        match observed.probe {
            Probe::Neighbor if self.state.role.holds() => self.is_turn(RIVAL_PROBE_EVERY),
            _ if self.status.check == Check::Impossible => false,
            Probe::Neighbor if may_claim && !observed.is_in_use => {
                self.since(self.timers.answered) >= QUERY_AFTER
            }
            Probe::Neighbor if may_claim && self.stands_back(observed) => {
                self.since(self.timers.answered) >= FAILED_AFTER / 2
            }
            Probe::Neighbor => {
                self.since(self.timers.answered) >= SECOND && self.is_turn(PROBE_EVERY)
            }
            Probe::Ping | Probe::None => self.is_turn(PROBE_EVERY),
        }
    }

    /// Returns the nodes whose paths are to be tried: the peers, and a backend of each service.
    fn paths(
        &self,
        observed: &Observed<'_>,
        peers: &BTreeSet<NodeKey>,
    ) -> impl Iterator<Item = NodeKey> {
        let mut nodes = peers.clone();
        let turn = usize::try_from(self.tick() % BACKEND_TURNS).unwrap_or(0) * BACKENDS_PER_TICK;
        for backends in
            observed.backends.iter().filter(|nodes| !nodes.is_empty() && !nodes.contains(&self.own))
        {
            match backends.iter().find(|node| self.members.path_silence(**node) <= QUERY_AFTER) {
                Some(reached) => nodes.extend([reached]),
                None => nodes.extend(
                    backends.iter().cycle().skip(turn % backends.len()).take(BACKENDS_PER_TICK),
                ),
            }
        }
        nodes.into_iter().filter(|node| self.members.path_silence(*node) >= QUERY_AFTER)
    }

    fn beacons(&self) -> impl Iterator<Item = Action> {
        let is_due = self.status.sends_beacons && self.tick().is_multiple_of(BEACON_EVERY);
        let receivers =
            self.members.statuses().filter(move |(_, status)| is_due && status.sends_beacons);
        receivers.map(|(to, _)| Action::Beacon { to, confirms: self.members.hears_beacon(to) })
    }
}
