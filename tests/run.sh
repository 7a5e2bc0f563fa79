#!/usr/bin/env bash
# Runs a tier of tests, or single tests, and keeps a report in $RESULTS. docs/contributing/developing.md has the tiers.
# usage, from make: tests/run.sh lint | check | gate | full [AREA] | matrix [AREA] | release
#                                | unit CRATE [NAME…] | packets [NAME…] | case NAME… | mesh
# shellcheck disable=SC2119,SC2120,SC2317,SC2329 # `stage` calls functions by their names
set -euo pipefail
cd "$(dirname "$0")/.."
. tests/stages.sh
. tests/results.sh
. tests/progress.sh
. tests/lints.sh
. tests/prepare.sh

export CARGO=${CARGO:-cargo} PROFILE=${PROFILE:-dev}
MAIN_ENGINE=${SWARMNET_LAB_ENGINE:-sid}
# The name of its module says when a unit test runs.
SLOW=::slow::   # only with optimization, so not in the gate
TIMED=::timed:: # alone, because it checks wall-clock time
# This machine may lack WireGuard: the emulated machines of the matrix run these tests.
ON_THIS_KERNEL=(--include-ignored --skip=with_wireguard::)
FUZZ_SECONDS_OF_A_RELEASE=30

unit_tests() { # options of the test programs
    # Many of these tests wait for the kernel or for a timer.
    RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 2))} \
        cargo_test --no-fail-fast --tests -- "${ON_THIS_KERNEL[@]}" --skip="$TIMED" "$@"
}

timed_unit_tests() {
    cargo_test --no-fail-fast --tests -- --include-ignored --test-threads=1 "$TIMED" |
        awk '{ print } /^test .* ok$/ { passed++ } END { if (!passed) { print "no timed test has run"; exit 1 } }'
}

lint_as_gate() {
    check_sources
    must "build of the tests, with lints" build_and_lint
}

lint() {
    lint_as_gate
    must "lints of benchmarks and browser tests" lint_bench_and_browser
}

check() { # function that lints
    unset "${RUNNER_VARIABLE:?from the Makefile}"
    "$1"
    stage "unit and API tests" cargo_test --no-fail-fast --tests
    stage "timed unit tests" timed_unit_tests
}

in_idle_time() ( # command
    renice -n 19 "$BASHPID" >/dev/null
    "$@"
)

# The gate: make test

gate_without_root() { # reason
    echo "$1"
    leave_out "$1" "cluster cases" "tests with real interfaces"
    $INSTALL build
    check lint_as_gate
    if $INSTALL kernels; then
        stage "packet tests on Linux 6.1" tests/kernels/test.sh --packets bookworm
    else
        leave_out "packages are missing. Let root run: $INSTALL kernels" "packet tests on Linux 6.1"
    fi
}

fetch_for_gate() {
    $INSTALL lab test >&2
    must "download of tools" fetch_tools docker nft-oldest nft-newest
}

check_and_build_daemon() {
    check_sources
    # In one command, the last crates keep two processors busy.
    must "build of the daemon and the cases" "$CARGO" build --profile "$PROFILE" --bins --test cluster
    build_daemon
}

prepare_gate() {
    $INSTALL build lint
    beside fetch_for_gate check_and_build_daemon
    build_cases
}

# Each test with real interfaces waits seconds for the kernel's verifier, so the gate runs only those of main.rs.
quick_unit_tests() {
    local submodules
    mapfile -t submodules < <(cargo_test --test attach -- --list | sed -n 's/^\(.*::.*\): test$/--skip=\1/p')
    unit_tests --skip="$SLOW" "${submodules[@]}"
}

# The compiler and the unit tests use the processors while the cluster cases wait.
unit_tests_of_gate() {
    stage "build of the tests, with lints" in_idle_time build_and_lint
    stage "unit and packet tests" quick_unit_tests
}

gate() {
    local reason
    reason=$(tests/check-machine.sh lab 2>&1) || { gate_without_root "${reason//$'\n'/ }"; return; }
    add_step 500 "downloads and build" prepare_gate
    # More labs would not end the step earlier, and the start of each one costs CPU time.
    add_step 650 "cluster cases and unit tests" beside unit_tests_of_gate stage "cluster cases" cluster --tier=gate --labs="${LABS:-3}"
    add_step 30 "timed unit tests" stage "timed unit tests" timed_unit_tests
    run_steps
}

# The other tiers record their stages, and prepare only the stages that have no record.

fetch_for_cases() {
    must "download of tools" fetch_tools docker nft-oldest nft-newest
    must "download of packages" fetch_packages_of_cases
}

