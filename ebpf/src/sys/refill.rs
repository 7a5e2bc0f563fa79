//! Repeats the write of a map element for which the kernel had no memory.
//!
//! A map without preallocation takes its elements from a small cache, which an interrupt refills. Where that
//! interrupt is late, or comes only with the next timer tick, a series of writes fails although memory is free.

use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(1);
/// Number of pauses before the error is reported. They span ten ticks of the slowest kernel timer.
const PAUSES_MAX: u32 = 100;
/// Time after a futile wait in which writes fail immediately. Memory is then really short, and callers that continue
/// after an error would otherwise wait for each of thousands of elements.
const SHORTAGE_TIME: Duration = Duration::from_secs(10);

/// Waits for refills, unless a recent wait was futile.
pub(super) struct Refill {
    futile_wait: Mutex<Option<Instant>>,
}

impl Refill {
    pub(super) const fn new() -> Self {
        Self { futile_wait: Mutex::new(None) }
    }

    /// Calls `write` until it has another result than ENOMEM, or the pauses are used up.
    pub(super) fn retry(&self, mut write: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        let mut pauses = 0;
        loop {
            let result = write();
            let lacks_memory =
                result.as_ref().is_err_and(|error| error.kind() == ErrorKind::OutOfMemory);
            if !lacks_memory || self.is_memory_short() {
                return result;
            }
            if pauses == PAUSES_MAX {
                *self.futile_wait() = Some(Instant::now());
                return result;
            }
            pauses += 1;
            std::thread::sleep(PAUSE);
        }
    }

    fn is_memory_short(&self) -> bool {
        self.futile_wait().is_some_and(|end| end.elapsed() < SHORTAGE_TIME)
    }

    fn futile_wait(&self) -> MutexGuard<'_, Option<Instant>> {
        self.futile_wait.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a write that first fails `failures` times succeeds, and the number of its attempts.
    fn write(refill: &Refill, error: ErrorKind, failures: u32) -> (bool, u32) {
        let mut attempts = 0;
        let result = refill.retry(|| {
            attempts += 1;
            if attempts <= failures { Err(error.into()) } else { Ok(()) }
        });
        (result.is_ok(), attempts)
    }

    #[test]
    fn only_a_lack_of_memory_is_waited_for() {
        let refill = Refill::new();
        assert_eq!(write(&refill, ErrorKind::OutOfMemory, 3), (true, 4));
        assert_eq!(write(&refill, ErrorKind::AlreadyExists, 3), (false, 1));
    }

    #[test]
    fn a_lasting_shortage_delays_only_the_first_write() {
        let refill = Refill::new();
        assert_eq!(write(&refill, ErrorKind::OutOfMemory, u32::MAX), (false, PAUSES_MAX + 1));
        assert_eq!(write(&refill, ErrorKind::OutOfMemory, 0), (true, 1));
        assert_eq!(write(&refill, ErrorKind::OutOfMemory, u32::MAX), (false, 1));
    }

    #[test]
    fn writes_wait_again_after_a_shortage() {
        let refill = Refill::new();
        *refill.futile_wait() = Instant::now().checked_sub(SHORTAGE_TIME);
        assert_eq!(write(&refill, ErrorKind::OutOfMemory, 3), (true, 4));
    }
}
