//! Pure: the state machine of an election.
//!
//! A tick has four steps, in this order. In each step, the first row that applies to the present role is taken.
//! So a holder that steps down can claim the address again in the same tick.
//!
//! | step | role | condition | timer | transition | next role |
//! |---|---|---|---|---|---|
//! | 1 link | any | no carrier, or removed from the swarm | | `Disconnect` | Standby |
//! | 2 rival | Leaving | the rival is Taking | sets `successor_heard` | `AwaitSuccessor` | same |
//! | | Leaving | the rival is Holding, or has the higher rank | | `StepDown` | Standby |
//! | | Taking, Holding | the rival has the higher rank, and stays | | `Yield` | Yielded |
//! | | Taking, Holding | the rival has the higher rank, but leaves or lacks its daemon | | `Outrank` | same |
//! | 3 holder | Taking, Holding, Leaving | `is_outvoted` | `had_majority` > `FAILED_AFTER` | `Concede` | Standby |
//! | | Taking, Holding, Leaving | `blocks_standby` | `could_serve` > `UNFIT_AFTER` | `StepDown` | Standby |
//! | | Taking | `is_isolated` | | `StepDown` | Standby |
//! | | Taking, Holding | `should_leave` | `was_willing` > `LEAVE_AFTER`, or `was_fittest` > `UNFIT_AFTER` | `Leave` | Leaving |
//! | | Leaving | not `should_leave` | `successor_heard` ≥ `FAILED_AFTER` | `Take` | Taking |
//! | 4 standby | Standby | `should_claim` | `was_outside` > `FAILED_AFTER` | `Claim` | Claiming |
//! | | Claiming | not `should_claim` | | `StepDown` | Standby |
//! | | Claiming | | `role_began` ≥ `claim_time` | `Take` | Taking |
//! | | Yielded | | `role_began` > `YIELD` | `StepDown` | Standby |
//! | between ticks | Taking, Holding | the hook has succeeded, or there is none | | `apply_hook_success` | Holding |
//!
//! A timer stands for the ticks since its event. The remaining timers change no role themselves:
//!
//! | timer | effect |
//! |---|---|
//! | `answered` | below `FAILED_AFTER`, a minority leaves the address to the host that answers; it also paces the probes |
//! | `rival_heard` | at `RIVAL_GONE_AFTER`, the holder repeats its hook and its announcements |
//! | `holder_heard` | from `UNKNOWN_AFTER`, no holder is shown |
//! | `announcing_began` | paces the announcements |

use super::{Election, Observed, Probe};
use crate::floating::state::{Role, Takeover};
use crate::floating::ticks::{FAILED_AFTER, RIVAL_GONE_AFTER, YIELD};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transition {
    /// Forgets the last takeover as in a reboot, so that the node takes nothing back.
    Disconnect,
    AwaitSuccessor,
    StepDown,
    Yield,
    /// Takes a term above that of the rival.
    Outrank {
        rival_term: u32,
    },
    /// Forgets term and holder, but not that the swarm has held the address.
    Concede,
    Leave,
    Claim,
    Take,
}

impl Election {
    /// Runs the four steps of a tick.
    pub(super) fn change_role(&mut self, observed: &Observed<'_>) {
        if !observed.is_connected {
            self.apply(Some(Transition::Disconnect), observed);
        }
        if self.state.role.holds() {
            self.note_rival(observed);
            self.apply(self.rival_step(), observed);
            self.apply(self.holder_step(observed), observed);
        }
        if !self.state.role.holds() {
            self.note_holder();
            self.apply(self.standby_step(observed), observed);
        }
    }

    fn rival_step(&self) -> Option<Transition> {
        let (node, rival) = self.members.holder()?;
        let is_outranked = rival.takeover.rank() > self.state.takeover.rank();
        match self.state.role {
            Role::Leaving if rival.role == Role::Taking => Some(Transition::AwaitSuccessor),
            Role::Leaving if rival.role == Role::Holding || is_outranked => {
                Some(Transition::StepDown)
            }
            Role::Taking | Role::Holding if is_outranked && self.members.will_stay(node) => {
                Some(Transition::Yield)
            }
            Role::Taking | Role::Holding if is_outranked => {
                Some(Transition::Outrank { rival_term: rival.takeover.term })
            }
            Role::Taking | Role::Holding | Role::Leaving => None,
            Role::Standby | Role::Claiming | Role::Yielded => None,
        }
    }

