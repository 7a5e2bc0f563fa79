//! Pure: the ratio of swarmnet to its peer, with a confidence interval.

use std::fmt;

use super::figures::Samples;

/// Chance that the true median is below the interval, and again that it is above.
const TAIL: f64 = 0.025;
/// Fewest rounds that give a 95 % interval.
const ENOUGH_ROUNDS: usize = 6;
/// Distance from 1 below which a bound needs three decimals.
const NEAR_ONE: f64 = 0.005;

/// Median of the rounds' ratios, and the interval that holds the true median.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ratio {
    pub(super) median: f64,
    pub(super) low: f64,
    pub(super) high: f64,
    rounds: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Better,
    Worse,
    /// The interval includes 1.
    Inconclusive,
}

impl Ratio {
    /// Returns the median with its 95 % interval, for any distribution (sign test). Fewer than six
    /// rounds give their whole range, which is less certain.
    pub(super) fn of_rounds(ratios: &Samples) -> Option<Self> {
        let sorted = ratios.sorted();
        let (rounds, last) = (sorted.len(), sorted.len().checked_sub(1)?);
        let outside = outside_on_each_side(u16::try_from(rounds).ok()?);
        let (low, high) = (sorted[outside], sorted[last - outside]);
        Some(Self { median: ratios.median(), low, high, rounds })
    }

    pub(super) fn verdict(self, higher_is_better: bool) -> Verdict {
        if (self.low..=self.high).contains(&1.0) {
            Verdict::Inconclusive
        } else if (self.median > 1.0) == higher_is_better {
            Verdict::Better
        } else {
            Verdict::Worse
        }
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { median, low, high, rounds } = *self;
        let is_near_one = [low, high].iter().any(|bound| (bound - 1.0).abs() < NEAR_ONE);
        let decimals = if is_near_one || median < 0.1 { 3 } else { 2 };
        let [median, low, high] = [median, low, high].map(|it| format!("{it:.decimals$}"));
        match rounds {
            1 => write!(f, "{median} (one round)"),
            ENOUGH_ROUNDS.. => write!(f, "{median} ({low} to {high})"),
            _ => write!(f, "{median} ({low} to {high} in {rounds} rounds)"),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Better => "better",
            Self::Worse => "worse",
            Self::Inconclusive => "inconclusive: includes 1",
        })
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranks are those of the sign test's tables.
    #[test]
    fn the_interval_leaves_out_more_samples_as_their_number_grows() {
        let ranks = |count: u8| {
            let samples: Samples = (1..=count).rev().map(f64::from).collect();
            Ratio::of_rounds(&samples).map(|it| (it.low, it.high))
        };
        assert_eq!([0, 1, 2].map(ranks), [None, Some((1.0, 1.0)), Some((1.0, 2.0))]);
        let expected = [(1.0, 8.0), (2.0, 8.0), (2.0, 10.0), (4.0, 12.0), (6.0, 15.0)];
        assert_eq!([8, 9, 11, 15, 20].map(ranks), expected.map(Some));
    }

    #[test]
    fn every_median_is_printed_and_an_interval_with_1_says_so() {
        let time = |rounds: &[f64]| {
            let ratio = Ratio::of_rounds(&rounds.iter().copied().collect()).unwrap();
            format!("{ratio}, {}", ratio.verdict(false))
        };
        assert_eq!(time(&[1.2, 1.3, 1.39, 1.39, 1.5, 1.64]), "1.39 (1.20 to 1.64), worse");
        let undecided = "1.39 (0.90 to 1.64 in 3 rounds), inconclusive: includes 1";
        assert_eq!(time(&[0.9, 1.39, 1.64]), undecided);
        assert_eq!(time(&[0.98, 0.998]), "0.989 (0.980 to 0.998 in 2 rounds), better");
        assert_eq!(time(&[0.5]), "0.50 (one round), better");
    }
}
