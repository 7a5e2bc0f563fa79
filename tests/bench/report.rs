//! Results on stdout, in `target/bench.txt`, and in the data files.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use swarmnet_tests::harness::lab::binaries;
use swarmnet_tests::harness::performance::data::{self, Run};
use swarmnet_tests::harness::performance::page::{self, DATA};
pub(crate) use swarmnet_tests::harness::performance::row::{Row, Unit};

/// Output of a run.
pub(crate) struct Report {
    text: String,
    /// Results that are worse than those in their data file.
    worse: Vec<String>,
}

impl Report {
    pub(crate) fn begin(machine: &str) -> Self {
        let mut report = Self { text: String::new(), worse: Vec::new() };
        report.line(machine);
        report.line(
            "medians of interleaved rounds; ratios are taken round by round, with the 95 % interval of their median\n",
        );
        report.line(&columns("", &["ours", "peer", "ours/peer"].map(str::to_owned)));
        report
    }

    pub(crate) fn rows(&mut self, rows: &[Row]) {
        for row in rows {
            self.line(&columns(&row.name, &row.cells()));
            row.conditions.iter().for_each(|condition| self.line(&format!("    {condition}")));
        }
    }

    /// Writes a table into the manual's data file, and makes the page and the chart anew.
    pub(crate) fn publish(&mut self, run: Run<'_>, rows: &[Row]) {
        self.store(Path::new(DATA), run, rows);
        match page::generate() {
            Ok(files) => files.iter().for_each(|(path, text)| fs::write(path, text).unwrap()),
            // A later table may bring a missing row. A unit test fails for a page that stays behind.
            Err(error) => self.line(&format!("the page stays as it is: {error:#}")),
        }
    }

    pub(crate) fn keep_in_target(&mut self, run: Run<'_>, rows: &[Row]) {
        self.store(&binaries().with_file_name("versions.tsv"), run, rows);
    }

    fn store(&mut self, file: &Path, run: Run<'_>, rows: &[Row]) {
        let before = if file.exists() { fs::read_to_string(file).unwrap() } else { String::new() };
        self.worse.extend(data::regressions(&data::parse(&before).unwrap(), run.table, rows));
        fs::write(file, data::replace(&before, run, rows)).unwrap();
    }

    pub(crate) fn failed(&mut self, name: &str) {
        self.line(&format!("{name}: FAILED, no figure"));
    }

    pub(crate) fn end(mut self) {
        if !self.worse.is_empty() {
            self.line("\nworse than before by more than a tenth:");
            self.line(&self.worse.join("\n"));
        }
        let file: PathBuf = binaries().join("../bench.txt");
        match fs::write(&file, &self.text) {
            Ok(()) => println!("\nalso in {}", file.display()),
            Err(error) => println!("\nnot written to {}: {error}", file.display()),
        }
    }

    pub(crate) fn line(&mut self, line: &str) {
        println!("{line}");
        writeln!(self.text, "{line}").expect("a String takes all writes");
    }
}

fn columns(name: &str, [ours, peer, ratio]: &[String; 3]) -> String {
    format!("{name:<70} {ours:<14} {peer:<14} {ratio}")
}
