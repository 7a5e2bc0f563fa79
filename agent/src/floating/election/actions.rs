//! Pure: the messages that a node sends in a tick of an election.

use std::collections::BTreeSet;

use super::{Election, Observed, Probe, UNKNOWN_AFTER};
use crate::floating::advertisement::{Advertisement, Check};
use crate::floating::desired::NodeKey;
use crate::floating::state::Role;
use crate::floating::ticks::{FAILED_AFTER, QUERY_AFTER, SECOND};
use crate::netlink::link::Mac;

const ANNOUNCE_EVERY: u64 = 10 * SECOND;
/// Time between two pings, and between two probes of a neighbour that does not answer.
const PROBE_EVERY: u64 = SECOND / 4;
const BEACON_EVERY: u64 = 2;
/// Backends of a service whose paths are tried in a tick, while none is known to work.
const BACKENDS_PER_TICK: usize = 4;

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
        let (role, age) = (self.state.role, self.age());
        let holders = self.members.states().filter(|(_, it)| it.role.holds()).map(|(node, _)| node);
        let mut others: BTreeSet<_> = observed.candidacy.peers().chain(holders).collect();
        others.extend(self.state().takeover.holder);
        others.extend(self.state.takeover.previous.filter(|_| role.holds() && age % SECOND == 0));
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
        let is_unsure = self.since(self.holder_heard) > UNKNOWN_AFTER / 2 && age % SECOND == 0;
        let asks = |node: &NodeKey| {
            let known = self.members.get(*node);
            let is_due = match role.holds()
                || !known.state.role.holds() && self.members.holder().is_some()
            {
                true => age % (SECOND / 2) == 0,
                false => true,
            };
            self.since(known.daemon_heard) >= QUERY_AFTER
                && if takes_part { is_due } else { is_unsure }
        };
        actions.extend(others.into_iter().filter(asks).map(Action::Query));
        actions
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
        let needs_all = self.members.status(to).is_none_or(|it| it.misses_peer);
        let others = self
            .members
            .advertisements()
            .filter(|it| it.node != to && (needs_all || it.state.role.holds()));
        others.chain([own]).collect()
    }

    fn of_holder(&self, observed: &Observed<'_>) -> impl Iterator<Item = Action> {
        let (takeover, age) = (self.state.takeover, self.since(self.announcing_began));
        let failed = takeover
            .previous
            .filter(|it| !takeover.is_handover && self.members.silence(*it) > self.age());
        // A peer that this node misses may announce the address, and give it up unnoticed.
        let every = if self.status.misses_peer { SECOND } else { ANNOUNCE_EVERY };
        let is_due = age % every == 0 || age.is_power_of_two() && age < 2 * SECOND;
        let announces = is_due
            && self.status.fitness.can_serve
            && self.state.role != Role::Leaving
            && !(observed.is_in_use && age > 0);
        let avoid = failed.filter(|_| self.age().is_multiple_of(SECOND)).map(Action::Avoid);
        avoid.into_iter().chain(announces.then_some(Action::Announce))
    }

    fn is_probe_due(&self, observed: &Observed<'_>) -> bool {
        // Two holders that probe at the same tick both give up, so the turn differs from takeover to takeover.
        let is_turn = |every: u64| {
            let shift = u64::from(self.priority(self.own)).wrapping_mul(self.role_began) >> 20;
            (self.tick() + shift).is_multiple_of(every)
        };
        let is_unheard =
            self.members.holder().is_none_or(|(node, _)| self.members.silence(node) >= QUERY_AFTER);
        let may_claim =
            observed.candidacy.is_standby && self.status.fitness.can_serve && is_unheard;
        match observed.probe {
            Probe::Neighbor if self.state.role.holds() => is_turn(SECOND / 2),
            _ if self.status.check == Check::Impossible => false,
            Probe::Neighbor if may_claim && !observed.is_in_use => {
                self.since(self.answered) >= QUERY_AFTER
            }
            Probe::Neighbor if may_claim && self.stands_back(observed) => {
                self.since(self.answered) >= FAILED_AFTER / 2
            }
            Probe::Neighbor => self.since(self.answered) >= SECOND && is_turn(PROBE_EVERY),
            Probe::Ping | Probe::None => is_turn(PROBE_EVERY),
        }
    }

    /// Returns the nodes whose paths are to be tried: the peers, and a backend of each service.
    fn paths(
        &self,
        observed: &Observed<'_>,
        peers: &BTreeSet<NodeKey>,
    ) -> impl Iterator<Item = NodeKey> {
        let mut nodes = peers.clone();
        let turn = usize::try_from(self.tick() % (1 << 16)).unwrap_or(0) * BACKENDS_PER_TICK;
        for backends in
            observed.backends.iter().filter(|it| !it.is_empty() && !it.contains(&self.own))
        {
            match backends.iter().find(|it| self.members.path_silence(**it) <= QUERY_AFTER) {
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
        let receivers = self.members.statuses().filter(move |(_, it)| is_due && it.sends_beacons);
        receivers.map(|(to, _)| Action::Beacon { to, confirms: self.members.hears_beacon(to) })
    }
}
