//! A long test run reports its progress, and can be resumed.

use crate::machines::run;

/// A repository with a run that was interrupted after a build, a passed stage and a failed stage.
const INTERRUPTED: &str = r#"
    . "$0/tests/stages.sh"
    commit() { git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -q --allow-empty -m test; }
    passes() { echo "running $1"; echo 'test result: ok. 1 passed; 0 failed; 0 ignored'; }
    git init -q; echo target >.gitignore; git add .; commit
    (begin_report full; must build true; stage first passes first; stage second false) >/dev/null
    RESUME=1
"#;

#[test]
fn a_resumed_run_skips_only_the_tests_that_have_passed() {
    let (ok, text) = run(&format!(
        "{INTERRUPTED} begin_report full; must build echo running build
         for name in first second third; do stage $name passes $name; done; end_report"
    ));
    let started: Vec<&str> =
        text.lines().filter_map(|line| line.strip_prefix("running ")).collect();
    assert_eq!(started, ["build", "second", "third"], "{text}");
    assert!(ok && text.contains("3 passed, 0 failed"), "{text}");
    assert!(text.contains("failed before the run was resumed: second"), "{text}");
}

#[test]
fn a_run_is_not_resumed_with_other_sources_or_settings() {
    for change in ["commit", "echo edited >>.gitignore", "touch new.rs", "PROFILE=other"] {
        let (ok, text) = run(&format!("{INTERRUPTED} {change}; begin_report full"));
        assert!(!ok && text.contains("differ from the last run"), "{change}: {text}");
    }
}

#[test]
fn the_results_of_another_tier_are_not_resumed() {
    let (ok, text) = run(&format!("{INTERRUPTED} begin_report matrix"));
    assert!(!ok && text.contains("no run to continue"), "{text}");
}

#[test]
fn the_estimate_follows_the_clock_or_the_finished_cases() {
    let (ok, text) = run(r#". "$0/tests/progress.sh"; TEST_REPORT=.
        build() { print_progress 0 300; print_progress 0 9000; }
        cases() { echo 3 4 >>progress; print_progress 1 0; }
        add_step 600 build build; add_step 1190 cases cases; run_steps"#);
    let estimates = text.lines().filter_map(|line| line.split_once("about "));
    let minutes: Vec<&str> =
        estimates.map(|(_, rest)| rest.trim_end_matches(" min left")).collect();
    assert!(ok, "{text}");
    assert_eq!(minutes, ["30", "25", "20", "20", "5"]);
}

#[test]
fn the_release_tests_continue_inside_the_tier_that_was_interrupted() {
    let (ok, text) = run(r#"
        mkdir tests bin; cp "$0"/tests/{release,stages}.sh tests
        cat >bin/make <<'END'
#!/usr/bin/env bash
echo "running $1 ${*: -1}"
[ "$1" != test-matrix ] || mkdir -p "target/test-report/$(date +%Y%m%d-%H%M%S)-matrix"
[[ " $FAILING " != *" $1 "* ]] && echo 'test result: ok. 1 passed; 0 failed; 0 ignored'
END
        chmod +x bin/make; PATH=$PWD/bin:$PATH; unset LAB_SUFFIX RESUME
        git init -q; echo target >.gitignore; git add .
        git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -q -m test
        FAILING='test-matrix test-setup' tests/release.sh >/dev/null && exit 1
        FAILING= RESUME=1 tests/release.sh"#);
    let started: Vec<&str> =
        text.lines().filter_map(|line| line.strip_prefix("running ")).collect();
    assert_eq!(started, ["test-setup RESUME=0", "test-matrix RESUME=1"], "{text}");
    assert!(ok && text.contains("7 passed, 0 failed"), "{text}");
    assert_eq!(text.matches(" s  ok        make ").count(), 7, "{text}");
}
