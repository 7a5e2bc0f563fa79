//! Pure: the conditions in the table of `transitions.rs`.

use super::{Election, Observed, Probe};
use crate::floating::advertisement::MemberStatus;
use crate::floating::desired::NodeKey;
use crate::floating::state::{Role, State};
use crate::floating::ticks::{
    CLAIM, DAEMON_LOST_AFTER, FAILED_AFTER, FIRST_CLAIM, LEAVE_AFTER, TURN, UNFIT_AFTER,
};

impl Election {
    /// True if this holder is in a minority, while a holder that it does not hear answers for the address.
    pub(super) fn is_outvoted(&self, observed: &Observed<'_>) -> bool {
        observed.is_answered
            && self.stands_back(observed)
            && self.since(self.timers.had_majority) > FAILED_AFTER
            && self.members.holder().is_none()
    }

    /// True if this holder cannot serve, and no handover is possible. A standby that can serve may not hear this
    /// node, and wait until the address stops answering.
    pub(super) fn blocks_standby(&self, observed: &Observed<'_>) -> bool {
        let may_serve = |node: &NodeKey| {
            self.members.status(*node).is_none_or(|status| status.fitness.can_serve)
        };
        self.since(self.timers.could_serve) > UNFIT_AFTER
            && self.fitter().is_none()
            && observed.candidacy.standbys.iter().any(may_serve)
    }

    pub(super) fn should_leave(&self) -> bool {
        self.since(self.timers.was_willing) > LEAVE_AFTER
            || self.since(self.timers.was_fittest) > UNFIT_AFTER
    }

    pub(super) fn should_claim(&self) -> bool {
        self.status.may_take && self.is_vacant() && self.is_first_in_line()
    }

    /// Returns the ticks for which this node must claim the address.
    pub(super) fn claim_time(&self, observed: &Observed<'_>) -> u64 {
        let claim = if self.state.takeover.at.is_none() { FIRST_CLAIM } else { CLAIM };
        claim + TURN * self.unheard_before(observed)
    }

    /// Counts the standbys that go first in a subnet, although this node and its minority do not hear them.
    fn unheard_before(&self, observed: &Observed<'_>) -> u64 {
        if observed.probe != Probe::Neighbor || self.status.fitness.has_majority {
            return 0;
        }
        let standbys = observed.candidacy.standbys.iter().copied();
        standbys
            .filter(|node| self.members.status(*node).is_none())
            .filter(|node| self.state.takeover.holder != Some(*node))
            .filter(|node| self.priority(*node) > self.priority(self.own))
            .count() as u64
    }

    fn is_vacant(&self) -> bool {
        let Some((node, holder)) = self.members.holder() else { return true };
        if holder.role == Role::Leaving {
            return self
                .members
                .status(node)
                .is_none_or(|status| !status.may_take || status.fitness < self.status.fitness);
        }
        // Without its daemon, a holder finishes no takeover, and notices no broken path.
        let is_blind = holder.role == Role::Taking
            || !self.status.reaches_holder
            || self.members.statuses().any(|(_, status)| !status.reaches_holder);
        self.since(self.members.get(node).daemon_heard)
            > if is_blind { UNFIT_AFTER } else { DAEMON_LOST_AFTER }
    }

    /// True if no other candidate goes first. For a candidate without a status, only its claim tells.
    fn is_first_in_line(&self) -> bool {
        self.members.states().all(|(node, state)| state.role.holds() || self.precedes(node, state))
    }

    fn precedes(&self, node: NodeKey, state: State) -> bool {
        let own_place = self.place(self.own, self.state, self.status);
        match self.members.status(node) {
            Some(status) => !status.may_take || self.place(node, state, status) < own_place,
            None => state.role != Role::Claiming || self.priority(node) < self.priority(self.own),
        }
    }

    /// Returns a candidate's place in line; the highest goes first.
    fn place(&self, node: NodeKey, state: State, status: MemberStatus) -> impl Ord + use<> {
        // A former holder still has the flows of its clients.
        let was_holder = state.takeover.holder == Some(node);
        (status.fitness, was_holder, status.preference, self.priority(node))
    }
}
