//! A long test run reports its progress, and repeats only what a change can affect.

use std::collections::BTreeSet;

use crate::machines::run;

/// A clone with the real scripts. `trial` is one run, and `passes` a stage that passes.
const CLONE: &str = r#"
    unset LAB_SUFFIX PREVIOUS SEED
    RESULTS=$PWD/results
    mkdir clone; cd clone; git init -q
    mkdir -p tests/cluster/mesh agent/src ebpf docs vagrant
    cp "$0"/tests/{run,stages,results,progress,lints,prepare}.sh tests
    echo target >.gitignore
    echo 'block docs/install.md' >vagrant/test.sh
    echo 'expect_file!["../../docs/cli.md"]' >agent/src/lib.rs
    touch docs/{install,cli,tutorial}.md tests/cluster/mesh/paths.rs ebpf/lib.c
    git add .
    rustc() { echo 1; }; clang() { echo 1; }
    passes() { echo "running $1"; echo 'test result: ok. 1 passed; 0 failed; 0 ignored'; }
    trial() { bash -ec ". tests/stages.sh; . tests/results.sh; set -o pipefail
                        begin_report trial; begin_records; $1; end_report"; }
"#;

/// Returns what the stages and cases of a script have said that they run.
fn started(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.strip_prefix("running ")).collect()
}

#[test]
fn a_change_repeats_only_the_stages_that_it_can_affect() {
    let all = "sources cases unit package release-files program ebpf";
    let changes = [
        ("touch agent/src/lib.rs; git rm -q --cached ebpf/lib.c", ""),
        ("cp -r . ../other; cd ../other; rm -r target", ""),
        ("echo x >>docs/tutorial.md", "sources release-files"),
        ("echo x >>docs/install.md", "sources package release-files"),
        ("echo x >>docs/cli.md", "sources unit release-files"),
        ("echo x >>tests/cluster/mesh/paths.rs", "sources cases"),
        ("chmod +x vagrant/test.sh", "sources cases package"),
        ("rm agent/src/lib.rs", "sources cases unit package release-files program"),
        ("mkdir new; touch new/file", all),
        ("export SEED=7", all),
    ];
    let mut script = format!(
        r#"{CLONE} stages='for kind in {all}; do recorded $kind $kind passes $kind; done'
           trial "$stages" >/dev/null"#
    );
    for (change, _) in changes {
        script += &format!("\necho change; {change}; trial \"$stages\"");
    }
    let (ok, text) = run(&script);
    assert!(ok, "{text}");
    let runs: Vec<&str> = text.split("change\n").skip(1).collect();
    assert_eq!(runs.len(), changes.len(), "{text}");
    for ((change, repeated), printed) in changes.into_iter().zip(runs) {
        assert_eq!(started(printed).join(" "), repeated, "{change}");
        assert!(printed.contains("7 passed, 0 failed"), "{printed}");
    }
}

#[test]
fn only_a_complete_pass_with_unchanged_sources_is_recorded() {
    let (ok, text) = run(&format!(
        r#"{CLONE}
           edits() {{ passes; echo x >ebpf/lib.c; : >ebpf/lib.c; }}
           trial 'recorded program good passes; recorded program failed false
                  recorded program incomplete echo "left out: links: no tcx"
                  recorded program edited edits' >/dev/null && exit 1
           trial 'for name in good failed incomplete edited; do recorded program $name passes $name; done'"#
    ));
    assert_eq!(started(&text), ["failed", "incomplete", "edited"], "{text}");
    assert!(ok && text.contains("failed before: failed, in "), "{text}");
}

#[test]
fn a_case_runs_again_after_a_failure_or_an_edit_of_its_page() {
    let (ok, text) = run(&format!(
        r#"{CLONE}
           cases() {{
               printf 'reader@28\tdocs/tutorial.md\n' >>"$TEST_REPORT/pages.tsv"
               printf 'test %s (1.0 s)\n' 'plain@28 ... ok' 'reader@28 ... ok' 'broken@28 ... FAILED'
               printf 'left out: links: no tcx\ntest incomplete@28 ... ok (1.0 s)\n'
           }}
           show() {{ trial 'echo running $(recorded_cases); exit'; }}
           trial 'cases | record_cases; exit' >/dev/null; show
           echo x >>docs/install.md; show
           echo x >>docs/tutorial.md; show
           echo x >>agent/src/lib.rs; show"#
    ));
    assert!(ok, "{text}");
    let both = "running plain@28 reader@28";
    assert_eq!(text.lines().collect::<Vec<_>>(), [both, both, "running plain@28", "running"]);
}

#[test]
fn a_release_run_builds_only_for_the_stages_without_a_record() {
    let (ok, text) = run(&format!(
        r#"{CLONE}
           mkdir -p packaging tests/{{lab,kernels}} target/release
           for script in packaging/version.sh tests/{{compilers.sh,kernels/{{test,gate,run-on}}.sh}} \
               tests/lab/fetch-tool.sh target/release/swarmnet-lab; do ln -s /bin/true $script; done
           cat >>tests/prepare.sh <<'END'
lint_scripts() {{ :; }}
fetch_packages_of_cases() {{ :; }}
cluster() {{ :; }}
END
           cargo() {{ passes "cargo $1"; echo 'test timed ... ok'; }}
           make() {{ passes "make $1"; [ "$1" != "$FAILING" ]; }}
           PROFILE=release SUDO=
           FAILING=test-reboots tests/run.sh release >/dev/null && exit 1
           FAILING= tests/run.sh release"#
    ));
    assert_eq!(started(&text), ["make test-reboots"], "{text}");
    assert!(ok && text.contains("recorded  harsh run"), "{text}");
}

/// The records count no page as an input of the product, and know only the pages that a case has noted.
#[test]
fn pages_are_neither_part_of_the_product_nor_read_by_a_case_itself() {
    let mut offences = BTreeSet::new();
    for (path, text) in super::read_files(&["rs"]) {
        let is_case = path.starts_with("tests/cluster/");
        if !is_case && path.contains("tests") {
            continue;
        }
        let code = text.split("#[cfg(test)]").next().unwrap();
        let names_page = |line: &str| line.contains("../docs/") || line.contains("../README.md");
        let includes_page = |line: &str| line.contains("include_") && line.contains(".md\"");
        if code.lines().any(|line| includes_page(line) || is_case && names_page(line)) {
            offences.insert(path);
        }
    }
    super::assert_none("files that read a page; cases use `console::read`", &offences);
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
