# shellcheck shell=bash
# Lints, for tests/run.sh. Other versions of a linter have other lints, which fail a run only with STRICT=1.

CLIPPY_VERSION=0.1.95
SHELLCHECK_VERSION=0.9.0

excuse_lints() { # linter, the project's version of it
    [ -z "${STRICT:-}" ] && [[ $("$1" --version) != *" $2"* ]] || return 1
    echo "note: lints of $1 do not fail this run, because its version is not $2"
}

# shellcheck disable=SC2086 # a list, from the Makefile
lint_scripts() { shellcheck $SCRIPTS || excuse_lints shellcheck $SHELLCHECK_VERSION; }

# Runs a cargo command whose warnings are lints. Cargo repeats the warnings of what it has built before.
without_warnings() {
    local log=$TEST_REPORT/cargo.txt
    "$@" --color never 2>&1 | tee "$log" || return 1
    ! grep -E '^warning: .* generated [0-9]+ warning' "$log" || excuse_lints clippy-driver $CLIPPY_VERSION
}

build_and_lint() {
    export RUSTC_WORKSPACE_WRAPPER=clippy-driver
    without_warnings "$CARGO" build --profile "$PROFILE" --workspace &&
        without_warnings cargo_test --no-run --tests --benches
}

lint_only() { without_warnings "$CARGO" clippy --workspace --all-targets --all-features; }
