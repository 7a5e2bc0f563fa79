//! The table: on stdout, in `target/bench.txt`, and in short in `docs/performance.md`.

use std::fmt::Write as _;
use std::path::PathBuf;

use swarmnet_tests::harness::interval::{self, Interval};
use swarmnet_tests::harness::lab::binaries;
use swarmnet_tests::harness::performance_page::{self, NONE, PageRow};

use crate::figures::Samples;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/performance.md");

/// Beginning of the name of a control row: the peer against itself, for the rows above it.
const CONTROL: &str = "control: ";

/// Name of the control in a table that measures no peer twice. It only shows the noise: each row above
/// it is judged by its own peer.
const NEXT_ROUND: &str = "the peer that varies most / its next round";

/// How a figure is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Milliseconds,
    Microseconds,
    Nanoseconds,
    Count,
    PerSecond,
    GigabitPerSecond,
    /// Of one CPU.
    Percent,
    /// Percent of a whole, of which more is better.
    Share,
    Mebibytes,
}

/// One line of the table.
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) unit: Unit,
    pub(crate) ours: Samples,
    /// Empty where there is no peer.
    pub(crate) peer: Samples,
    /// What was run and how, a line each.
    pub(crate) conditions: Vec<String>,
}

impl Row {
    pub(crate) fn new(name: String, unit: Unit, ours: Samples, peer: Samples) -> Self {
        Self { name, unit, ours, peer, conditions: Vec::new() }
    }

    /// Makes a row of a peer against itself the control of the rows above it.
    pub(crate) fn into_control(self) -> Self {
        Self { name: format!("{CONTROL}{}", self.name), ..self }
    }

    fn is_control(&self) -> bool {
        self.name.starts_with(CONTROL)
    }

    fn interval(&self) -> Option<Interval> {
        Interval::of_median(self.ours.ratios(&self.peer).all())
    }

    /// Returns the peer against its own next round.
    fn next_round(&self) -> Self {
        Self::new(NEXT_ROUND.to_owned(), self.unit, self.peer.clone(), self.peer.next_rounds())
    }
}

/// Adds a control below each run of rows with one unit that has none: the peer that varies most,
/// against its own next round.
pub(crate) fn with_controls(rows: Vec<Row>) -> Vec<Row> {
    let mut all: Vec<Row> = Vec::new();
    let (mut rows, mut first) = (rows.into_iter().peekable(), 0);
    while let Some(row) = rows.next() {
        let is_last = rows.peek().is_none_or(|next| next.unit != row.unit);
        let is_control = row.is_control();
        all.push(row);
        if is_last && !is_control {
            all.extend(widest_control(&all[first..]));
        }
        if is_last || is_control {
            first = all.len();
        }
    }
    all
}

fn widest_control(rows: &[Row]) -> Option<Row> {
    let control = |row: Row| Some((row.interval()?.width(), row.into_control()));
    rows.iter()
        .map(Row::next_round)
        .filter_map(control)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, row)| row)
}

/// Returns each row with the text of its ratio.
fn with_ratios(rows: &[Row]) -> impl Iterator<Item = (&Row, String)> {
    rows.iter().enumerate().map(|(at, row)| {
        let median = row.ours.ratios(&row.peer).median();
        let control = match rows[at..].iter().find(|below| below.is_control()) {
            Some(control) if !control.name.ends_with(NEXT_ROUND) => control.interval(),
            _ => row.next_round().interval(),
        };
        let ratio = match row {
            _ if row.peer.all().is_empty() => NONE.to_owned(),
            _ if row.is_control() => interval::written(median, row.interval()),
            _ => interval::judged(median, row.interval(), control),
        };
        (row, ratio)
    })
}

/// What has been printed so far.
pub(crate) struct Report {
    text: String,
    /// Results that are worse than those on the page.
    worse: Vec<String>,
}

impl Report {
    pub(crate) fn begin(machine: &str) -> Self {
        let mut report = Self { text: String::new(), worse: Vec::new() };
        report.line(machine);
        report.line(
            "median (least to most) of interleaved rounds; ratios are taken round by round, with the 95 % interval of their median\n",
        );
        report.line(&columns("", "ours", "peer", "ours/peer"));
        report
    }

    pub(crate) fn rows(&mut self, rows: &[Row]) {
        with_ratios(rows).for_each(|(row, ratio)| self.row(row, &ratio));
    }

