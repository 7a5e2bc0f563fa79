//! The results of the cases: printed, counted and recorded in the report.

use std::process::ExitCode;
use std::time::Duration;

use swarmnet_tests::harness::report;

/// One line for each finished run: seconds, result, lab and label.
const RESULTS_FILE: &str = "cases.tsv";
/// The last line has the numbers of finished runs and of all runs, for `tests/progress.sh`.
const PROGRESS_FILE: &str = "progress";
const PASSED: &str = "ok";
const FAILED: &str = "FAILED";

pub(super) struct Results {
    total: usize,
    passed: usize,
    failed: usize,
}

impl Results {
    pub(super) fn new(total: usize) -> Self {
        println!("\nrunning {total} tests");
        Self { total, passed: 0, failed: 0 }
    }

    pub(super) fn count_earlier_pass(&mut self, label: &str) {
        self.passed += 1;
        println!("test {label} ... {PASSED} (recorded)");
    }

    pub(super) fn record(
        &mut self,
        label: &str,
        lab: &str,
        time: Duration,
        outcome: &Result<(), String>,
    ) {
        let result = if outcome.is_ok() {
            self.passed += 1;
            PASSED
        } else {
            self.failed += 1;
            FAILED
        };
        let seconds = time.as_secs_f32();
        let finished = self.passed + self.failed;
        println!("test {label} ... {result} ({seconds:.1} s, {lab}, {finished} of {})", self.total);
        report::append(RESULTS_FILE, &format!("{seconds:.1}\t{result}\t{lab}\t{label}\n"));
        report::append(PROGRESS_FILE, &format!("{finished} {}\n", self.total));
        if let Err(reason) = outcome {
            // For the summary of `tests/run.sh`: the panic itself stands among the lines of other labs.
            println!("reason of {label}: {:.600}", reason.replace('\n', " "));
            report::append(&format!("failed/{label}/reason.txt"), &format!("{reason}\n"));
        }
    }

    /// Prints the closing line of Rust's own test harness.
    pub(super) fn finish(self, ignored: usize) -> ExitCode {
        let Self { total, passed, failed } = self;
        let has_passed = passed == total && failed == 0;
        let result = if has_passed { PASSED } else { FAILED };
        println!("\ntest result: {result}. {passed} passed; {failed} failed; {ignored} ignored\n");
        if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}
