#!/usr/bin/env bash
# Runs a tier of tests, or single tests, and keeps a report in target/test-report. docs/developing.md has the tiers.
# usage, from make: tests/run.sh lint | check | gate | full [AREA] | unit CRATE [NAME…] | packets [NAME…] | case NAME… | mesh
# shellcheck disable=SC2119,SC2120,SC2317,SC2329 # `stage` calls functions by their names
set -euo pipefail
cd "$(dirname "$0")/.."
. tests/stages.sh
. tests/lints.sh

[ "$1" != full ] || PROFILE=${PROFILE:-release}
export CARGO=${CARGO:-cargo} PROFILE=${PROFILE:-dev}
INSTALL=tests/lab/install-packages.sh
CLUSTER_AREAS=(differential engine firewall mesh move network operations outages platforms raft services volumes)
# All test programs but the one named cluster; `tests/tidy` keeps this pattern true.
PROGRAMS=(--no-fail-fast --lib --bins --test '[!c]*')
# This machine may lack WireGuard: emulated machines run these tests.
ON_THIS_KERNEL=(--include-ignored --skip=with_wireguard::)
# Unit tests that judge wall-clock time.
TIMED=(
    a_single_manager_keeps_its_state_over_a_restart_and_leads_at_once
    another_manager_leads_soon_and_nothing_acknowledged_is_lost
    whoever_asks_beside_many_unanswered_questions_is_answered_at_once
)
# Unit tests that are too slow without optimization: they try many seeds, or encrypt megabytes.
NOT_IN_GATE=(
    every_bug_that_is_put_in_on_purpose_is_found
    simulated_hosts::a_leader_that_is_lost_is_replaced_soon
    simulated_hosts::the_same_seed_gives_the_same_run
    entries_last_when_the_journal_is_full_and_when_they_do_not_fit
    a_few_large_entries_make_a_snapshot_and_do_not_stay_in_the_log
    a_new_manager_leads_what_is_in_a_backup
    manager_tests::slow::
    floating::simulation::faults::exhaustively_
)

# Other features or packages would build all dependencies again. The lab's static server is behind a feature.
cargo_test() { "$CARGO" test --profile "$PROFILE" --workspace --all-features "$@"; }

program_of() { # name of a test program
    cargo_test --test "$1" --no-run --message-format=json 2>/dev/null |
        sed -n 's,.*"executable":"\([^"]*/deps/[^"]*\)".*,\1,p'
}

# Runs the cases without cargo, which would wait for a build beside them.
# shellcheck disable=SC2086 # a command with options, from the Makefile
cluster() { (cd tests && ${SUDO:-} "$cases_program" --include-ignored "$@"); }

check_sources() {
    must "formatting" "$CARGO" fmt --all --check
    if $INSTALL lint; then must "lints of scripts" lint_scripts; else leave_out "no shellcheck" "lints of scripts"; fi
    PROFILE=dev must "tidy" cargo_test --test tidy
}

build_daemon() { must "build" make programs PROFILE="$PROFILE"; }

build_cases() {
    must "build of the cluster cases" cargo_test --test cluster --no-run
    cases_program=$(program_of cluster)
}

build_tests() {
    RUSTC_WRAPPER=$PWD/tests/quick-rustc.sh must "build of the tests" cargo_test "${PROGRAMS[@]}" --no-run
}

# Builds the earlier versions for the cases `mixed_versions…`. The user may name a program for the last release.
build_previous() {
    [ -n "${PREVIOUS:-}" ] || must "build of the previous version" tests/build-previous.sh
    must "build of version 0.2" tests/build-previous.sh 0.2
    export PREVIOUS=${PREVIOUS:-$PWD/target/previous/swarmnet} VERSION_0_2=$PWD/target/version-0.2/swarmnet
}

timed_unit_tests() { stage "timed unit tests" run_timed_unit_tests; }

