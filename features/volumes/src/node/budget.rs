//! Shares a node's memory for decompression among its imports. The archive decides how much one needs.
//!
//! An import holds at most one reservation, and gives it up before it waits for the next, so waits form no cycle.

use std::io;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

/// Room for the largest window of zstd beside seven of the usual 8 MiB.
const DECOMPRESSION_BYTES: u64 = 192 << 20;
/// Time between two reports of a wait, which also show whether the manager is still there.
const REPORT_EVERY: Duration = Duration::from_secs(20);

pub(super) struct Budget {
    free_bytes: Mutex<u64>,
    released: Condvar,
}

impl Default for Budget {
    fn default() -> Self {
        Self { free_bytes: Mutex::new(DECOMPRESSION_BYTES), released: Condvar::new() }
    }
}

impl Budget {
    fn take(&self, bytes: u64, time_limit: Duration) -> Option<Reservation<'_>> {
        let free = self.free_bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.released.wait_timeout_while(free, time_limit, |free| *free < bytes);
        let (mut free, _) = waited.unwrap_or_else(PoisonError::into_inner);
        *free = free.checked_sub(bytes)?;
        Some(Reservation { budget: self, bytes })
    }
}

/// Access of one import to the budget.
#[derive(Clone, Copy)]
pub(super) struct Memory<'m> {
    pub(super) budget: &'m Budget,
    /// Gets the time that a wait has taken so far. An error ends the wait.
    pub(super) report_wait: &'m dyn Fn(Duration) -> io::Result<()>,
}

impl<'m> Memory<'m> {
    pub(super) fn reserve(self, bytes: u64) -> io::Result<Reservation<'m>> {
        let mut waited = Duration::ZERO;
        let mut reservation = self.budget.take(bytes, Duration::ZERO);
        loop {
            if let Some(reservation) = reservation {
                return Ok(reservation);
            }
            (self.report_wait)(waited)?;
            reservation = self.budget.take(bytes, REPORT_EVERY);
            waited += REPORT_EVERY;
        }
    }
}

/// Returns its bytes to the budget when it is dropped.
pub(super) struct Reservation<'b> {
    budget: &'b Budget,
    bytes: u64,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        *self.budget.free_bytes.lock().unwrap_or_else(PoisonError::into_inner) += self.bytes;
        self.budget.released.notify_all();
    }
}
