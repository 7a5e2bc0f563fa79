//! Pure: the status of this node in an election.

use super::{Election, Observed, Probe};
use crate::floating::advertisement::{Check, Fitness, MemberStatus};
use crate::floating::desired::NodeKey;
use crate::floating::ticks::{
    FAILED_AFTER, NEIGHBOR_ANSWER_LIFE, OUTSIDER_STATUS_LIFE, PING_ANSWER_LIFE,
};

/// Peers that ping an address, whose holder limits its answers.
const PINGING_MAX: usize = 3;

impl Election {
    /// Updates the status, and the ticks at which its conditions have held.
    pub(super) fn assess(&mut self, observed: &Observed<'_>) {
        let candidacy = observed.candidacy;
        let tick = self.tick();
        let is_willing = candidacy.may_hold && !observed.is_stopping;
        let note = |last: &mut u64, holds: bool| *last = if holds { tick } else { *last };
        note(&mut self.timers.answered, observed.is_answered);
        note(&mut self.timers.was_outside, !candidacy.is_member());
        let fitness = self.fitness(observed);
        let (reached, missed) = self.members.count(candidacy);
        self.status = MemberStatus {
            fitness,
            preference: preference(reached, self.other_addresses),
            may_take: is_willing
                && candidacy.is_standby
                && observed.is_connected
                && fitness.can_serve
                && !self.is_isolated(observed)
                && (self.state.role.holds() || !self.waits(observed)),
            sends_beacons: observed.probe == Probe::Neighbor && observed.is_connected,
            reaches_holder: self
                .members
                .holder()
                .is_none_or(|(node, _)| self.members.reaches(node)),
            misses_peer: missed > 0,
            check: self.check(observed),
            allowed_clients: observed.allowed_clients,
        };
        let is_fittest = self.fitter().is_none();
        note(&mut self.timers.was_willing, is_willing);
        note(&mut self.timers.was_fittest, is_fittest);
        note(&mut self.timers.could_serve, fitness.can_serve);
        note(&mut self.timers.had_majority, fitness.has_majority);
    }

    fn fitness(&self, observed: &Observed<'_>) -> Fitness {
        let is_near = |node: &NodeKey| *node == self.own || self.members.reaches(*node);
        let services = observed.backends.iter().filter(|nodes| nodes.iter().any(is_near)).count();
        Fitness {
            can_serve: services > 0 || observed.backends.is_empty(),
            reaches_clients: match observed.has_hook {
                true => !observed.is_hook_broken && !self.has_hook_failed(),
                false => self.members.is_confirmed(),
            },
            services: services.try_into().unwrap_or(u8::MAX),
            has_majority: self.members.has_majority(observed.candidacy),
        }
    }

    /// True if the address may have a holder that this node does not know.
    fn waits(&self, observed: &Observed<'_>) -> bool {
        self.since(self.timers.was_outside) <= FAILED_AFTER
            || self.state.takeover.at.is_none() && observed.is_in_use
            || self.members.holder().is_none() && self.stands_back(observed)
    }

    /// True if another host answers for the address in the subnet, while this node lacks most of its peers.
    pub(super) fn stands_back(&self, observed: &Observed<'_>) -> bool {
        observed.probe == Probe::Neighbor
            && self.since(self.timers.answered) < FAILED_AFTER
            && !observed.candidacy.standbys.is_empty()
            && !self.members.has_majority(observed.candidacy)
    }

    fn check(&self, observed: &Observed<'_>) -> Check {
        let holds = self.state.role.holds();
        let is_member = observed.candidacy.is_member();
        let before = observed
            .candidacy
            .peers()
            .filter(|node| *node < self.own && self.members.reaches(*node));
        let life = match observed.probe {
            Probe::Neighbor if is_member && !holds && observed.is_connected => NEIGHBOR_ANSWER_LIFE,
            Probe::Ping if holds || is_member && before.count() < PINGING_MAX => PING_ANSWER_LIFE,
            Probe::Neighbor | Probe::Ping | Probe::None => return Check::Impossible,
        };
        match self.timers.answered {
            0 if observed.probe == Probe::Ping => Check::Unanswered,
            tick if self.since(tick) < life => Check::Answered,
            _ => Check::Lost,
        }
    }

    /// Returns the nodes that could take the address over now.
    pub(in crate::floating) fn ready_standbys(&self) -> Vec<NodeKey> {
        let time = if self.since(self.timers.was_outside) == 0 {
            OUTSIDER_STATUS_LIFE
        } else {
            FAILED_AFTER
        };
        let all = self.members.statuses_within(time).chain([(self.own, self.status)]);
        let ready = all.filter(|(_, status)| status.may_take && status.fitness.reaches_clients);
        ready
            .map(|(node, _)| node)
            .filter(|node| Some(*node) != self.state().takeover.holder)
            .collect()
    }
}

/// Prefers the node that reaches most peers, and then the node with the fewest other addresses: some clouds give
/// a host only one. Every version compares this number, so all members agree on the order.
fn preference(reached_peers: usize, other_addresses: usize) -> u8 {
    const STEPS: usize = 16;
    let free = (STEPS - 1).saturating_sub(other_addresses);
    (reached_peers.min(STEPS - 1) * STEPS + free).try_into().unwrap_or(u8::MAX)
}