    fn row(&mut self, row: &Row, ratio: &str) {
        if row.peer.all().is_empty() {
            self.line(&columns(&row.name, &figure(&row.ours, row.unit), "-", "-"));
            row.conditions.iter().for_each(|condition| self.line(&format!("    {condition}")));
            return;
        }
        let ours = figure(&row.ours, row.unit);
        self.line(&columns(&row.name, &ours, &figure(&row.peer, row.unit), ratio));
        for condition in &row.conditions {
            self.line(&format!("    {condition}"));
        }
        self.line(&format!("    rounds: ours {}", rounds(&row.ours, row.unit)));
        self.line(&format!("            peer {}", rounds(&row.peer, row.unit)));
    }

    /// Writes a table of the page, and notes the results that have become worse.
    pub(crate) fn write_page(&mut self, table: &str, rows: &[Row], machine: &str) {
        let rows: Vec<_> = with_ratios(rows).map(page_row).collect();
        let page = std::fs::read_to_string(PAGE).unwrap();
        let page = performance_page::update(&page, table, &rows, machine);
        let page = page.unwrap_or_else(|| panic!("{PAGE} has no place for the table {table}"));
        std::fs::write(PAGE, page.text).unwrap();
        self.worse.extend(page.worse);
    }

    pub(crate) fn failed(&mut self, name: &str) {
        self.line(&format!("{name}: FAILED, no figure"));
    }

    pub(crate) fn end(mut self) {
        if !self.worse.is_empty() {
            self.line("\nworse by more than a tenth than in docs/performance.md:");
            self.line(&self.worse.join("\n"));
        }
        let file: PathBuf = binaries().join("../bench.txt");
        match std::fs::write(&file, &self.text) {
            Ok(()) => println!("\nalso in {}", file.display()),
            Err(error) => println!("\nnot written to {}: {error}", file.display()),
        }
    }

    pub(crate) fn line(&mut self, line: &str) {
        println!("{line}");
        writeln!(self.text, "{line}").expect("a String takes all writes");
    }
}

fn page_row((row, ratio): (&Row, String)) -> PageRow {
    let with_peer = |cell: String| if row.peer.all().is_empty() { NONE.to_owned() } else { cell };
    PageRow {
        name: row.name.trim().to_owned(),
        ours: median(&row.ours, row.unit),
        peer: with_peer(median(&row.peer, row.unit)),
        ratio,
        more_is_better: matches!(row.unit, Unit::PerSecond | Unit::GigabitPerSecond | Unit::Share),
    }
}

fn columns(name: &str, ours: &str, peer: &str, ratio: &str) -> String {
    format!("{name:<50} {ours:<32} {peer:<32} {ratio}")
}

fn figure(samples: &Samples, unit: Unit) -> String {
    let (least, most) = samples.spread();
    format!("{} ({} to {})", median(samples, unit), written(least, unit), written(most, unit))
}

fn median(samples: &Samples, unit: Unit) -> String {
    let name = match unit {
        Unit::Milliseconds => "ms",
        Unit::Microseconds => "us",
        Unit::Nanoseconds => "ns",
        Unit::Count => return written(samples.median(), unit),
        Unit::PerSecond => "/s",
        Unit::GigabitPerSecond => "Gbit/s",
        Unit::Percent | Unit::Share => "%",
        Unit::Mebibytes => "MiB",
    };
    format!("{} {name}", written(samples.median(), unit))
}

fn rounds(samples: &Samples, unit: Unit) -> String {
    samples.all().iter().map(|value| written(*value, unit)).collect::<Vec<_>>().join(" ")
}

fn written(value: f64, unit: Unit) -> String {
    match unit {
        Unit::Milliseconds if value < 1.0 => format!("{value:.2}"),
        Unit::Milliseconds if value < 100.0 => format!("{value:.1}"),
        Unit::GigabitPerSecond | Unit::Microseconds | Unit::Percent | Unit::Share => {
            format!("{value:.2}")
        }
        Unit::Mebibytes => format!("{value:.1}"),
        Unit::Count if value < 100.0 => format!("{value:.1}"),
        Unit::Milliseconds | Unit::Nanoseconds | Unit::Count | Unit::PerSecond => {
            format!("{value:.0}")
        }
    }
}
