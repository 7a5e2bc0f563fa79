//! Pure: the election of the holder of one floating address, as one node runs it.
//!
//! Time is counted in this node's own ticks, so a node that gets no CPU suspects nobody. No majority
//! is needed: every part of a partition gets a holder, and [`Takeover::outranks`] decides afterwards.

use std::collections::BTreeSet;
use std::time::Duration;

use swarmnet_model::Timestamp;

use super::desired::{Candidacy, NodeKey};
use super::state::{Role, State, Takeover};

pub(super) const TICK: Duration = Duration::from_millis(50);
/// Ticks in a second; the following times are ticks, too.
pub(super) const SECOND: u64 = 20;
/// Time without a heartbeat after which the holder's programs are asked.
const QUERY_AFTER: u64 = 2;
/// Silence of a failed holder. With [`CLAIM`], it ends before TCP's second retransmission at 600 ms.
const FAILED_AFTER: u64 = 6;
const CLAIM: u64 = 2;
/// Claim of a node that knows of no holder: a foreign host gets time to answer its probes.
const FIRST_CLAIM: u64 = SECOND;
/// Time for which a holder keeps the address without its daemon, whose backends become outdated.
const DAEMON_LOST_AFTER: u64 = 60 * SECOND;
/// Time before a handover, in which the tasks of a drained node are withdrawn on all nodes.
const LEAVE_AFTER: u64 = 4;
/// Time for which a node repeats that it has yielded.
const YIELD: u64 = 5;
/// Silence after which no holder is shown; nodes that are no standbys get few heartbeats.
const UNKNOWN_AFTER: u64 = 5 * SECOND;
const ANNOUNCE_EVERY: u64 = 10 * SECOND;

/// Facts of this node at a tick.
pub(super) struct Observed<'a> {
    pub(super) candidacy: &'a Candidacy,
    /// False without a carrier, and for a node that was removed from the swarm.
    pub(super) is_connected: bool,
    pub(super) is_stopping: bool,
    /// True if any host has answered for the address since the last tick.
    pub(super) is_answered: bool,
    /// True if a foreign host has the address, or may have it.
    pub(super) is_in_use: bool,
    pub(super) now: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Sends this node's state to the agent of a node.
    Heartbeat(NodeKey),
    /// Asks the programs of a node for its state.
    Query(NodeKey),
    /// Asks the subnet whether another host has the address.
    Probe,
    /// Tells the subnet that this node has the address.
    Announce,
    /// Keeps new connections from the tasks of a failed holder; the managers may have failed with it.
    Avoid(NodeKey),
}

/// Sender of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Speaker {
    Daemon,
    Programs,
}

#[derive(Debug, Default)]
pub(super) struct Election {
    own: NodeKey,
    /// Number that orders the candidates differently for each address.
    salt: u32,
    state: State,
    tick: u64,
    role_began: u64,
    /// Ticks of the last message from the holder, from its daemon, and from any node.
    holder_heard: u64,
    daemon_heard: u64,
    any_heard: u64,
    /// Last tick with an answer in the subnet.
    answered: u64,
    /// Last tick at which this node was a candidate.
    was_willing: u64,
    /// Tick up to which a better candidate goes first.
    defers_until: u64,
    /// Last ticks at which another node has said `Yielded`, and `Taking` from this node.
    yield_heard: Option<u64>,
    successor_heard: Option<u64>,
    is_holder_leaving: bool,
    /// Previous holder, until it is heard again.
    failed: Option<NodeKey>,
    /// Another holder that this node outranks, and when it was heard. It need not be a standby.
    rival: Option<(NodeKey, u64)>,
}

impl Election {
    /// Continues from the state in the map.
    pub(super) fn new(own: NodeKey, salt: u32, mut state: State) -> Self {
        if state.role.holds() {
            // The node's address may have changed.
            state.takeover.holder = Some(own);
        }
        Self { own, salt, state, ..Self::default() }
    }

    pub(super) fn state(&self) -> State {
        let is_known = self.state.role.holds() || self.tick - self.holder_heard < UNKNOWN_AFTER;
        let holder = self.state.takeover.holder.filter(|_| is_known);
        State { takeover: Takeover { holder, ..self.state.takeover }, ..self.state }
    }