fetch_images() {
    must "download of images" fetch_for_lab --engine "$MAIN_ENGINE" --mysql --awkward --image postgres,etcd,redis,prometheus,traefik
}

fetch_older_engines() { must "download of older engines" fetch_for_lab --engine sid,trixie,bookworm --mysql; }

prepare_cases() {
    beside fetch_for_cases once build_daemon
    beside fetch_images build_cases
}

run_and_record_cases() { cluster "$@" | record_cases; } # options of the cases' program

cluster_cases() { # name of the stage, options of the cases' program
    local options=("${@:2}" "--recorded=$(recorded_cases | paste -sd,)")
    if ! is_recorded cases-and-manual "$1"; then
        once prepare_cases
        build_needs "${options[@]}"
    fi
    recorded cases-and-manual "$1" run_and_record_cases "${options[@]}"
}

# The full tier: make test-full

format_and_tidy() { "$CARGO" fmt --all --check && lint_scripts && tidy; }

checks_of_sources() {
    recorded sources "checks of the sources" format_and_tidy
    ! has_failed || fail_run
}

build_all_tests() { must "build of the tests" build_tests --tests; }

# Timed cases leave the processors idle most of the time.
build_tests_in_idle_time() { is_recorded unit "unit and packet tests" || in_idle_time once build_all_tests; }

unit_stage() { # name, command
    is_recorded unit "$1" || once build_all_tests
    recorded unit "$@"
}

all_unit_tests() {
    unit_stage "unit and packet tests" unit_tests
    unit_stage "timed unit tests" timed_unit_tests
}

add_full_steps() {
    # With optimized daemons and no build beside them, more labs fit than in the gate.
    add_step 2400 "build and cluster cases" cluster_cases "cluster cases" --group=untimed --labs="${LABS:-7}"
    add_step 650 "timed cluster cases" beside build_tests_in_idle_time cluster_cases "timed cluster cases" --group=timed
    add_step 300 "cluster cases that run alone" cluster_cases "cluster cases that run alone" --group=alone
    add_step 300 "unit tests" all_unit_tests
}

full() {
    add_step 90 "checks of the sources" checks_of_sources
    add_full_steps
    run_steps
}

# The matrix: make test-matrix

fetch_for_kernels() {
    must "download of kernels" fetch_kernels bookworm trixie no-btf
    must "build with other compilers" tests/compilers.sh
}

prepare_kernels() {
    beside fetch_for_kernels once build_daemon
    must "build of the kernel tests" build_tests --test stack --test packets --test ipsec --test host --test attach
}

kernel_stage() { # kind of inputs, name, command
    is_recorded "$1" "$2" || once prepare_kernels
    recorded "$@"
}

test_objects() {
    local objects object failed=0
    objects=$(tests/compilers.sh) || return 1
    while read -r object; do
        echo "== $object"
        SWARMNET_TEST_OBJECT=$object cargo_test --no-fail-fast --test stack --test packets -- \
            --include-ignored </dev/null || failed=1
    done <<<"$objects"
    return "$failed"
}

# These kernels are chosen for the features that they lack, so a check that they leave out fails no run.
on_older_kernel() { tests/kernels/test.sh "$@" | sed --unbuffered 's/^left out: /not on this kernel: /'; }

# An emulated machine uses one processor, and this kernel takes longest.
oldest_kernel() {
    kernel_stage ebpf "packet tests on Linux 6.1" on_older_kernel --packets bookworm
    kernel_stage program "Linux 6.1" on_older_kernel --without-packets bookworm
}

other_kernels_and_compilers() {
    kernel_stage program "Linux 6.12" on_older_kernel trixie
    kernel_stage program "Linux without BTF" tests/kernels/test.sh no-btf
    kernel_stage program "demo on Linux 6.1" tests/kernels/gate.sh bookworm demo
    kernel_stage ebpf "other compilers" test_objects
}

# With `--tier=matrix`, the variants choose the cases; the lists in tests/cluster say which.
matrix_part() { # name
    case $1 in
        kernels) beside oldest_kernel other_kernels_and_compilers ;;
        engines) older_engines ;;
        harsh) SWARMNET_LAB_AWKWARD=1 SWARMNET_LAB_NICS=tap cluster_cases "harsh run" --tier=matrix ;;
        awkward) SWARMNET_LAB_AWKWARD=1 cluster_cases "cluster cases on awkward hosts" --tier=matrix ;;
        direct) SWARMNET_LAB_DIRECT=1 cluster_cases "cluster cases with direct routing" --tier=matrix ;;
        mixed) SWARMNET_LAB_MIXED=1 cluster_cases "cluster cases beside the last release" --tier=matrix ;;
        classic-store) SWARMNET_LAB_IMAGE_STORE=classic cluster_cases "cluster cases with the classic image store" --tier=matrix ;;
        *) refuse "AREA=$1: use one of kernels engines harsh awkward direct mixed classic-store" ;;
    esac
}

