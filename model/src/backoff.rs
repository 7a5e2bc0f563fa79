//! Pure: waits between attempts, growing with each failure.

use std::time::Duration;

/// Waits that double from `first` up to `longest`.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
    /// State of the random numbers; `None` for exact waits.
    jitter: Option<u64>,
}

impl Backoff {
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, failures: 0, jitter: None }
    }

    /// Shortens each wait by up to half, so that callers with different seeds do not retry at the same moment.
    #[must_use]
    pub const fn with_jitter(self, seed: u64) -> Self {
        Self { jitter: Some(seed), ..self }
    }

    /// Counts a failure, and returns the wait after it.
    pub fn next_wait(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        let full = self.wait_after(self.failures);
        let Some(state) = &mut self.jitter else { return full };
        // Knuth's 64-bit linear congruential generator; the high bits are the most random.
        *state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let percent = u32::try_from((*state >> 33) % 51).expect("a remainder of 51 fits");
        full - full * percent / 100
    }

    /// Returns the exact wait after so many failures in a row, for a caller that counts them itself.
    pub fn wait_after(&self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// Starts again with the shortest wait, after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// Returns a seed from text, the same for the same text (FNV-1a).
pub fn seed(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Duration = Duration::from_millis(100);
    const LONGEST: Duration = Duration::from_secs(1);

    #[test]
    fn waits_double_up_to_the_bound_until_a_success() {
        let mut backoff = Backoff::new(FIRST, LONGEST);
        let waits = Vec::from_iter((0..6).map(|_| backoff.next_wait().as_millis()));
        assert_eq!(waits, [100, 200, 400, 800, 1_000, 1_000]);
        assert_eq!(backoff.wait_after(u32::MAX), LONGEST);
        backoff.reset();
        assert_eq!(backoff.next_wait(), FIRST);
    }

    #[test]
    fn jitter_shortens_waits_by_up_to_half() {
        let mut backoff = Backoff::new(FIRST, LONGEST).with_jitter(seed("n1"));
        let waits: Vec<_> = (0..40).map(|_| backoff.next_wait()).collect();
        for (wait, failures) in waits.iter().zip(1..) {
            let full = backoff.wait_after(failures);
            assert!((full / 2..=full).contains(wait), "{waits:?}");
        }
        assert!(waits[20..].windows(2).any(|pair| pair[0] != pair[1]), "{waits:?}");
    }
}
