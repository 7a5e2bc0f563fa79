//! Runs the cases. Several labs share a queue, because a case mostly waits for containers. Afterwards the cases
//! that judge wall-clock time run alone. No case is tried twice.

pub(crate) mod case;
mod select;
pub(crate) mod self_test;
mod state;
mod worker;

use std::process::ExitCode;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use clap::Parser as _;
use select::{Options, Run};
use swarmnet_tests::harness::report;
use worker::Worker;

use crate::lab;

/// Runs the cases of the command line, and prints the results as Rust's own test harness does.
pub(crate) fn main() -> ExitCode {
    let options = Options::parse();
    let (runs, ignored) = (options.runs(), options.ignored());
    if options.list {
        runs.iter().for_each(|run| println!("{}: test", label(run)));
        return ExitCode::SUCCESS;
    }
    println!("\nrunning {} tests", runs.len() * options.repeat.get());
    ignored.iter().for_each(|(case, why)| println!("test {} ... ignored, {why}", case.name));
    lab::stop_on_signal();
    let (alone, together): (Vec<Run>, Vec<Run>) =
        runs.iter().partition(|run| run.case.is_timed || !options.names.is_empty());
    // Cases that the user repeats by name run one after the other, in the same lab.
    let mut results = in_labs(&together, options.labs.get(), 1);
    results.extend(in_labs(&alone, 1, options.repeat.get()));
    let passed = results.iter().filter(|passed| **passed).count();
    let (failed, ignored) = (results.len() - passed, ignored.len());
    let result = if failed == 0 { "ok" } else { "FAILED" };
    println!("\ntest result: {result}. {passed} passed; {failed} failed; {ignored} ignored\n");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Distributes the runs over labs; returns for each run whether it has passed.
fn in_labs(runs: &[Run], labs: usize, repeat: usize) -> Vec<bool> {
    let batches = runs.chunk_by(|first, second| first.is_forming() && second.is_forming());
    let queue = &Mutex::new(std::iter::repeat_n(batches, repeat).flatten());
    let batches = || std::iter::from_fn(|| queue.lock().expect("`next` does not panic").next());
    thread::scope(|scope| {
        let start = |number| scope.spawn(move || work(format!("cluster{number}"), batches()));
        let workers: Vec<_> = (1..=labs).map(start).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("the lab goes down")).collect()
    })
}

/// Runs batches in one lab. A batch is a single case, or the forming cases.
fn work<'a>(name: String, batches: impl Iterator<Item = &'a [Run]>) -> Vec<bool> {
    let mut worker = Worker::new(name);
    let mut results = Vec::new();
    for batch in batches {
        for run in batch {
            let passed = passes(&mut worker, run);
            results.push(passed);
            if !passed && lab::is_kept() {
                return results;
            }
        }
        if batch.iter().any(Run::is_forming) {
            worker.stop();
        }
    }
    worker.stop();
    results
}

/// Runs a case on a thread with the case's name, and notes start and result in the report.
fn passes(worker: &mut Worker, run: &Run) -> bool {
    let (label, lab, started) = (label(run), worker.name.clone(), Instant::now());
    // The start is noted by itself: a case that hangs has no result.
    report::append(&format!("order-{lab}.txt"), &format!("{label}\n"));
    let outcome = thread::scope(|scope| {
        let named = thread::Builder::new().name(label.clone());
        let case = named.spawn_scoped(scope, || worker.run(run.case.body, run.engine));
        case.expect("a thread can be started").join().expect("the worker catches panics")
    });
    let seconds = started.elapsed().as_secs_f32();
    let result = if outcome.is_ok() { "ok" } else { "FAILED" };
    println!("test {label} ... {result} ({seconds:.1} s, {lab})");
    report::append("cases.tsv", &format!("{seconds:.1}\t{result}\t{lab}\t{label}\n"));
    if let Err(reason) = &outcome {
        // For the summary of `tests/run.sh`: the panic itself stands among the lines of other labs.
        println!("reason of {label}: {:.600}", reason.replace('\n', " "));
        report::append(&format!("failed/{label}/reason.txt"), &format!("{reason}\n"));
    }
    outcome.is_ok()
}

/// Returns the name of a run, such as `tasks_reach_a_vip@28`.
fn label(run: &Run) -> String {
    format!("{}@{}", run.case.name, run.engine.major())
}
