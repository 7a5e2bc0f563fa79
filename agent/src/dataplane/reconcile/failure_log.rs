//! Logs each failure and each blocker once, although the loop meets them again every few seconds.

use std::collections::BTreeSet;

use crate::dataplane::kernel::ApplyError;
use crate::dataplane::reconcile::outcome::Blocker;
use crate::dataplane::reconcile::plans::Action;
use crate::dataplane::reconcile::result::RoundResult;
use crate::error::chain;

/// Number of texts that are remembered as logged. Some texts contain a time or number and never recur.
const TEXTS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct FailureLog {
    /// Failures since the last settled pass.
    failures: BTreeSet<String>,
    /// Blockers since the last reading of the whole maps.
    blockers: BTreeSet<String>,
    /// Blockers between the two last readings of the whole maps.
    earlier_blockers: BTreeSet<String>,
}

impl FailureLog {
    pub(super) fn has_blockers(&self) -> bool {
        !self.blockers.is_empty()
    }

    /// Begins a round that meets again each blocker that still exists.
    pub(super) fn begin_full_round(&mut self) {
        self.earlier_blockers = std::mem::take(&mut self.blockers);
    }

    pub(super) fn blocker(&mut self, blocker: Blocker, action: &Action, error: &ApplyError) {
        if self.blockers.len() >= TEXTS_MAX {
            return;
        }
        let error = chain(error);
        let is_new = self.blockers.insert(error.clone());
        if is_new && !self.earlier_blockers.contains(&error) {
            tracing::warn!(
                %action,
                %error,
                "cannot apply a change to the data plane; {}",
                blocker.effect()
            );
        }
    }

    pub(super) fn failure(&mut self, error: &str, what_failed: &str) {
        if self.failures.len() >= TEXTS_MAX {
            self.failures.clear();
        }
        if self.failures.insert(error.to_owned()) {
            tracing::warn!(%error, "{what_failed}; trying again");
        }
    }

    pub(super) fn end_pass(&mut self, last: &RoundResult) {
        match last.reason() {
            Some(reason) => self.failure(&reason, "cannot update the data plane"),
            None => self.failures.clear(),
        }
    }
}
