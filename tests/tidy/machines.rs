//! The scripts of the make targets on other machines. Shell functions stand in for the programs there.

use std::process::Command;

/// Runs lines of bash in an empty folder; `$0` is the clone. Returns their success and their output.
pub(crate) fn run(script: &str) -> (bool, String) {
    let folder = tempfile::tempdir().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-aeo", "pipefail", "-c", &format!("exec 2>&1; {script}")]).arg(super::root());
    for variable in ["STRICT", "CARGO", "RESULTS"] {
        shell.env_remove(variable);
    }
    let ran = shell.current_dir(&folder).output().unwrap();
    (ran.status.success(), String::from_utf8(ran.stdout).unwrap())
}

#[test]
fn the_check_of_the_machine_names_the_remedy() {
    for (programs, part, remedy) in [
        ("uname() { echo Darwin; }", "build", "virtual machine"),
        ("cargo() { return 127; }", "build", "rustup.rs"),
        ("cargo() { echo cargo 1.99.0; }", "build", "rustup update"),
        ("df() { echo; echo disk 9 9 0; }", "build", "make room"),
        ("rustfmt() { return 1; }", "test", "rustup component add"),
        ("node() { return 127; }", "test", "nodejs.org"),
        ("node() { echo v18.19.0; }", "test", "nodejs.org"),
        ("git() { return 1; }", "history", "git fetch --unshallow"),
        ("id() { echo 1000; }; sudo() { return 1; }", "lab", "may use sudo"),
        ("id() { echo 0; }; unshare() { return 1; }", "lab", "container"),
    ] {
        let (ok, text) = run(&format!(r#"{programs}; "$0/tests/check-machine.sh" {part}"#));
        assert!(!ok && text.contains(remedy), "{programs}: {text}");
    }
}

#[test]
fn a_stage_that_is_left_out_is_listed_and_fails_only_a_strict_run() {
    for strict in ["", "1"] {
        let (ok, text) = run(&format!(
            r#". "$0/tests/stages.sh"; STRICT={strict}; begin_report trial
               stage unit echo 'test result: ok. 1 passed; 0 failed; 0 ignored'
               leave_out 'no root' cases; end_report"#
        ));
        let (_, summary) = text.split_once("The report: ").unwrap();
        assert!(ok == strict.is_empty() && summary.contains("left out: cases: no root"), "{text}");
    }
}

#[test]
fn a_check_that_a_test_leaves_out_is_listed_and_fails_only_a_strict_run() {
    for strict in ["", "1"] {
        let (ok, text) = run(&format!(
            r#". "$0/tests/stages.sh"; STRICT={strict}; begin_report trial
               stage unit printf 'left out: links: no tcx\ntest result: ok. 1 passed; 0 failed; 0 ignored\n'
               end_report"#
        ));
        let (_, summary) = text.split_once("The report: ").unwrap();
        assert!(ok == strict.is_empty() && summary.contains("left out: links: no tcx"), "{text}");
    }
}

#[test]
fn the_check_of_the_machine_judges_the_kernel_by_its_features() {
    let check = |programs: &str| {
        let script = format!(
            r#"id() {{ echo 0; }}; unshare() {{ :; }}; {programs}; "$0/tests/check-machine.sh" lab"#
        );
        run(&script).1
    };
    let old_number = check(r#"uname() { [ "$1" = -s ] && echo Linux || echo 5.14.0-570.el9; }"#);
    assert!(!old_number.contains("5.14"), "{old_number}");
    let no_cgroup_bpf = check("zcat() { echo CONFIG_BPF_SYSCALL=y; }");
    assert!(no_cgroup_bpf.contains("without CONFIG_CGROUP_BPF"), "{no_cgroup_bpf}");
    let no_cookies = check("perl() { return 1; }");
    assert!(no_cookies.contains("SO_NETNS_COOKIE"), "{no_cookies}");
}

#[test]
fn lints_of_another_clippy_fail_only_a_strict_run() {
    let passes = |version: &str, strict: &str| {
        let script = format!(
            r#". "$0/tests/lints.sh"; STRICT={strict} TEST_REPORT=.
               clippy-driver() {{ echo "clippy {version}"; }}
               without_warnings echo 'warning: swarmnet (lib) generated 1 warning'"#
        );
        run(&script).0
    };
    assert!(passes("0.1.300", ""));
    assert!(!passes("0.1.300", "1") && !passes("$CLIPPY_VERSION", ""));
}
