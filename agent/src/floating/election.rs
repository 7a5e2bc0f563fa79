//! Pure: the election of the holder of one floating address, as one node runs it.
//!
//! The fittest candidate takes a vacant address, and a holder hands over to a fitter one ([`Fitness`]). No majority
//! is needed: every part of a partition that can serve gets a holder, and [`Takeover::rank`] decides afterwards.

pub(super) mod actions;
mod status;

use std::collections::BTreeSet;

use swarmnet_model::Timestamp;

use super::advertisement::{Advertisement, Check, Fitness, MemberStatus};
use super::backends::BackendNodes;
use super::desired::{Candidacy, NodeKey};
use super::hook_schedule::{HookSchedule, Situation};
use super::members::{Members, Speaker};
use super::state::{Role, State, Takeover};
use super::ticks::{FAILED_AFTER, SECOND, START};
use crate::netlink::link::Mac;

/// Time for which a node claims the address before it takes it; the following times are ticks, too.
const CLAIM: u64 = 2;
/// Claim of a node that knows of no holder: a foreign host gets time to answer its probes.
const FIRST_CLAIM: u64 = SECOND;
/// Time in which a node sees the answers of another one that has taken the address.
const TURN: u64 = 3;
/// Time for which a holder keeps the address without its daemon, whose backends become outdated.
const DAEMON_LOST_AFTER: u64 = 60 * SECOND;
/// Time before a handover, in which the tasks of a drained node are withdrawn on all nodes.
const LEAVE_AFTER: u64 = 4;
/// Time for which a holder must be less fit. Members notice a failure that concerns all at different ticks.
const UNFIT_AFTER: u64 = 8;
/// Time for which a node repeats that it has yielded.
const YIELD: u64 = 5;
/// Time without a sign of a second holder after which it has gone; longer than two probes are apart.
const RIVAL_GONE_AFTER: u64 = 12;
/// Silence after which no holder is shown; nodes that are no members get few heartbeats.
const UNKNOWN_AFTER: u64 = 5 * SECOND;

/// Way in which a node asks whether the address answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// ARP or neighbour discovery, in the address's subnet.
    Neighbor,
    Ping,
    /// The host itself would answer.
    None,
}

/// Facts of this node at a tick.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Observed<'a> {
    pub(super) candidacy: &'a Candidacy,
    pub(super) backends: &'a [BackendNodes],
    /// False without a carrier, and for a node that was removed from the swarm.
    pub(super) is_connected: bool,
    pub(super) is_stopping: bool,
    pub(super) has_hook: bool,
    /// True if the hook cannot be started.
    pub(super) is_hook_broken: bool,
    pub(super) probe: Probe,
    /// True if any host has answered for the address since the last tick.
    pub(super) is_answered: bool,
    /// True if a foreign host has the address, or may have it.
    pub(super) is_in_use: bool,
    pub(super) allowed_clients: u32,
    pub(super) now: Timestamp,
}

#[derive(Debug, Default)]
pub(super) struct Election {
    own: NodeKey,
    /// Number that orders the candidates differently for each address.
    salt: u32,
    state: State,
    status: MemberStatus,
    members: Members,
    hook: HookSchedule,
    /// First ticks of the role, and of the announcements.
    role_began: u64,
    announcing_began: u64,
    /// Last ticks with a holder, with a second one, with a successor, and with an answer of the address.
    holder_heard: u64,
    rival_heard: u64,
    successor_heard: u64,
    answered: u64,
    /// Last ticks at which this node was no member, was a candidate, was the fittest, could serve, and had a majority.
    was_outside: u64,
    was_willing: u64,
    was_fittest: u64,
    could_serve: u64,
    had_majority: u64,
}