run_timed_unit_tests() {
    local output
    output=$(cargo_test --no-fail-fast --lib -- --ignored --test-threads=1 "${TIMED[@]}" 2>&1) || true
    echo "$output"
    [ "$(grep -c '^test .* \.\.\. ok$' <<<"$output")" = ${#TIMED[@]} ] ||
        { echo "a test of TIMED in tests/run.sh has failed, or has another name now"; return 1; }
}

unit_tests() { # names of tests to leave out
    local skipped=("${TIMED[@]}" "$@")
    stage "unit and packet tests" cargo_test "${PROGRAMS[@]}" -- "${ON_THIS_KERNEL[@]}" "${skipped[@]/#/--skip=}"
}

kernels() { stage "other kernels" tests/kernels/test.sh bookworm trixie no-btf; }
compilers() { stage "other compilers" test_objects "$@"; }

test_objects() { # one or all
    local objects object failed=0
    objects=$(tests/compilers.sh "$1") || return 1
    while read -r object; do
        echo "== $object"
        SWARMNET_TEST_OBJECT=$object cargo_test --no-fail-fast --test stack --test packets -- \
            --include-ignored </dev/null || failed=1
    done <<<"$objects"
    return "$failed"
}

cluster_cases() { # options of the cases' program
    stage "cluster cases" cluster --timed=false "$@"
    stage "timed cluster cases" cluster --timed=true "$@"
}

lint() {
    check_sources
    must "build of the tests, with lints" build_and_lint
}

check() {
    unset "${RUNNER_VARIABLE:?from the Makefile}"
    lint
    stage "unit and API tests" cargo_test "${PROGRAMS[@]}"
    timed_unit_tests
}

gate_without_root() { # reason
    echo "$1"
    leave_out "$1" "cluster cases" "tests with real interfaces" "other compilers"
    $INSTALL build
    check
    if $INSTALL kernels; then
        stage "packet tests on Linux 6.1" tests/kernels/test.sh --packets bookworm
    else
        leave_out "packages are missing. Let root run: $INSTALL kernels" "packet tests on Linux 6.1"
    fi
}

build_for_cases() {
    check_sources
    build_daemon
    build_cases
}

fetch_tools() {
    local tool
    for tool in docker nft-oldest nft-newest; do tests/lab/fetch-tool.sh "$tool" || return 1; done
    tests/compilers.sh one && tests/kernels/run-on.sh bookworm /usr/bin/true
}

install_and_fetch() {
    $INSTALL lab test kernels >&2
    renice -n 19 "$BASHPID"
    stage "downloads" fetch_tools
}

# Stages that judge no time use the processor while the cluster cases wait.
in_idle_time() {
    renice -n 19 "$BASHPID"
    stage "build of the tests, with lints" build_and_lint
}

oldest_kernel() { stage "Linux 6.1" nice -n 19 tests/kernels/test.sh --short bookworm; }

tests_on_this_kernel() {
    # Many of these tests wait for the kernel or for a timer.
    export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 2))}
    unit_tests "${NOT_IN_GATE[@]}"
    SWARMNET_MODEL_FRAMES=20000 compilers one
}

gate() {
    local reason
    reason=$(tests/check-machine.sh lab 2>&1) || { gate_without_root "${reason//$'\n'/ }"; return; }
    $INSTALL build lint
    beside install_and_fetch build_for_cases
    cases_program=$(program_of cluster)
    beside in_idle_time stage "cluster cases" cluster --gate
    beside oldest_kernel tests_on_this_kernel
    timed_unit_tests
}

unit_tests_and_compilers() {
    unit_tests
    compilers all
}

full() {
    check_sources
    must "lints" lint_only
    build_daemon
    build_cases
    build_tests
    build_previous
    beside kernels unit_tests_and_compilers
    timed_unit_tests
    cluster_cases
}

area() {
    case $1 in
        unit) build_tests; unit_tests; timed_unit_tests ;;
        kernels) build_daemon; beside kernels compilers all ;;
        *)
            [[ " ${CLUSTER_AREAS[*]} " = *" $1 "* ]] || refuse "AREA=$1: use one of unit kernels ${CLUSTER_AREAS[*]}"
            build_daemon
            build_cases
            [ "$1" != raft ] || build_previous
            cluster_cases --area="$1"
            ;;
    esac
}

unit() { # folder of a crate or an empty word, parts of names
    local crate=$1
    shift
    if [ -z "$crate" ]; then
        stage "unit tests" cargo_test --lib --bins --test api -- ${1:+--include-ignored} "$@"
    else
        [ -f "$crate/Cargo.toml" ] || refuse "P=$crate: name the folder of a crate, such as manager"
        stage "unit tests" "$CARGO" test --profile "$PROFILE" --manifest-path "$crate/Cargo.toml" --all-features \
            --tests -- "${ON_THIS_KERNEL[@]}" "$@"
    fi
}

named_cases() {
    [ $# -gt 0 ] || refuse "T is missing: name cases of tests/cluster/cases, such as T=names_"
    build_daemon
    build_cases
    local part
    for part; do [[ mixed_versions_and_floating,mixed_versions_and_policy,mixed_versions_and_rules,mixed_versions_from_0_2 != *"$part"* ]] || build_previous; done
    stage "cluster cases" cluster "$@"
}

differential_with_ipvs() {
    # shellcheck disable=SC2086 # a command with options, from the Makefile
    (cd tests && ${SUDO:-} env HOST_FILES=1 ICOUNT=1 SECONDS_MAX=5400 kernels/run-on.sh trixie "$cases_program" same-as-docker-with-ipvs) &&
        echo "test result: ok. 1 passed; 0 failed; 0 ignored" # the summary counts such lines
}

refuse() { echo "$1" >&2; exit 2; }

mode=$1
shift
[ "$PROFILE" = dev ] || unset RUSTC_WORKSPACE_WRAPPER
begin_report "$mode"
case $mode in
    check) check ;;
    gate) gate ;;
    lint) lint ;;
    full) if [ $# = 0 ]; then full; else area "$1"; fi ;;
    unit) unit "$@" ;;
    packets) stage "packet tests" cargo_test --test layout --test stack --test packets --test attach -- --include-ignored "$@" ;;
    mesh) build_daemon; build_cases; stage "differential test with IPVS" differential_with_ipvs ;;
    case) named_cases "$@" ;;
    *) refuse "no tests are named $mode" ;;
esac
end_report
