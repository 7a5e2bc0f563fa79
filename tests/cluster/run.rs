//! Runs cases in three labs at once: one forms its swarm by test, two run what depends on their
//! engine, all take the next case that waits, and the last cases have the machine for themselves.

use std::collections::VecDeque;
use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Instant;

use crate::Case;
use crate::lab::Lab;

/// Runs the cases (forming, with both engines, with the newer engine, any, last) and returns how many failed.
pub(crate) fn all([forming, engines, newer, any, last]: &[Vec<&'static Case>; 5]) -> usize {
    if [forming, engines, newer, any, last].into_iter().all(Vec::is_empty) {
        return 0;
    }
    let waiting = Mutex::new(any.iter().copied().collect());
    let of_second = [&engines[..], newer].concat();
    let lab = start("cluster", &[]);
    let failed = std::thread::scope(|scope| {
        let waiting = &waiting;
        let spawn = |name: &'static str, options: &'static [&str], own| {
            let thread = std::thread::Builder::new().name(name.to_owned());
            thread
                .spawn_scoped(scope, move || beside(name, options, own, waiting))
                .expect("a thread can be started")
        };
        let second = (!of_second.is_empty() || any.len() > 1)
            .then(|| spawn("cluster2", &["--engine", "trixie"], &of_second[..]));
        let third = (any.len() > 2).then(|| spawn("cluster3", &[], &[]));
        let own = forming.iter().chain(engines).copied().chain(next(waiting));
        let others = [second, third].into_iter().flatten();
        each(&lab, own)
            + others.map(|lab| lab.join().expect("cases' panics are caught")).sum::<usize>()
    });
    if !last.is_empty() {
        await_quiet_machine();
    }
    let failed = failed + each(&lab, last.iter().copied());
    lab.stop();
    failed
}

/// Waits until `tests/all.sh` has ended what it runs beside the cases: it holds the lock `BUSY` until then.
fn await_quiet_machine() {
    if let Some(path) = std::env::var_os("BUSY") {
        let began = Instant::now();
        File::open(path).and_then(|file| file.lock()).expect("the lock of tests/all.sh");
        println!("waited {:.0} s for a quiet machine", began.elapsed().as_secs_f32());
    }
}

/// Makes a lab that runs cases of its own and then what waits; returns how many failed.
fn beside(
    name: &str,
    options: &[&str],
    own: &[&'static Case],
    waiting: &Mutex<VecDeque<&'static Case>>,
) -> usize {
    let lab = start(name, options);
    let failed = each(&lab, own.iter().copied().chain(next(waiting)));
    lab.stop();
    failed
}

fn start(name: &str, options: &[&str]) -> Lab {
    let lab = Lab::start(name, options);
    let version = ["engine", "master", "--", "version", "--format", "{{.Server.Version}}"];
    println!("{} has Docker Engine {}", lab.name(), lab.lab_ok(&version).trim());
    lab
}

fn next(waiting: &Mutex<VecDeque<&'static Case>>) -> impl Iterator<Item = &'static Case> {
    std::iter::from_fn(|| waiting.lock().expect("nobody panics with it").pop_front())
}

/// Runs cases in a lab, one after the other; returns how many failed.
fn each(lab: &Lab, cases: impl Iterator<Item = &'static Case>) -> usize {
    cases.filter(|(name, case)| !passes(lab, name, *case)).count()
}

fn passes(lab: &Lab, name: &str, case: fn(&Lab)) -> bool {
    let started = Instant::now();
    let failure = catch_unwind(AssertUnwindSafe(|| case(lab))).err();
    let (passed, seconds) = (failure.is_none(), started.elapsed().as_secs_f32());
    let result = if passed { "ok" } else { "FAILED" };
    println!("test {name} ... {result} ({seconds:.1} s, {})", lab.name());
    if let Some(failure) = failure {
        // For the summary of `tests/all.sh`: the panic itself stands among the lines of other labs.
        let reason = failure.downcast_ref::<String>().map_or("", String::as_str);
        println!("reason of {name}: {:.400}", reason.replace('\n', " "));
        lab.show_logs();
        // What a failed case has left would fail the next ones.
        lab.start_anew();
    }
    lab.remove_all_services();
    passed
}