    fn holder_step(&self, observed: &Observed<'_>) -> Option<Transition> {
        match self.state.role {
            Role::Standby | Role::Claiming | Role::Yielded => None,
            _ if self.is_outvoted(observed) => Some(Transition::Concede),
            _ if self.blocks_standby(observed) => Some(Transition::StepDown),
            Role::Taking if self.is_isolated(observed) => Some(Transition::StepDown),
            Role::Taking | Role::Holding if self.should_leave() => Some(Transition::Leave),
            Role::Leaving if !self.should_leave() && !self.has_successor() => {
                Some(Transition::Take)
            }
            Role::Taking | Role::Holding | Role::Leaving => None,
        }
    }

    fn standby_step(&self, observed: &Observed<'_>) -> Option<Transition> {
        match self.state.role {
            Role::Taking | Role::Holding | Role::Leaving => None,
            Role::Standby if self.should_claim() => Some(Transition::Claim),
            Role::Claiming if !self.should_claim() => Some(Transition::StepDown),
            Role::Claiming if self.age() >= self.claim_time(observed) => Some(Transition::Take),
            Role::Yielded if self.age() > YIELD => Some(Transition::StepDown),
            Role::Standby | Role::Claiming | Role::Yielded => None,
        }
    }

    fn apply(&mut self, transition: Option<Transition>, observed: &Observed<'_>) {
        let Some(transition) = transition else { return };
        match transition {
            Transition::Disconnect => {
                self.state.takeover = Takeover::default();
                self.enter(Role::Standby);
            }
            Transition::AwaitSuccessor => self.timers.successor_heard = self.tick(),
            Transition::StepDown => self.enter(Role::Standby),
            Transition::Yield => self.enter(Role::Yielded),
            Transition::Outrank { rival_term } => {
                self.state.takeover.term = rival_term.saturating_add(1)
            }
            Transition::Concede => {
                self.state.takeover =
                    Takeover { at: self.state.takeover.at, ..Takeover::default() };
                self.enter(Role::Standby);
            }
            Transition::Leave => self.enter(Role::Leaving),
            Transition::Claim => self.enter(Role::Claiming),
            Transition::Take => self.take(observed),
        }
    }

    /// Makes this node the holder. `role_began` stays the tick of the takeover.
    pub(super) fn apply_hook_success(&mut self) {
        self.announce();
        self.state.role = Role::Holding;
    }

    fn take(&mut self, observed: &Observed<'_>) {
        let before = self.state.takeover;
        let term =
            self.members.states().map(|(_, state)| state.takeover.term).fold(before.term, u32::max);
        let is_handover =
            before.holder.is_some_and(|node| self.members.silence(node) < FAILED_AFTER);
        // A minority is probably the part that is cut off.
        let is_minority = !is_handover && !self.members.has_half(observed.candidacy);
        let term = if is_minority { term.saturating_sub(1) } else { term.saturating_add(1) };
        let at = Some(observed.now);
        let holder = Some(self.own);
        self.state.takeover = match before.holder == holder {
            true => Takeover { term, ..before },
            false => Takeover { term, at, holder, previous: before.holder, is_handover },
        };
        self.timers.was_fittest = self.tick();
        self.timers.had_majority = self.tick();
        self.enter(Role::Taking);
        self.announce();
        self.hook.request();
    }

    fn enter(&mut self, role: Role) {
        self.state.role = role;
        self.timers.role_began = self.tick();
    }

    /// Notes the signs of a second holder, and their end.
    fn note_rival(&mut self, observed: &Observed<'_>) {
        let is_heard = self.members.holder().is_some_and(|(_, rival)| rival.role != Role::Leaving);
        let answers =
            observed.is_answered && observed.probe == Probe::Neighbor && !observed.is_in_use;
        if is_heard || answers {
            self.timers.rival_heard = self.tick();
        } else if self.since(self.timers.rival_heard) == RIVAL_GONE_AFTER {
            self.outlive_rival();
        }
    }

    /// Notes the holder among the other nodes.
    fn note_holder(&mut self) {
        let has_released =
            |holder| holder == self.own || self.members.silence(holder) < FAILED_AFTER;
        if let Some((_, holder)) = self.members.holder() {
            self.state.takeover = holder.takeover;
            self.timers.holder_heard = self.tick();
        } else if self.state.takeover.holder.is_some_and(has_released) {
            self.timers.holder_heard = 0;
        }
    }
}