older_engines() {
    local name="cluster cases on older engines"
    is_recorded cases-and-manual "$name" || { once prepare_cases; fetch_older_engines; }
    cluster_cases "$name" --tier=matrix
}

add_matrix_steps() {
    add_step 1450 "kernels and compilers" matrix_part kernels
    add_step 550 "older engines" matrix_part engines
    add_step 1700 "harsh run" matrix_part harsh
    add_step 120 "awkward hosts" matrix_part awkward
    add_step 120 "direct routing" matrix_part direct
    add_step 100 "beside the last release" matrix_part mixed
    add_step 300 "classic image store" matrix_part classic-store
}

matrix() {
    add_matrix_steps
    run_steps
}

# All that a release must pass: make test-release

# `T` would select only some of the fuzz targets.
fuzzing() { recorded program "make fuzz" make fuzz PROFILE=dev T= FUZZ_SECONDS="$FUZZ_SECONDS_OF_A_RELEASE"; }

# These stages test the program that users get.
package_stage() { # kind of inputs, make target
    recorded "$1" "make $2" make "$2" PROFILE=dist SWARMNET_VERSION="$version"
}

release() {
    # With uncommitted changes, the version has the current time, and each stage would link the program again.
    version=$(packaging/version.sh)
    add_step 90 "checks of the sources" checks_of_sources
    add_full_steps
    add_matrix_steps
    add_step 600 "fuzzing" fuzzing
    add_step 1300 "package" package_stage package test-package
    add_step 170 "reboots" package_stage package test-reboots
    add_step 150 "release files" package_stage release-files release
    # This stage comes last, because it gives the program of the other tiers an older version number.
    add_step 500 "setup" package_stage package test-setup
    run_steps
}

# Parts of a tier, and single tests

full_part() { # area
    local areas
    areas=$(sed -n 's/^ *area("\([a-z]*\)".*/\1/p' tests/cluster/main.rs | sort | xargs)
    [[ " unit $areas " = *" $1 "* ]] || refuse "AREA=$1: use one of unit $areas"
    if [ "$1" = unit ]; then all_unit_tests; else cluster_cases "cluster cases of $1" --area="$1"; fi
}

unit() { # folder of a crate or an empty word, parts of names
    local crate=$1
    shift
    if [ -z "$crate" ]; then
        stage "unit tests" cargo_test --lib --bins --test api --test commands -- ${1:+--include-ignored} "$@"
    else
        [ -f "$crate/Cargo.toml" ] || refuse "P=$crate: name the folder of a crate, such as manager"
        stage "unit tests" "$CARGO" test --profile "$PROFILE" --manifest-path "$crate/Cargo.toml" --all-features \
            --tests -- "${ON_THIS_KERNEL[@]}" "$@"
    fi
}

named_cases() {
    [ $# -gt 0 ] || refuse "T is missing: name cases of tests/cluster, such as T=names_"
    build_daemon
    build_cases
    build_needs "$@"
    stage "cluster cases" cluster "$@"
}

differential_with_ipvs() {
    (cd tests && as_root env HOST_FILES=1 ICOUNT=1 SECONDS_MAX=5400 kernels/run-on.sh trixie "$(cases_program)" same-as-docker-with-ipvs) &&
        echo "test result: ok. 1 passed; 0 failed; 0 ignored" # the summary counts such lines
}

mode=$1
shift
[ "$PROFILE" = dev ] || unset RUSTC_WORKSPACE_WRAPPER
# Otherwise, Ctrl-C would end only the current stage.
trap 'exit 130' INT
case $mode in
    full | matrix | release) begin_report "$mode${1:+-$1}"; begin_records ;;
    *) begin_report "$mode" ;;
esac
case $mode in
    check) check lint ;;
    gate | lint | release) "$mode" ;;
    full | matrix) if [ $# = 0 ]; then "$mode"; else "${mode}_part" "$1"; fi ;;
    unit) unit "$@" ;;
    packets) stage "packet tests" cargo_test --test layout --test stack --test packets --test attach -- --include-ignored "$@" ;;
    mesh) build_daemon; build_cases; stage "differential test with IPVS" differential_with_ipvs ;;
    case) named_cases "$@" ;;
    *) refuse "no tests are named $mode" ;;
esac
end_report
