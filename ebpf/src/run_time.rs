//! The kernel's statistics of the time that programs run, for benchmarks.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use aya::programs::loaded_programs;
use aya::sys::{Stats, enable_stats};

/// Beginning of the names of swarmnet's programs, in every version.
const PREFIX: &str = "sn_";

/// Runs of a program, and their time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunTime {
    /// Wraps around.
    pub runs: u32,
    pub time: Duration,
}

impl RunTime {
    /// Returns what has been added since an earlier reading.
    #[must_use]
    pub fn since(self, earlier: Option<&Self>) -> Self {
        let Self { runs, time } = earlier.copied().unwrap_or_default();
        Self { runs: self.runs.wrapping_sub(runs), time: self.time.saturating_sub(time) }
    }
}

/// Lets the kernel time every BPF program of the machine, until dropped.
#[derive(Debug)]
pub struct RunTimeStatistics {
    _enabled: OwnedFd,
}

impl RunTimeStatistics {
    /// Switches the statistics on.
    ///
    /// # Errors
    /// The caller is not root.
    pub fn enable() -> io::Result<Self> {
        Ok(Self { _enabled: enable_stats(Stats::RunTime).map_err(io::Error::other)? })
    }

    /// Returns the sums over the programs of all daemons on the machine, by name.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "the count wraps around")]
    pub fn read(&self) -> BTreeMap<String, RunTime> {
        let mut all = BTreeMap::<String, RunTime>::new();
        // A program that is unloaded meanwhile cannot be read.
        for program in loaded_programs().flatten() {
            if let Some(name) = program.name_as_str().filter(|name| name.starts_with(PREFIX)) {
                let sum = all.entry(name.to_owned()).or_default();
                sum.runs = sum.runs.wrapping_add(program.run_count() as u32);
                sum.time += program.run_time();
            }
        }
        all
    }
}
