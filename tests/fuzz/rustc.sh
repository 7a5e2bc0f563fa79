#!/usr/bin/env bash
# Wrapper of rustc that instruments the workspace's crates for libFuzzer; the libraries stay those of the gate.
# usage: RUSTC_WORKSPACE_WRAPPER=tests/fuzz/rustc.sh cargo test …, from run.sh
set -euo pipefail
case ${CARGO_CRATE_NAME:-} in swarmnet*) ;; *) exec "$@" ;; esac
exec "$@" --cfg fuzzing -C passes=sancov-module -C llvm-args=-sanitizer-coverage-level=3 \
    -C llvm-args=-sanitizer-coverage-inline-8bit-counters -C llvm-args=-sanitizer-coverage-pc-table \
    -C llvm-args=-sanitizer-coverage-trace-compares -C link-arg="$LIBFUZZER" -C link-arg=-lstdc++ -C link-arg=-lc
