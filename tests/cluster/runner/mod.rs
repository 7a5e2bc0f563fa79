//! Runs the cases, one group after the other. Several labs share a queue, because a case mostly waits for
//! containers. No case is tried twice.

pub(crate) mod case;
mod results;
mod select;
pub(crate) mod self_test;
mod state;
mod worker;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use case::Group;
use clap::Parser as _;
use results::Results;
use select::{Options, Run};
use swarmnet_tests::harness::report;
use worker::Worker;

use crate::lab;

/// With this many labs, the other timed cases finish while the longest one runs, and two cores are not saturated.
const TIMED_LABS_MAX: usize = 3;

/// Runs that need the same lab: a single case, or all forming cases.
type Batch<'a> = &'a [Run];

/// Runs the cases of the command line, and prints the results as Rust's own test harness does.
pub(crate) fn main() -> ExitCode {
    let options = Options::parse();
    let runs = options.runs();
    if options.list {
        runs.iter().for_each(|run| println!("{}: test", run.label()));
        return ExitCode::SUCCESS;
    }
    let (recorded, batches) = split_off_recorded(&runs, &options.recorded());
    if options.list_needs {
        let needs: BTreeSet<_> = batches.iter().copied().flatten().flat_map(Run::needs).collect();
        needs.iter().for_each(|need| println!("{need}"));
        return ExitCode::SUCCESS;
    }
    let mut results = Results::new(runs.len() * options.repeat.get());
    let ignored = options.ignored();
    for (run, reason) in &ignored {
        println!("test {} ... ignored, {reason}", run.case.name);
    }
    recorded.into_iter().flatten().for_each(|run| results.count_earlier_pass(&run.label()));

    lab::stop_on_signal();
    let results = Mutex::new(results);
    if options.names.is_empty() {
        run_groups(&batches, options.labs.get(), &results);
    } else {
        run_in_labs(batches.repeat(options.repeat.get()), 1, &results);
    }
    results.into_inner().unwrap().finish(ignored.len())
}

/// Returns the batches whose runs all have one of these labels, and the other batches.
fn split_off_recorded<'a>(
    runs: &'a [Run],
    labels: &BTreeSet<String>,
) -> (Vec<Batch<'a>>, Vec<Batch<'a>>) {
    let batches = runs.chunk_by(|first, second| first.is_forming() && second.is_forming());
    batches.partition(|batch| batch.iter().all(|run| labels.contains(&run.label())))
}

fn run_groups(batches: &[Batch], labs: usize, results: &Mutex<Results>) {
    let groups =
        [(Group::Untimed, labs), (Group::Timed, labs.min(TIMED_LABS_MAX)), (Group::Alone, 1)];
    for (group, labs) in groups {
        let members = batches.iter().copied().filter(|batch| batch[0].case.group == group);
        run_in_labs(members.collect(), labs, results);
    }
}

fn run_in_labs(batches: Vec<Batch>, labs: usize, results: &Mutex<Results>) {
    let queue = &Mutex::new(batches.into_iter());
    thread::scope(|scope| {
        for number in 1..=labs {
            let batches = std::iter::from_fn(|| queue.lock().unwrap().next());
            scope.spawn(move || work(format!("cluster{number}"), batches, results));
        }
    });
}

/// Runs batches in one lab.
fn work<'a>(name: String, batches: impl Iterator<Item = Batch<'a>>, results: &Mutex<Results>) {
    let mut worker = Worker::new(name);
    let mut last = None;
    for batch in batches {
        for run in batch {
            last = Some(run);
            if !passes(&mut worker, run, results) && lab::is_kept() {
                return;
            }
        }
        if batch.iter().any(Run::is_forming) {
            remove_lab(&mut worker, last, results);
        }
    }
    remove_lab(&mut worker, last, results);
}

/// A lab that does not go down fails its last case, so that the next run repeats this case.
fn remove_lab(worker: &mut Worker, last: Option<&Run>, results: &Mutex<Results>) {
    let started = Instant::now();
    let outcome = worker.finish();
    if let Some(run) = last.filter(|_| outcome.is_err()) {
        results.lock().unwrap().record(&run.label(), &worker.name, started.elapsed(), &outcome);
    }
}

/// Runs a case on a thread with the case's name, and notes start and result in the report.
fn passes(worker: &mut Worker, run: &Run, results: &Mutex<Results>) -> bool {
    let label = run.label();
    let started = Instant::now();
    // The start is noted by itself: a case that hangs has no result.
    report::append(&format!("order-{}.txt", worker.name), &format!("{label}\n"));
    let outcome = thread::scope(|scope| {
        let named = thread::Builder::new().name(label.clone());
        let case = named.spawn_scoped(scope, || worker.run(run.case.body, run.engine));
        case.expect("a thread can be started").join().expect("the worker catches panics")
    });
    results.lock().unwrap().record(&label, &worker.name, started.elapsed(), &outcome);
    outcome.is_ok()
}
