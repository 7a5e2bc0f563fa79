//! Pure: when a holder runs its hook.
//!
//! A cloud has one route for an address, and the last call wins. So a holder repeats its hook whenever another
//! node may have called. A node without a hook follows the same schedule with its announcements.

use std::collections::BTreeSet;

use super::desired::NodeKey;
use super::ticks::{
    HOOK_DOUBT_MAX, HOOK_DOUBT_MIN, HOOK_FAILURE_LIFE, HOOK_REPEAT_AFTER, HOOK_RETRY_MAX, SECOND,
};

/// Facts of a tick.
pub(super) struct Situation {
    pub(super) tick: u64,
    /// True if the node holds the address, and may call the cloud.
    pub(super) may_run: bool,
    pub(super) silent_standbys: BTreeSet<NodeKey>,
    /// True if no other part of the swarm is larger than that of this node.
    pub(super) has_half: bool,
    /// True if clients may not reach any holder.
    pub(super) is_in_doubt: bool,
}

#[derive(Debug, Default)]
pub(super) struct HookSchedule {
    is_running: bool,
    /// Ticks of the next run: in any case, and as soon as the node has half of the members.
    due: Option<u64>,
    repetition: Option<u64>,
    silent_standbys: BTreeSet<NodeKey>,
    /// Runs in a row that have failed, and that have left a doubt.
    failures: u32,
    doubts: u32,
    /// Last ticks with the end of a run, with a failure, and with a doubt.
    ended: u64,
    failed: u64,
    doubted: u64,
}

impl HookSchedule {
    /// Returns the schedule of a daemon that has just started.
    pub(super) fn new(tick: u64) -> Self {
        Self { repetition: Some(tick + HOOK_REPEAT_AFTER), ended: tick, ..Self::default() }
    }

    /// Asks for a run that begins after now.
    pub(super) fn request(&mut self) {
        self.due = Some(0);
    }

    pub(super) fn is_running(&self) -> bool {
        self.is_running
    }

    pub(super) fn has_failed(&self, tick: u64) -> bool {
        self.failures > 0 && tick - self.failed < HOOK_FAILURE_LIFE
    }

    pub(super) fn advance(&mut self, situation: Situation) {
        let Situation { tick, may_run, silent_standbys, has_half, is_in_doubt } = situation;
        if silent_standbys != self.silent_standbys {
            self.silent_standbys = silent_standbys;
            self.repetition.get_or_insert(tick + HOOK_REPEAT_AFTER);
        }
        if !may_run {
            if std::mem::take(&mut self.is_running) {
                self.request();
            }
            return;
        }
        if is_in_doubt {
            self.doubted = tick;
        } else if tick - self.doubted > 2 * HOOK_DOUBT_MAX {
            self.doubts = 0;
        }
        let has_come = |time: Option<u64>| time.is_some_and(|time| time <= tick);
        let is_doubtful =
            is_in_doubt && tick - self.ended >= pause(HOOK_DOUBT_MIN, self.doubts, HOOK_DOUBT_MAX);
        let is_repeated =
            self.due.is_none() && (is_doubtful || has_half && has_come(self.repetition));
        if !self.is_running && (has_come(self.due) || is_repeated) {
            self.doubts += u32::from(is_repeated && is_doubtful);
            self.is_running = true;
            self.due = None;
            self.repetition = None;
        }
    }

    pub(super) fn end(&mut self, tick: u64, has_succeeded: bool) {
        self.is_running = false;
        self.ended = tick;
        if has_succeeded {
            self.failures = 0;
        } else {
            self.due = Some(tick + pause(SECOND, self.failures, HOOK_RETRY_MAX));
            self.failures = self.failures.saturating_add(1);
            self.failed = tick;
        }
    }
}

/// Returns a pause that doubles with each round.
fn pause(first: u64, rounds: u32, most: u64) -> u64 {
    first.saturating_mul(2_u64.saturating_pow(rounds)).min(most)
}
