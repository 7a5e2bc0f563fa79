//! State that the rounds of the reconcile loop keep for later rounds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::dataplane::kernel::Kernel;
use crate::dataplane::reconcile::scope::SettledView;

/// Interval at which the host is read without any event, to find changes that the kernel does not
/// report, such as those of BPF maps.
pub(crate) const QUIET_HOST_READ_INTERVAL: Duration = Duration::from_secs(60);
/// The same interval while such a change is expected: a program has a published port, a table is
/// full, or the swarm encrypts.
pub(crate) const HOST_READ_INTERVAL: Duration = Duration::from_secs(10);
/// Longest pause between two readings of the whole large maps.
const READ_BACK_MAX: Duration = Duration::from_secs(60);

/// Pause after reading all maps, as a multiple of the time for the reading: at most a hundredth of
/// a CPU is used.
const READ_BACK_SHARE: u32 = 100;

/// State that rounds keep for later rounds.
#[derive(Default)]
pub(crate) struct RoundMemory {
    /// View that the large maps hold; `None`: the maps must be read and planned for as a whole.
    pub(super) settled: Option<SettledView>,
    /// Last snapshot of the host, and its time.
    pub(super) seen: Option<(Arc<Kernel>, Instant)>,
    /// Time at which the large maps are read as a whole again.
    read_back_at: Option<Instant>,
    /// True if the next round that reads the host also reads the large maps as a whole.
    pub(super) is_read_back_due: bool,
}

impl RoundMemory {
    /// Begins a pass that reads the host: checks whether the large maps must be read as a whole.
    pub(crate) fn begin(&mut self) {
        self.is_read_back_due |= self.read_back_at.is_none_or(|at| at <= Instant::now());
    }

    /// True if the host was read within `interval`.
    pub(crate) fn has_read_host(&self, interval: Duration) -> bool {
        self.seen.as_ref().is_some_and(|(_, at)| at.elapsed() < interval)
    }

    pub(super) fn was_read_back(&mut self, took: Duration) {
        let pause = (took * READ_BACK_SHARE).clamp(HOST_READ_INTERVAL, READ_BACK_MAX);
        // The time is a little earlier than the next regular pass, so that this pass does not find
        // it a moment too early.
        self.read_back_at = Some(Instant::now() + pause - HOST_READ_INTERVAL / 10);
    }
}