    /// True while the hook of the next holder runs.
    pub(super) fn has_successor(&self) -> bool {
        self.is_recent(self.successor_heard)
    }

    /// Notes that the hook has succeeded, or that there is none.
    pub(super) fn complete(&mut self) {
        self.enter(Role::Holding);
    }

    /// Takes the state of another node into account.
    pub(super) fn hear(&mut self, from: NodeKey, theirs: State, speaker: Speaker) {
        self.any_heard = self.tick;
        self.failed.take_if(|failed| *failed == from);
        let takeover = Takeover { holder: Some(from), ..theirs.takeover };
        match (theirs.role, self.state.role) {
            (Role::Taking | Role::Holding | Role::Leaving, _) => {
                self.hear_holder(State { takeover, ..theirs }, speaker);
            }
            (Role::Claiming, Role::Standby | Role::Claiming)
                if self.priority(from) > self.priority(self.own) =>
            {
                self.defers_until = self.tick + CLAIM + 1;
                self.enter(Role::Standby);
            }
            (Role::Yielded, Role::Holding) if !self.is_recent(self.yield_heard) => {
                self.yield_heard = Some(self.tick);
                self.enter(Role::Taking);
            }
            (Role::Standby | Role::Claiming | Role::Yielded, _) => {}
        }
    }

    fn hear_holder(&mut self, theirs: State, speaker: Speaker) {
        let State { role, takeover } = self.state;
        let is_same = takeover.holder == theirs.takeover.holder;
        let has_none = !role.holds() && (takeover.holder.is_none() || self.has_holder_failed());
        if !is_same && !has_none && !theirs.takeover.outranks(&takeover) {
            self.rival = theirs.takeover.holder.map(|rival| (rival, self.tick));
            return;
        }
        match (role, theirs.role) {
            (Role::Leaving, Role::Taking) => {
                self.successor_heard = Some(self.tick);
                return;
            }
            (Role::Leaving, _) => self.enter(Role::Standby),
            (Role::Taking | Role::Holding, _) => self.enter(Role::Yielded),
            (Role::Standby | Role::Claiming | Role::Yielded, _) => {}
        }
        (self.state.takeover, self.holder_heard) = (theirs.takeover, self.tick);
        self.is_holder_leaving = theirs.role == Role::Leaving;
        if speaker == Speaker::Daemon || !is_same {
            self.daemon_heard = self.tick;
        }
    }

    /// Advances by one tick.
    pub(super) fn advance(&mut self, observed: &Observed<'_>) {
        self.tick += 1;
        let is_willing = observed.candidacy.may_hold && !observed.is_stopping;
        if is_willing {
            self.was_willing = self.tick;
        }
        if !observed.candidacy.is_standby {
            // A new standby first asks the holder, of which it has heard little.
            (self.daemon_heard, self.defers_until) = (self.tick, self.tick + FAILED_AFTER);
        }
        if observed.is_answered {
            self.answered = self.tick;
        }
        // A node that hears a holder in the subnet, but no node in the tunnel, reaches no tasks of other nodes.
        let is_shut_out = |time| {
            self.hears_nobody(time)
                && self.tick - self.answered < FAILED_AFTER
                && !observed.candidacy.standbys.is_empty()
        };
        let stands_back = is_shut_out(FAILED_AFTER);
        if !observed.is_connected || self.state.role.holds() && is_shut_out(SECOND) {
            return self.give_up();
        }
        let is_first = self.state.takeover.at.is_none();
        let claims = is_willing
            && observed.candidacy.is_standby
            && self.is_vacant()
            && !stands_back
            && self.tick > self.defers_until
            && !(is_first && observed.is_in_use);
        match self.state.role {
            Role::Standby if claims => self.enter(Role::Claiming),
            Role::Claiming if !claims => self.enter(Role::Standby),
            Role::Claiming if self.age() >= if is_first { FIRST_CLAIM } else { CLAIM } => {
                self.take(observed)
            }
            Role::Taking | Role::Holding if self.tick - self.was_willing > LEAVE_AFTER => {
                self.enter(Role::Leaving)
            }
            Role::Leaving if is_willing && !self.has_successor() => self.enter(Role::Taking),
            Role::Yielded if self.age() > YIELD => self.enter(Role::Standby),
            Role::Standby
            | Role::Claiming
            | Role::Taking
            | Role::Holding
            | Role::Leaving
            | Role::Yielded => {}
        }
    }

