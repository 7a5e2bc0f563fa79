//! Pure: the election of the holder of one floating address, as one node runs it.
//!
//! The fittest candidate takes a vacant address, and a holder hands over to a fitter one ([`Fitness`]). No majority
//! is needed: every part of a partition that can serve gets a holder, and [`Takeover::rank`] decides afterwards.
//! `election/transitions.rs` has the table of roles and timers.
//!
//! If any candidate can serve the address, clients are served within two seconds plus the duration of its hook. There
//! are two exceptions: an isolated node runs no hook, and a minority leaves the address to a holder that answers ARP.
//! `simulation/faults.rs` checks this guarantee.

pub(super) mod actions;
mod conditions;
mod status;
mod transitions;

use std::collections::BTreeSet;

use swarmnet_model::Timestamp;

use super::advertisement::{Advertisement, Check, Fitness, MemberStatus};
use super::backends::BackendNodes;
use super::desired::{Candidacy, NodeKey};
use super::hook_schedule::{HookSchedule, Situation};
use super::members::{Members, Speaker};
use super::state::{Role, State, Takeover};
use super::ticks::{FAILED_AFTER, START, UNKNOWN_AFTER};
use crate::netlink::link::Mac;

/// 2^32 divided by the golden ratio.
const HASH_FACTOR: u32 = 0x9e37_79b1;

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
    timers: Timers,
    /// Further floating addresses that this node holds, or is about to take.
    pub(super) other_addresses: usize,
}

/// Ticks of past events; 0 stands for "never".
#[derive(Debug, Default)]
struct Timers {
    role_began: u64,
    announcing_began: u64,
    /// Last tick at which another node was known as the holder.
    holder_heard: u64,
    /// Last tick at which this holder had a sign of a second one.
    rival_heard: u64,
    /// Last tick at which this leaving holder heard of a node that is taking the address.
    successor_heard: u64,
    /// Last tick at which any host answered for the address.
    answered: u64,
    /// Last tick at which this node was no member of the election.
    was_outside: u64,
    /// Last tick at which this node was a candidate, and not stopping.
    was_willing: u64,
    /// Last tick at which no candidate was fitter.
    was_fittest: u64,
    /// Last tick at which this node reached a backend.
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
        let timers = Timers {
            role_began: START,
            announcing_began: START,
            holder_heard: START,
            was_outside: START,
            was_willing: START,
            was_fittest: START,
            could_serve: START,
            had_majority: START,
            ..Timers::default()
        };
        Self { own, salt, state, timers, hook: HookSchedule::new(START), ..Self::default() }
    }

    pub(super) fn state(&self) -> State {
        let is_known =
            self.state.role.holds() || self.since(self.timers.holder_heard) < UNKNOWN_AFTER;
        let holder = self.state.takeover.holder.filter(|_| is_known);
        State { takeover: Takeover { holder, ..self.state.takeover }, ..self.state }
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    /// True while the hook of the next holder runs.
    pub(super) fn has_successor(&self) -> bool {
        self.since(self.timers.successor_heard) < FAILED_AFTER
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
            self.apply_hook_success();
        }
    }

    /// Begins the announcements anew, as after a change of the MAC.
    pub(super) fn announce(&mut self) {
        self.timers.announcing_began = self.tick();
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
        self.timers.rival_heard = 0;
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
        self.change_role(observed);
        self.schedule_hook(observed);
    }

    /// Returns the fitness of a candidate that is fitter than this node.
    fn fitter(&self) -> Option<Fitness> {
        let candidates = self.members.statuses().filter(|(_, status)| status.may_take);
        candidates.map(|(_, status)| status.fitness).find(|fitness| *fitness > self.status.fitness)
    }

    fn schedule_hook(&mut self, observed: &Observed<'_>) {
        let standbys = observed.candidacy.standbys.iter().copied();
        let silent_standbys: BTreeSet<_> =
            standbys.filter(|node| self.members.is_silent(*node)).collect();
        let check = self
            .members
            .statuses()
            .map(|(_, status)| status.check)
            .fold(self.status.check, Check::max);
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
        (node.addr().to_bits() ^ self.salt).wrapping_mul(HASH_FACTOR)
    }

    fn tick(&self) -> u64 {
        self.members.tick()
    }

    fn since(&self, tick: u64) -> u64 {
        self.tick() - tick
    }

    fn age(&self) -> u64 {
        self.since(self.timers.role_began)
    }
}
