//! Pure: decides from the inserts into a small table whether it must grow.

use crate::abi::CT_OTHER;
use crate::map::Trigger;

/// Part (1/n) of a table whose fill lets it grow. The rest takes the inserts until it has grown.
const FILLED: usize = 4;
/// Part (1/n) of a table after whose inserts the entries are counted.
const COUNT_AFTER: usize = 8;
/// Part (1/n) of a table that may be replaced within the timeout of a UDP flow.
const BUSY: usize = 3;

/// Recent inserts into a table.
#[derive(Debug, Default)]
pub(super) struct Demand {
    inserts: usize,
    /// Second from which `inserts` counts, for [`Trigger::WhenBusy`].
    since: u32,
}

impl Demand {
    /// Adds inserts into a table with room for `size` entries; returns true if it must grow. `entries` counts
    /// the table, and is called so seldom that an insert has a constant cost.
    pub(super) fn add(
        &mut self,
        inserts: usize,
        trigger: Trigger,
        size: usize,
        now_s: u32,
        entries: impl FnOnce() -> usize,
    ) -> bool {
        let is_by_rate = trigger == Trigger::WhenBusy;
        if is_by_rate && now_s.saturating_sub(self.since) > CT_OTHER {
            *self = Self { inserts: 0, since: now_s };
        }
        self.inserts += inserts;
        let threshold = if is_by_rate { size / BUSY } else { size / COUNT_AFTER };
        if self.inserts < threshold {
            return false;
        }
        self.inserts = 0;
        is_by_rate || is_filled(entries() + inserts, size)
    }
}

/// True if a table with so many entries must grow.
pub(super) const fn is_filled(entries: usize, size: usize) -> bool {
    entries >= size / FILLED
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_grows_before_it_is_half_full_whatever_the_batches() {
        for batch in [1, 7, 511, 512, 1_000, 5_000] {
            let mut demand = Demand::default();
            let grows =
                |entries: &usize| demand.add(batch, Trigger::BeforeWrite, 4_096, 0, || *entries);
            assert!(
                (0..2_048).step_by(batch).find(grows).is_some_and(|at| at + batch >= 1_024),
                "{batch}"
            );
        }
    }

    #[test]
    fn entries_that_come_and_go_let_no_table_grow() {
        let mut demand = Demand::default();
        assert!(!(0..10_000).any(|_| demand.add(64, Trigger::WhenFilled, 4_096, 0, || 100)));
    }

    #[test]
    fn a_table_full_of_old_flows_grows_only_with_their_rate() {
        let grows = |per_second| {
            let mut demand = Demand::default();
            (0..10_000).any(|now| demand.add(per_second, Trigger::WhenBusy, 8_192, now, || 8_192))
        };
        assert_eq!((grows(20), grows(25)), (false, true));
    }
}