    /// Gives the address up, and forgets the term as in a reboot, so that the node takes nothing back.
    fn give_up(&mut self) {
        if self.state.role.holds() || self.has_holder_failed() {
            self.state.takeover = Takeover::default();
        }
        self.enter(Role::Standby);
    }

    fn take(&mut self, observed: &Observed<'_>) {
        let Takeover { term, holder: previous, .. } = self.state.takeover;
        // A node that hears none of several standbys is probably the one that is cut off.
        let is_alone = observed.candidacy.standbys.len() > 1 && self.hears_nobody(FAILED_AFTER);
        let is_handover = !self.has_holder_failed();
        self.failed = previous.filter(|_| !is_handover);
        self.state.takeover = Takeover {
            term: if is_alone { term.saturating_sub(1) } else { term.saturating_add(1) },
            at: Some(observed.now),
            holder: Some(self.own),
            previous,
            is_handover,
        };
        self.enter(Role::Taking);
    }

    /// Returns the actions of this tick.
    pub(super) fn actions(&self, observed: &Observed<'_>) -> Vec<Action> {
        let (State { role, takeover }, age) = (self.state, self.age());
        let Candidacy { is_standby, standbys, .. } = observed.candidacy;
        let mut others: BTreeSet<_> = standbys.iter().copied().chain(takeover.holder).collect();
        others.extend(
            self.rival.filter(|(_, heard)| self.is_recent(Some(*heard))).map(|(rival, _)| rival),
        );
        others.extend(takeover.previous.filter(|_| age % SECOND == 0));
        others.remove(&self.own);
        let mut actions = Vec::new();
        if role.holds() {
            actions.extend(self.failed.filter(|_| age % SECOND == 0).map(Action::Avoid));
            let is_due = age % ANNOUNCE_EVERY == 0 || age.is_power_of_two() && age < 2 * SECOND;
            let announces = is_due && role != Role::Leaving && !(observed.is_in_use && age > 0);
            actions.extend(announces.then_some(Action::Announce));
            actions.extend((age % (2 * SECOND) == SECOND).then_some(Action::Probe));
        } else if *is_standby && !standbys.is_empty() && self.hears_nobody(QUERY_AFTER) {
            actions.extend((self.tick - self.answered > QUERY_AFTER).then_some(Action::Probe));
        } else if *is_standby && takeover.at.is_none() {
            let pause = if observed.is_in_use { SECOND } else { SECOND / 4 };
            actions.extend(self.tick.is_multiple_of(pause).then_some(Action::Probe));
        }
        if role != Role::Standby {
            actions.extend(others.iter().copied().map(Action::Heartbeat));
        }
        let misses_heartbeats = *is_standby && self.tick - self.daemon_heard >= QUERY_AFTER;
        // Other nodes show a holder without a daemon, too.
        let is_unsure = self.tick - self.holder_heard > UNKNOWN_AFTER / 2 && age % SECOND == 0;
        let asks =
            if role.holds() { age % (SECOND / 2) == 0 } else { misses_heartbeats || is_unsure };
        if asks {
            actions.extend(others.into_iter().map(Action::Query));
        }
        actions
    }

    fn is_vacant(&self) -> bool {
        self.has_holder_failed()
            || self.is_holder_leaving
            || self.tick - self.daemon_heard > DAEMON_LOST_AFTER
    }

    fn has_holder_failed(&self) -> bool {
        self.tick - self.holder_heard >= FAILED_AFTER
    }

    fn hears_nobody(&self, time: u64) -> bool {
        self.tick - self.any_heard >= time
    }

    fn is_recent(&self, tick: Option<u64>) -> bool {
        tick.is_some_and(|tick| self.tick - tick < SECOND)
    }

    /// Returns a number that differs for each node, because the factor is odd.
    fn priority(&self, node: NodeKey) -> u32 {
        (node.addr().to_bits() ^ self.salt).wrapping_mul(0x9e37_79b1)
    }

    fn age(&self) -> u64 {
        self.tick - self.role_began
    }

    fn enter(&mut self, role: Role) {
        (self.state.role, self.role_began) = (role, self.tick);
    }
}

#[cfg(test)]
#[path = "election_tests.rs"]
mod tests;
