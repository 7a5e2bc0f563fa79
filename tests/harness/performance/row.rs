//! Pure: one measurement with its rounds, and its ratio to the peer.

use super::figures::Samples;
use super::interval::Ratio;

/// Beginning of the name of a control row: the peer against itself, for the rows above it.
const CONTROL: &str = "control: ";
/// Share by which a result may be worse than before without being named.
const TOLERANCE: f64 = 0.1;

/// Unit of a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Milliseconds,
    Microseconds,
    Instructions,
    PerSecond,
    GigabitPerSecond,
    /// Percent of one CPU.
    Percent,
    Mebibytes,
    /// Percent of all requests.
    Share,
}

const SYMBOLS: [(Unit, &str); 8] = [
    (Unit::Milliseconds, "ms"),
    (Unit::Microseconds, "µs"),
    (Unit::Instructions, "instructions"),
    (Unit::PerSecond, "/s"),
    (Unit::GigabitPerSecond, "Gbit/s"),
    (Unit::Percent, "% CPU"),
    (Unit::Mebibytes, "MiB"),
    (Unit::Share, "%"),
];

impl Unit {
    pub(super) fn symbol(self) -> &'static str {
        SYMBOLS.iter().find(|(unit, _)| *unit == self).expect("each unit has a symbol").1
    }

    pub(super) fn from_symbol(symbol: &str) -> Option<Self> {
        SYMBOLS.iter().find(|(_, known)| *known == symbol).map(|(unit, _)| *unit)
    }

    pub(super) fn higher_is_better(self) -> bool {
        matches!(self, Self::PerSecond | Self::GigabitPerSecond)
    }

    /// Returns a value with this unit, for readers.
    pub fn written(self, value: f64) -> String {
        if self == Self::Milliseconds && value >= 1e3 {
            return format!("{} s", with_digits(value / 1e3, 3));
        }
        format!("{} {}", with_digits(value, 3), self.symbol())
    }
}

/// Returns a number with so many digits; a longer integer part stays whole.
pub(super) fn with_digits(value: f64, digits: usize) -> String {
    let decimals = digits.saturating_sub(format!("{value:.0}").len());
    format!("{value:.decimals$}")
}

/// Measurement of swarmnet and of its peer, a sample for each round.
pub struct Row {
    pub name: String,
    pub unit: Unit,
    pub ours: Samples,
    /// Empty where there is no peer.
    pub peer: Samples,
    /// Commands and circumstances, a line each.
    pub conditions: Vec<String>,
}

impl Row {
    pub fn new(name: String, unit: Unit, ours: Samples, peer: Samples) -> Self {
        Self { name, unit, ours, peer, conditions: Vec::new() }
    }

    /// Makes a row of a peer against itself the control of the rows above it.
    #[must_use]
    pub fn into_control(self) -> Self {
        Self { name: format!("{CONTROL}{}", self.name), ..self }
    }

    pub(super) fn ratio(&self) -> Option<Ratio> {
        Ratio::of_rounds(&self.ours.ratios(&self.peer))
    }

    /// Returns the medians of swarmnet and the peer, and their ratio with its verdict.
    pub fn cells(&self) -> [String; 3] {
        let ours = self.unit.written(self.ours.median());
        let Some(ratio) = self.ratio() else { return [ours, "–".to_owned(), "–".to_owned()] };
        let verdict = ratio.verdict(self.unit.higher_is_better());
        [ours, self.unit.written(self.peer.median()), format!("{ratio}, {verdict}")]
    }

    /// Describes a loss against an earlier result, whatever the intervals are. Ratios are compared,
    /// because they depend less on the machine; without a peer, the values.
    pub(super) fn regression(&self, earlier: &Self) -> Option<String> {
        let (before, now) = match earlier.ratio().zip(self.ratio()) {
            Some((before, now)) => (before.median, now.median),
            None => (earlier.ours.median(), self.ours.median()),
        };
        let growth = now / before - 1.0;
        let loss = if self.unit.higher_is_better() { -growth } else { growth };
        (loss > TOLERANCE && !self.name.starts_with(CONTROL))
            .then(|| format!("{}: {before:.2} before, {now:.2} now", self.name))
    }
}
