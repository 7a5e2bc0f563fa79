//! Pure: samples, their median and spread, and ratios of two interleaved series.

/// The samples of one path, one per round, in the order of the rounds.
#[derive(Debug, Clone, Default)]
pub struct Samples(Vec<f64>);

/// Share of the median rate below which a round is broken.
const BROKEN: f64 = 0.5;

impl FromIterator<f64> for Samples {
    fn from_iter<T: IntoIterator<Item = f64>>(samples: T) -> Self {
        Self(samples.into_iter().collect())
    }
}

impl Samples {
    pub const fn new() -> Self {
        Self(vec![])
    }

    /// A single one.
    pub fn of(sample: f64) -> Self {
        Self(vec![sample])
    }

    pub fn push(&mut self, sample: f64) {
        self.0.push(sample);
    }

    pub fn all(&self) -> &[f64] {
        &self.0
    }

    /// Returns the middle sample, or the mean of the two in the middle; zero if there is none.
    pub fn median(&self) -> f64 {
        let sorted = self.sorted();
        let half = sorted.len() / 2;
        match sorted.get(half) {
            None => 0.0,
            Some(upper) if sorted.len() % 2 == 1 => *upper,
            Some(upper) => f64::midpoint(sorted[half - 1], *upper),
        }
    }

    /// Returns the smallest and the largest sample; zeros if there is none.
    pub fn spread(&self) -> (f64, f64) {
        let sorted = self.sorted();
        (sorted.first().copied().unwrap_or(0.0), sorted.last().copied().unwrap_or(0.0))
    }

    /// Returns the smallest sample that so large a share of them does not exceed; zero if there is none.
    pub fn rank(&self, share: f64) -> f64 {
        let sorted = self.sorted();
        let below = sorted.iter().enumerate().find(|(at, _)| {
            let count = |n: usize| f64::from(u32::try_from(n).expect("few samples"));
            count(at + 1) >= share * count(sorted.len())
        });
        below.map_or(0.0, |(_, sample)| *sample)
    }

    /// Returns ours divided by theirs, round by round: what disturbs a round disturbs both.
    pub fn ratios(&self, peer: &Self) -> Self {
        Self(self.0.iter().zip(&peer.0).map(|(ours, theirs)| ours / theirs).collect())
    }

    /// Fails if a round of these rates fell far below the others: the median would hide it.
    pub fn assert_no_broken_round(&self, what: &str) {
        let is_whole = self.spread().0 >= self.median() * BROKEN;
        assert!(is_whole, "{what}: a round is broken: {:.0?}", self.0);
    }

    pub(super) fn sorted(&self) -> Vec<f64> {
        let mut sorted = self.0.clone();
        sorted.sort_by(f64::total_cmp);
        sorted
    }
}
