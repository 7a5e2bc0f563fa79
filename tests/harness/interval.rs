//! Pure: confidence intervals of the benchmark's ratios, and the ratios that are only noise.

/// Chance that the true median is below the interval, and again that it is above.
const TAIL: f64 = 0.025;
/// Widest interval that is written with three decimals.
const NARROW: f64 = 0.04;
/// Cell of a ratio that does not differ from its control.
pub const NOISE: &str = "within noise";

/// Range that holds the true median of some samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    pub low: f64,
    pub high: f64,
}

impl Interval {
    /// Returns the 95 % interval of the median, for any distribution (sign test). Fewer than six samples
    /// give their whole range, which is less certain; a single sample gives `None`.
    pub fn of_median(samples: &[f64]) -> Option<Self> {
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        let last = sorted.len().checked_sub(1).filter(|last| *last > 0)?;
        let outside = outside_on_each_side(u16::try_from(sorted.len()).ok()?);
        Some(Self { low: sorted[outside], high: sorted[last - outside] })
    }

    pub fn width(self) -> f64 {
        self.high - self.low
    }

    /// True if this interval of a ratio meets 1, or the interval of the peer against itself.
    fn is_noise(self, control: Option<Self>) -> bool {
        let Self { low, high } = control.unwrap_or(Self { low: 1.0, high: 1.0 });
        self.low <= high.max(1.0) && low.min(1.0) <= self.high
    }
}

/// Returns how many of the smallest samples lie outside the interval.
fn outside_on_each_side(count: u16) -> usize {
    let mut exactly = 0.5_f64.powi(count.into());
    let mut at_most = exactly;
    let is_unlikely = |below: &u16| {
        exactly *= f64::from(count - below + 1) / f64::from(*below);
        at_most += exactly;
        at_most <= TAIL
    };
    (1..=count / 2).take_while(is_unlikely).count()
}

/// Returns a ratio with its interval, as text.
pub fn written(median: f64, interval: Option<Interval>) -> String {
    let Some(interval) = interval else { return format!("{median:.2} (one round)") };
    format!("{median:.0$} {1}", decimals(interval), in_brackets(interval))
}

/// Like [`written`], but names no ratio that `control`, the peer against itself, could have given.
pub fn judged(median: f64, interval: Option<Interval>, control: Option<Interval>) -> String {
    match interval.filter(|interval| interval.is_noise(control)) {
        Some(interval) => format!("{NOISE} {}", in_brackets(interval)),
        None => written(median, interval),
    }
}

fn in_brackets(interval: Interval) -> String {
    format!("({:.2$} to {:.2$})", interval.low, interval.high, decimals(interval))
}

fn decimals(interval: Interval) -> usize {
    if interval.width() <= NARROW { 3 } else { 2 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranks are those of the sign test's tables.
    #[test]
    fn the_interval_leaves_out_more_samples_as_their_number_grows() {
        let ranks = |count: u8| {
            let samples: Vec<f64> = (1..=count).rev().map(f64::from).collect();
            Interval::of_median(&samples).map(|it| (it.low, it.high))
        };
        assert_eq!([0, 1, 2].map(ranks), [None, None, Some((1.0, 2.0))]);
        let expected = [(1.0, 8.0), (2.0, 8.0), (2.0, 10.0), (4.0, 12.0), (6.0, 15.0)];
        assert_eq!([8, 9, 11, 15, 20].map(ranks), expected.map(Some));
    }

    #[test]
    fn a_difference_counts_only_outside_the_control() {
        let of = |low, high| Some(Interval { low, high });
        assert_eq!(judged(0.97, of(0.96, 0.98), of(0.99, 1.01)), "0.970 (0.960 to 0.980)");
        assert_eq!(judged(0.97, of(0.96, 0.98), of(0.97, 1.02)), "within noise (0.960 to 0.980)");
        assert_eq!(judged(1.1, of(0.99, 1.2), of(0.9, 0.95)), "within noise (0.99 to 1.20)");
        assert_eq!(judged(1.1, of(0.99, 1.2), None), "within noise (0.99 to 1.20)");
        assert_eq!(judged(1.3, None, None), "1.30 (one round)");
    }
}
