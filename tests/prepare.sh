# shellcheck shell=bash disable=SC2119,SC2120
# Checks, downloads and builds that come before the tests, for tests/run.sh.

INSTALL=tests/lab/install-packages.sh

# Other features or packages would build all dependencies again. The lab's static server is behind a feature.
cargo_test() { "$CARGO" test --profile "$PROFILE" --all-features "$@"; }

# shellcheck disable=SC2086 # a command with options, from the Makefile
as_root() { ${SUDO:-} "$@"; }

# `build_cases` writes the path into a file, because it may run in a subshell.
cases_program() { cat "$TEST_REPORT/cases-program"; }

# Runs the cases without cargo, which would wait for a build beside them.
# With Go's default for garbage collection, the start of the docker CLI takes a third more CPU time.
cluster() { (cd tests && as_root env GOGC=400 "$(cases_program)" "$@"); }

check_sources() {
    must "formatting" "$CARGO" fmt --all --check
    if $INSTALL lint; then must "lints of scripts" lint_scripts; else leave_out "linters are missing" "lints of scripts"; fi
    # The tests of these scripts take longer, and run with the unit tests.
    must "tidy" tidy -- --skip=runs::
}

tidy() { quick_build cargo_test --test tidy "$@"; }

fetch_tools() { # names for fetch-tool.sh
    local tool
    for tool; do tests/lab/fetch-tool.sh "$tool" || return 1; done
}

fetch_packages_of_cases() {
    local release package
    while read -r release package; do
        tests/lab/fetch-packages.sh "$release" "target/packages/$package" "$package" </dev/null || return 1
    done <tests/cluster/packages.txt
}

fetch_kernels() { # suites
    local suite
    for suite; do tests/kernels/run-on.sh "$suite" /usr/bin/true || return 1; done
}

fetch_for_lab() { # options of `swarmnet-lab fetch`
    as_root "target/${PROFILE/dev/debug}/swarmnet-lab" fetch "$@"
}

# Runs a cargo command, and leaves most of its test programs unoptimized.
quick_build() {
    if [ "$PROFILE" = dev ]; then "$@"; else RUSTC_WRAPPER=$PWD/tests/quick-rustc.sh "$@"; fi
}

build_daemon() { must "build" make programs PROFILE="$PROFILE"; }

build_cases() {
    must "build of the cluster cases" cargo_test --test cluster --no-run
    cargo_test --test cluster --no-run --message-format=json 2>/dev/null |
        sed -n 's,.*"executable":"\([^"]*/cluster-[^"/]*\)".*,\1,p' >"$TEST_REPORT/cases-program"
}

build_tests() { quick_build cargo_test --no-run "$@"; } # options of cargo that choose test programs

build_and_lint() {
    export RUSTC_WORKSPACE_WRAPPER=clippy-driver
    without_warnings "$CARGO" build --profile "$PROFILE" &&
        lint_bpf &&
        without_warnings cargo_test --no-run --tests &&
        without_warnings cargo_test --no-run --test cluster
}

# In one command, the features of the browser's libraries would make cargo build the product again.
lint_bench_and_browser() {
    export RUSTC_WORKSPACE_WRAPPER=clippy-driver
    without_warnings "$CARGO" build --profile "$PROFILE" --workspace --exclude swarmnet-browser --all-features --bench figures &&
        without_warnings "$CARGO" build --profile "$PROFILE" --workspace --bin swarmnet-browser
}

build_browser() {
    $INSTALL browser
    must "build of the browser tests" "$CARGO" build --profile "$PROFILE" --workspace --bin swarmnet-browser
}

build_last_release() { [ -n "${PREVIOUS:-}" ] || must "build of the last release" tests/build-previous.sh; }

build_needs() { # options that choose cluster cases
    local needs need
    needs=$(cluster --list-needs "$@")
    for need in $needs; do once "build_${need//-/_}"; done
}
