//! Runs a simulation with many seeds, on all cores.

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Range of seeds for a simulation.
pub(crate) struct Seeds {
    seeds: Range<u64>,
    /// Time for which further seeds are tried after these.
    time: Duration,
}

impl Seeds {
    pub(crate) fn first(count: u64) -> Self {
        Self { seeds: 0..count, time: Duration::ZERO }
    }

    /// Returns the seeds up to `usual`, or as the user has set: a part of these (`SEEDS_PERCENT`), a single seed
    /// (`SEED`), or as many as fit into a time (`HOURS`). An unoptimized build tries 5 % by default.
    pub(crate) fn asked(usual: u64) -> Self {
        let said = |name| std::env::var(name).ok();
        let default = if cfg!(debug_assertions) { 5 } else { 100 };
        let percent: u64 = said("SEEDS_PERCENT")
            .map_or(default, |text| text.parse().expect("SEEDS_PERCENT is a number"));
        let one: Option<u64> = said("SEED").and_then(|text| text.parse().ok());
        let hours = said("HOURS").and_then(|text| text.parse().ok()).unwrap_or_default();
        let seeds = one.map_or(0..(usual * percent).div_ceil(100), |seed| seed..seed + 1);
        Self { seeds, time: Duration::from_secs(3600).mul_f64(hours) }
    }

    /// Runs the seeds until a run fails; returns the failed seed and the run's story. `note` gets the results of the
    /// successful runs.
    pub(crate) fn first_broken<S: Send>(
        &self,
        run: impl Fn(u64) -> Result<S, String> + Sync,
        note: impl FnMut(S) + Send,
    ) -> Option<(u64, String)> {
        let (began, next) = (Instant::now(), AtomicU64::new(self.seeds.start));
        let (broken, note) = (Mutex::<Option<(u64, String)>>::default(), Mutex::new(note));
        let work = || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                let is_asked = self.seeds.contains(&seed) || began.elapsed() < self.time;
                if !is_asked || broken.lock().unwrap().is_some() {
                    return;
                }
                match run(seed) {
                    Ok(seen) => (note.lock().unwrap())(seen),
                    Err(story) => *broken.lock().unwrap() = Some((seed, story)),
                }
            }
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
        broken.into_inner().unwrap()
    }
}
