#!/usr/bin/env bash
# Runs the fuzz targets, one on each processor. target/fuzz/NAME keeps corpus, log and failing inputs.
# usage, from make: tests/fuzz/run.sh SECONDS [PART OF A NAME]
set -euo pipefail
cd "$(dirname "$0")/../.."
seconds=$1 part=${2:-}
LIBFUZZER=$(find "$(clang --print-runtime-dir)" -name "libclang_rt.fuzzer_no_main-$(uname -m).a" -o -name libclang_rt.fuzzer_no_main.a)
export LIBFUZZER

fuzz() { # test program, name of the test
    local folder=target/fuzz/${2##*fuzz_} result=ok
    mkdir -p "$folder/corpus"
    # libFuzzer's own time limit works only on the main thread. The signal lets it save an input that hangs.
    FUZZ_CORPUS=$folder/corpus FUZZ_OPTIONS="-max_total_time=$seconds -artifact_prefix=$folder/ -print_final_stats=1" \
        timeout --foreground --signal ABRT $((seconds + 120)) "$1" --exact --nocapture "$2" >"$folder/log" 2>&1 ||
        result="FAILED: see $folder/log"
    printf '%-14s %10s executions  %s\n' "${folder##*/}" \
        "$(sed -n 's/^stat::number_of_executed_units: *//p' "$folder/log")" "$result"
    [ "$result" = ok ]
}

programs=$(RUSTC_WORKSPACE_WRAPPER=$PWD/tests/fuzz/rustc.sh "${CARGO:-cargo}" test --profile "${PROFILE:-dev}" \
    --all-features --lib --no-run --message-format=json-render-diagnostics |
    sed -n 's/.*"executable":"\([^"]*\)".*/\1/p')
targets=()
while read -r program; do
    for name in $("$program" --list | sed -n 's/^\(.*::fuzz_[a-z_]*\): test$/\1/p'); do
        [[ ${name##*fuzz_} != *"$part"* ]] || targets+=("$program" "$name")
    done
done <<<"$programs"
[ ${#targets[@]} -gt 0 ] || { echo "no fuzz target is named $part" >&2; exit 2; }
export seconds
export -f fuzz
printf '%s\0' "${targets[@]}" | xargs --null --max-args 2 --max-procs "$(nproc)" bash -c 'fuzz "$@"' -