impl Election {
    /// Continues from the state in the map.
    pub(super) fn new(own: NodeKey, salt: u32, mut state: State) -> Self {
        if state.role.holds() {
            // The node's address may have changed.
            state.takeover.holder = Some(own);
        }
        Self {
            own,
            salt,
            state,
            hook: HookSchedule::new(START),
            role_began: START,
            announcing_began: START,
            holder_heard: START,
            was_outside: START,
            was_willing: START,
            was_fittest: START,
            could_serve: START,
            had_majority: START,
            ..Self::default()
        }
    }

    pub(super) fn state(&self) -> State {
        let is_known = self.state.role.holds() || self.since(self.holder_heard) < UNKNOWN_AFTER;
        let holder = self.state.takeover.holder.filter(|_| is_known);
        State { takeover: Takeover { holder, ..self.state.takeover }, ..self.state }
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    /// True while the hook of the next holder runs.
    pub(super) fn has_successor(&self) -> bool {
        self.since(self.successor_heard) < FAILED_AFTER
    }

    /// True while the hook should run. If this ends before the hook, the hook must be killed.
    pub(super) fn runs_hook(&self) -> bool {
        self.hook.is_running()
    }

    pub(super) fn has_hook_failed(&self) -> bool {
        self.hook.has_failed(self.tick())
    }

    /// Notes that the hook has ended, or that there is none.
    pub(super) fn end_hook(&mut self, has_succeeded: bool) {
        self.hook.end(self.tick(), has_succeeded);
        if has_succeeded {
            self.announce();
            self.state.role = Role::Holding;
        }
    }

    /// Begins the announcements anew, as after a change of the MAC.
    pub(super) fn announce(&mut self) {
        self.announcing_began = self.tick();
    }

    /// Takes the state of another node into account.
    pub(super) fn hear(&mut self, from: NodeKey, state: State, mac: Mac, speaker: Speaker) {
        if self.members.hear(from, state, mac, speaker) {
            self.outlive_rival();
        }
    }

    pub(super) fn learn(&mut self, advertisement: &Advertisement) {
        if advertisement.node != self.own && self.members.learn(advertisement) {
            self.outlive_rival();
        }
    }

    /// Brings back the clients that a second holder may have attracted.
    pub(super) fn outlive_rival(&mut self) {
        self.rival_heard = 0;
        self.hook.request();
    }

    pub(super) fn note_answer(&mut self, from: NodeKey) {
        self.members.note_answer(from);
    }

    pub(super) fn note_beacon(&mut self, from: NodeKey, confirms: bool) {
        self.members.note_beacon(from, confirms);
    }

    /// Advances by one tick.
    pub(super) fn advance(&mut self, observed: &Observed<'_>) {
        self.members.advance(observed.candidacy);
        self.assess(observed);
        if !observed.is_connected {
            self.give_up();
        } else if self.state.role.holds() {
            self.hold(observed);
        }
        if !self.state.role.holds() {
            self.follow();
            self.stand_by(observed);
        }
        self.schedule_hook(observed);
    }

    fn hold(&mut self, observed: &Observed<'_>) {
        if let Some((node, rival)) = self.members.holder() {
            self.meet(rival, self.members.will_stay(node));
        }
        if observed.is_answered && observed.probe == Probe::Neighbor && !observed.is_in_use {
            self.rival_heard = self.tick();
        } else if self.since(self.rival_heard) == RIVAL_GONE_AFTER {
            self.outlive_rival();
        }
        let is_ending = self.since(self.was_willing) > LEAVE_AFTER
            || self.since(self.was_fittest) > UNFIT_AFTER;
        // A standby that can serve may not hear this node, and wait until the address stops answering.
        let is_in_the_way = self.since(self.could_serve) > UNFIT_AFTER
            && self.fitter().is_none()
            && observed
                .candidacy
                .standbys
                .iter()
                .any(|it| self.members.status(*it).is_none_or(|it| it.fitness.can_serve));
        let is_outvoted = observed.is_answered
            && self.stands_back(observed)
            && self.since(self.had_majority) > FAILED_AFTER
            && self.members.holder().is_none();
        match self.state.role {
            Role::Standby | Role::Claiming | Role::Yielded => {}
            _ if is_outvoted => {
                self.state.takeover =
                    Takeover { at: self.state.takeover.at, ..Takeover::default() };
                self.enter(Role::Standby);
            }
            _ if is_in_the_way => self.enter(Role::Standby),
            Role::Taking if self.is_isolated(observed) => self.enter(Role::Standby),
            Role::Taking | Role::Holding if is_ending => self.enter(Role::Leaving),
            Role::Leaving if !is_ending && !self.has_successor() => self.take(observed),
            Role::Taking | Role::Holding | Role::Leaving => {}
        }
    }

    /// Decides between this holder and another one.
    fn meet(&mut self, rival: State, will_stay: bool) {
        if rival.role != Role::Leaving {
            self.rival_heard = self.tick();
        }
        let is_outranked = rival.takeover.rank() > self.state.takeover.rank();
        match (self.state.role, rival.role) {
            (Role::Leaving, Role::Taking) => self.successor_heard = self.tick(),
            (Role::Leaving, Role::Holding) => self.enter(Role::Standby),
            _ if !is_outranked => {}
            (Role::Leaving, _) => self.enter(Role::Standby),
            _ if !will_stay => self.state.takeover.term = rival.takeover.term.saturating_add(1),
            _ => self.enter(Role::Yielded),
        }
    }

    /// Notes the holder among the other nodes.
    fn follow(&mut self) {
        let has_released =
            |holder| holder == self.own || self.members.silence(holder) < FAILED_AFTER;
        if let Some((_, holder)) = self.members.holder() {
            (self.state.takeover, self.holder_heard) = (holder.takeover, self.tick());
        } else if self.state.takeover.holder.is_some_and(has_released) {
            self.holder_heard = 0;
        }
    }

    fn stand_by(&mut self, observed: &Observed<'_>) {
        let claims = self.status.may_take && self.is_vacant() && self.is_first_in_line();
        let claim = if self.state.takeover.at.is_none() { FIRST_CLAIM } else { CLAIM };
        let claim = claim + TURN * self.unheard_before(observed);
        match self.state.role {
            Role::Standby if claims => self.enter(Role::Claiming),
            Role::Claiming if !claims => self.enter(Role::Standby),
            Role::Claiming if self.age() >= claim => self.take(observed),
            Role::Yielded if self.age() > YIELD => self.enter(Role::Standby),
            Role::Standby
            | Role::Claiming
            | Role::Taking
            | Role::Holding
            | Role::Leaving
            | Role::Yielded => {}
        }
    }

    /// Counts the standbys that go first in a subnet, although this node and its minority do not hear them.
    fn unheard_before(&self, observed: &Observed<'_>) -> u64 {
        let races = observed.probe == Probe::Neighbor && !self.status.fitness.has_majority;
        let goes_first = |it: &&NodeKey| {
            self.members.status(**it).is_none()
                && self.state.takeover.holder != Some(**it)
                && self.priority(**it) > self.priority(self.own)
        };
        observed.candidacy.standbys.iter().filter(|_| races).filter(goes_first).count() as u64
    }

    fn is_vacant(&self) -> bool {
        let Some((node, holder)) = self.members.holder() else { return true };
        if holder.role == Role::Leaving {
            return self
                .members
                .status(node)
                .is_none_or(|it| !it.may_take || it.fitness < self.status.fitness);
        }
        // Without its daemon, a holder finishes no takeover, and notices no broken path.
        let is_blind = holder.role == Role::Taking
            || !self.status.reaches_holder
            || self.members.statuses().any(|(_, it)| !it.reaches_holder);
        self.since(self.members.get(node).daemon_heard)
            > if is_blind { UNFIT_AFTER } else { DAEMON_LOST_AFTER }
    }

    /// True if no other candidate goes first. Those of earlier versions have no status, and only their claims tell.
    fn is_first_in_line(&self) -> bool {
        // A former holder still has the flows of its clients.
        let place = |node, state: State, it: MemberStatus| {
            (it.fitness, state.takeover.holder == Some(node), it.peers, self.priority(node))
        };
        self.members.states().all(|(node, state)| match self.members.status(node) {
            _ if state.role.holds() => true,
            Some(it) => {
                !it.may_take || place(node, state, it) < place(self.own, self.state, self.status)
            }
            None => state.role != Role::Claiming || self.priority(node) < self.priority(self.own),
        })
    }

    /// Returns the fitness of a candidate that is fitter than this node.
    fn fitter(&self) -> Option<Fitness> {
        let candidates = self.members.statuses().filter(|(_, it)| it.may_take);
        candidates.map(|(_, it)| it.fitness).find(|it| *it > self.status.fitness)
    }

    /// Gives the address up, and forgets the term as in a reboot, so that the node takes nothing back.
    fn give_up(&mut self) {
        self.state.takeover = Takeover::default();
        self.enter(Role::Standby);
    }

    fn take(&mut self, observed: &Observed<'_>) {
        let before = self.state.takeover;
        let term =
            self.members.states().map(|(_, it)| it.takeover.term).fold(before.term, u32::max);
        let is_handover = before.holder.is_some_and(|it| self.members.silence(it) < FAILED_AFTER);
        // A minority is probably the part that is cut off.
        let is_minority = !is_handover && !self.members.has_half(observed.candidacy);
        let term = if is_minority { term.saturating_sub(1) } else { term.saturating_add(1) };
        let (at, holder) = (Some(observed.now), Some(self.own));
        self.state.takeover = match before.holder == holder {
            true => Takeover { term, ..before },
            false => Takeover { term, at, holder, previous: before.holder, is_handover },
        };
        (self.was_fittest, self.had_majority) = (self.tick(), self.tick());
        self.enter(Role::Taking);
        self.announce();
        self.hook.request();
    }

    fn schedule_hook(&mut self, observed: &Observed<'_>) {
        let standbys = observed.candidacy.standbys.iter().copied();
        let silent_standbys: BTreeSet<_> =
            standbys.filter(|it| self.members.is_silent(*it)).collect();
        let check =
            self.members.statuses().map(|(_, it)| it.check).fold(self.status.check, Check::max);
        // Only one part of a partition has most of the daemons, so no two holders take turns.
        let heard = self.members.statuses().count();
        let is_unchecked = check < Check::Lost
            && 2 * heard >= self.members.counted(observed.candidacy).count()
            && !silent_standbys.is_empty();
        self.hook.advance(Situation {
            tick: self.tick(),
            may_run: matches!(self.state.role, Role::Taking | Role::Holding)
                && !self.is_isolated(observed)
                && !(observed.is_in_use && self.state.role == Role::Holding),
            silent_standbys,
            has_half: self.members.has_half(observed.candidacy),
            is_in_doubt: check == Check::Lost || is_unchecked,
        });
    }

    /// True if this node may run no hook. Its call would take the clients from all other nodes.
    fn is_isolated(&self, observed: &Observed<'_>) -> bool {
        observed.has_hook && self.members.is_isolated(observed.candidacy)
    }

    /// Returns a number that differs for each node, because the factor is odd.
    fn priority(&self, node: NodeKey) -> u32 {
        (node.addr().to_bits() ^ self.salt).wrapping_mul(0x9e37_79b1)
    }

    fn tick(&self) -> u64 {
        self.members.tick()
    }

    fn since(&self, tick: u64) -> u64 {
        self.tick() - tick
    }

    fn age(&self) -> u64 {
        self.since(self.role_began)
    }

    fn enter(&mut self, role: Role) {
        (self.state.role, self.role_began) = (role, self.tick());
    }
}
