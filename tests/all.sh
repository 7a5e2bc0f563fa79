#!/usr/bin/env bash
# Runs formatting, lints and all tests, and prints one summary: the seconds of each stage, the slowest tests, and
# each test that failed or was ignored.
# usage: tests/all.sh, from `make test`, which sets CARGO, CLIPPY, CLUSTER and TEST
#
# Cluster cases mostly wait for containers. So they run in the background from the moment their program is built,
# and all other stages run meanwhile. The last cases need a quiet machine: they start when the other stages are done.
set -euo pipefail
cd "$(dirname "$0")/.."

logs=$(mktemp -d)
log=$logs/all
cluster=
# Cargo does not pass TERM on to the program that it runs.
trap '[ -z "$cluster" ] || kill "$cluster" $(pgrep -P "$cluster") 2>/dev/null || true; rm -rf "$logs"' EXIT
seconds=()
failed=()

ended() { # name, begin, status: notes a stage, whose output is in $logs/stage
    local result=
    [ "$3" = 0 ] || { result=' FAILED'; failed+=("$1: $(tail -n 12 "$logs/stage" | cut -c1-160)"); }
    seconds+=("$(printf '%5d s  %s%s' $((SECONDS - $2)) "$1" "$result")")
    cat "$logs/stage" >>"$log"
}

stage() { # name, command
    local name=$1 began=$SECONDS status=0
    shift
    printf '\n== %s\n' "$name"
    "$@" 2>&1 | tee "$logs/stage" || status=1
    ended "$name" "$began" $status
}

must() { # name, command: nothing further runs if it fails
    stage "$@"
    [ ${#failed[@]} = 0 ] || { echo "FAILED: $1"; exit 1; }
}

# Starts the cluster cases. Holds the lock BUSY, for which the last cases wait.
start_cluster() {
    export BUSY=$logs/busy
    exec 9>"$BUSY"
    flock 9
    cluster_began=$SECONDS
    # A shell lets its background jobs ignore Ctrl-C.
    env --default-signal=INT,QUIT $CLUSTER -- --include-ignored </dev/null >"$logs/cluster" 2>&1 9>&- &
    cluster=$!
    # Until its program runs, cargo lets no other cargo build.
    until grep -q '^running ' "$logs/cluster" || ! kill -0 $cluster 2>/dev/null; do sleep 0.2; done
}

# Lets the last cases start, and shows the output of all cases.
join_cluster() {
    printf '\n== cluster cases\n'
    flock --unlock 9
    tail --lines=+1 --follow --pid=$cluster --sleep-interval=0.5 "$logs/cluster"
    local status=0
    wait $cluster || status=1
    cluster=
    mv "$logs/cluster" "$logs/stage"
    ended "cluster cases" "$cluster_began" $status
}

# Whole programs of tests, and single cases on a cluster.
slowest() {
    awk '/^ +Running / { program = $NF; gsub(/.*\/|-[0-9a-f]+\)$/, "", program) }
        / finished in / { sub(/s$/, "", $NF); printf "%7.1f s  %s\n", $NF, program }
        /^test .* \([0-9.]+ s, / { sub(/^\(/, "", $(NF - 2)); printf "%7.1f s  %s\n", $(NF - 2), $2 }' "$log" |
        sort -rn | awk 'NR <= 10'
}

must "formatting" $CARGO fmt --all --check
must "build" make build
must "build of the cluster cases" $CLUSTER --no-run
start_cluster
stage "lints" nice -n 19 $CLIPPY
# All test programs but the one named cluster; `tests/tidy` keeps this pattern true.
others=(--no-fail-fast --lib --bins --test '[!c]*')
stage "build of the other tests" env RUSTC_WRAPPER="$PWD/tests/quick-rustc.sh" nice -n 19 $TEST "${others[@]}" --no-run
# This machine may lack WireGuard: the next stage runs these tests.
stage "other tests" nice -n 10 $TEST "${others[@]}" -- --include-ignored --skip=with_wireguard::
stage "other kernels" nice -n 10 tests/kernels/test.sh bookworm trixie no-btf
join_cluster

printf '\nThe slowest tests:\n'
slowest
printf '\nThe stages. From the lints on, they run beside the cluster cases:\n'
printf '%s\n' "${seconds[@]}"
for stage in "${failed[@]}"; do printf '\nFAILED: %s\n' "$stage"; done
awk -v failed=${#failed[@]} -v seconds=$SECONDS '
    /^test result:/ { passed += $4; wrong += $6; ignored += $8 }
    /^test .* \.\.\. (ignored|FAILED)/ || /^reason of / { print }
    END { printf "\n%d passed, %d failed, %d ignored (%d s)\n", passed, wrong, ignored, seconds
          exit failed || wrong || !passed }' "$log"
