//! Benchmarks: `make bench` measures against Docker Swarm and other peers, `make compare` against the last release.
//!
//! Every row alternates ours and the peer's round by round, and prints both medians, and their ratio
//! with its interval. Only ratios mean something: absolute figures move by a third from hour to hour on a
//! shared machine. Nothing is asserted on time; a table fails only if something does not answer, or a round is broken.
//!
//! A word on the command line selects one of the [`TABLES`], and [`VERSIONS`] selects all that compare with the
//! last release. Without a word, all others run. On a quiet machine, their results go into
//! `docs/reference/performance.tsv`, from which the page and the chart are made. `WAIT=0` does not wait for a quiet machine,
//! `KEEP=1` leaves the lab up. Needs root.

mod compose;
mod deploy;
mod dns;
mod eject;
mod emulated;
mod failover;
mod firewall;
mod host;
mod idle;
mod image;
mod lost;
mod machine;
mod many;
mod names;
mod nics;
mod overlay;
mod own_lab;
mod path;
mod path_versions;
mod peers;
mod probe;
mod published;
mod report;
mod services;
mod sockets;
mod start;
mod status;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use swarmnet_tests::harness::lab::Lab;
use swarmnet_tests::harness::performance::data::Run;
use swarmnet_tests::harness::performance::figures;

use report::{Report, Row};

enum Measure {
    /// On the hosts of a lab.
    Lab(fn(&Lab) -> Vec<Row>),
    /// In networks of its own.
    Alone(fn() -> Vec<Row>),
    /// Like `Alone`, with results that do not depend on the load of the machine.
    Counted(fn() -> Vec<Row>),
    /// Like `Alone`, against the last release. The results stay in `target`.
    Versions(fn() -> Vec<Row>),
}

/// Word that selects all tables of the kind [`Measure::Versions`].
const VERSIONS: &str = "versions";

const TABLES: &[(&str, Measure)] = &[
    // This table comes first, because the load of others lets the kernel tables grow.
    ("idle", Measure::Lab(idle::measure)),
    ("start", Measure::Lab(start::measure)),
    ("deploy", Measure::Lab(deploy::measure)),
    ("compose", Measure::Lab(compose::measure)),
    ("firewall", Measure::Lab(firewall::measure)),
    ("lost", Measure::Lab(lost::measure)),
    ("eject", Measure::Lab(eject::measure)),
    ("status", Measure::Lab(status::measure)),
    ("image", Measure::Lab(image::measure)),
    ("host", Measure::Alone(host::measure)),
    ("emulated", Measure::Counted(emulated::measure)),
    ("failover", Measure::Alone(failover::measure)),
    ("overlay", Measure::Lab(overlay::measure)),
    ("nics", Measure::Alone(nics::timed::measure)),
    ("nics-emulated", Measure::Counted(nics::counted::measure)),
    ("dns", Measure::Lab(dns::measure)),
    ("path-versions", Measure::Versions(path_versions::measure)),
    ("ufw-versions", Measure::Versions(path_versions::measure_with_ufw)),
    ("failover-versions", Measure::Versions(failover::compare_versions)),
    ("dns-versions", Measure::Versions(dns::compare_versions)),
];

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).filter(|a| !a.starts_with('-')).collect();
    // This program starts itself in hosts of the lab, and in the emulated machine.
    if let Some((word, words)) = words.split_first() {
        match word.as_str() {
            "probe" => return probe::run(words),
            emulated::GUEST => return emulated::guest(),
            nics::counted::GUEST => return nics::counted::guest(),
            _ => {}
        }
    }
    let names: Vec<&str> = TABLES.iter().map(|(name, _)| *name).chain([VERSIONS]).collect();
    if let Some(unknown) = words.iter().find(|word| !names.contains(&word.as_str())) {
        eprintln!("no table is named {unknown}; there are: {}", names.join(", "));
        return ExitCode::FAILURE;
    }
    let is_named = |name: &str| words.iter().any(|word| word == name);
    let is_wanted = |(name, measure): &&(&str, Measure)| match measure {
        Measure::Versions(_) => is_named(name) || is_named(VERSIONS),
        Measure::Lab(_) | Measure::Alone(_) | Measure::Counted(_) => {
            is_named(name) || words.is_empty()
        }
    };
    let selected: Vec<_> = TABLES.iter().filter(is_wanted).collect();
    let on_a_lab = selected.iter().any(|(_, measure)| matches!(measure, Measure::Lab(_)));
    let lab = on_a_lab.then(|| Lab::start("bench", &["--swarm"]));
    let (date, described) = (machine::today(), machine::describe(lab.as_ref()));
    let mut report = Report::begin(&format!("{date}, {described}, clock {}", machine::clock()));
    let warning = machine::wait_until_quiet();
    if let Some(warning) = warning {
        report.line(warning);
    }
    let mut whole = true;
    for (name, measure) in selected {
        report.line(&format!("\n{name} ({})", machine::activity()));
        let rows = || match (measure, &lab) {
            (Measure::Lab(measure), Some(lab)) => measure(lab),
            (
                Measure::Alone(measure) | Measure::Counted(measure) | Measure::Versions(measure),
                _,
            ) => measure(),
            (Measure::Lab(_), None) => unreachable!("a row on a lab has started one"),
        };
        match catch_unwind(AssertUnwindSafe(rows)) {
            Ok(rows) => {
                report.rows(&rows);
                let run = Run { table: name, date: &date, machine: &described };
                match measure {
                    Measure::Counted(_) => report.publish(run, &rows),
                    _ if warning.is_some() => {}
                    Measure::Versions(_) => report.keep_in_target(run, &rows),
                    Measure::Lab(_) | Measure::Alone(_) => report.publish(run, &rows),
                }
            }
            Err(_panic) => {
                lab.iter().for_each(Lab::show_logs);
                report.failed(name);
                whole = false;
            }
        }
        lab.iter().for_each(Lab::remove_all_services);
    }
    lab.iter().for_each(Lab::stop);
    report.end();
    if whole { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
