# shellcheck shell=bash
# Stages of a test run and their report, for tests/run.sh.

refuse() { echo "$1" >&2; exit 2; }

begin_report() { # name of the run
    RESULTS=$(realpath --canonicalize-missing "${RESULTS:-target/test-report}")
    export TEST_REPORT
    mkdir -p target "$RESULTS"
    # Machines that share the directory may begin in the same second.
    TEST_REPORT=$(mktemp --directory "$RESULTS/$(date +%Y%m%d-%H%M%S)-$1${LAB_SUFFIX:+-$LAB_SUFFIX}-XXX")
    chmod a+rx "$TEST_REPORT"
    # Cargo tags only a folder that it has made itself. The lab finds its cache by this tag.
    [ -e target/CACHEDIR.TAG ] || echo 'Signature: 8a477f597d28d172789f06886806bc55' >target/CACHEDIR.TAG
    touch "$TEST_REPORT"/{stages,cases,pages}.tsv
    ln -sfn "${TEST_REPORT##*/}" "$RESULTS/latest"
}

log_of() { echo "$TEST_REPORT/${1// /-}.log"; }

has_failed() { grep -q FAILED "$TEST_REPORT/stages.tsv"; }

run_stage() { # name, command
    local name=$1 began=$SECONDS result=ok
    shift
    printf '\n== %s\n' "$name"
    # After Ctrl-C, the cases still print while they remove their labs.
    "$@" </dev/null 2>&1 | tee --ignore-interrupts "$(log_of "$name")" || result=FAILED
    printf '%d\t%s\t%s\n' $((SECONDS - began)) $result "$name" >>"$TEST_REPORT/stages.tsv"
    [ $result = ok ]
}

stage() { run_stage "$@" || true; } # name, command: the run continues if the command fails

must() { run_stage "$@" || fail_run; } # name, command: the run ends if the command fails

# Notes stages that cannot run on this machine. With STRICT=1, as in CI, each of them is a failure.
leave_out() { # reason, names of stages
    local name result='left out'
    [ -z "${STRICT:-}" ] || result=FAILED
    for name in "${@:2}"; do
        echo "left out: $name: $1" | tee "$(log_of "$name")"
        printf '0\t%s\t%s\n' "$result" "$name" >>"$TEST_REPORT/stages.tsv"
    done
    ! has_failed || end_report
}

# Runs a build or download at its first use in a run. A second caller beside the first one waits for it.
once() { # function
    {
        flock 9
        [ -e "$TEST_REPORT/.$1.finished" ] || "$1"
        touch "$TEST_REPORT/.$1.finished"
    } 9>"$TEST_REPORT/.$1.lock"
}

# Runs two functions at the same time. Unlike a background job, a pipeline ends with Ctrl-C.
beside() { # function whose stages print only into their logs, command
    local statuses
    # A test of the pipeline's status would turn off `set -e` inside the functions.
    set +e
    (set -e; "$1" >/dev/null) | (set -e; "${@:2}")
    statuses=("${PIPESTATUS[@]}")
    set -e
    [ "${statuses[1]}" = 0 ] || exit "${statuses[1]}"
    [ "${statuses[0]}" = 0 ] || fail_run
}

# Prints the ten slowest test programs and cluster cases.
slowest() {
    {
        awk '/^ +Running / { program = $NF; gsub(/.*\/|-[0-9a-f]+\)$/, "", program) }
            / finished in / { sub(/s$/, "", $NF); printf "%7.1f s  %s\n", $NF, program }' "$TEST_REPORT"/*.log
        awk '{ printf "%7.1f s  %s\n", $1, $4 }' "$TEST_REPORT/cases.tsv"
    } | sort -rn | awk 'NR <= 10 && $1 > 0'
}

# Fails if a stage or a test has failed, or if no test has run. A test reports a check that this kernel cannot
# run with the line `left out: CHECK: REASON`.
summary() {
    local name result failed=0
    printf '\nThe slowest tests:\n'
    slowest
    printf '\nThe stages:\n'
    awk -F '\t' '{ printf "%5d s  %-8s  %s\n", $1, $2, $3 }' "$TEST_REPORT/stages.tsv"
    while IFS=$'\t' read -r _ result name; do
        [ "$result" = FAILED ] || continue
        failed=1
        printf '\nFAILED: %s\n' "$name"
        tail -n 12 "$(log_of "$name")" | cut -c1-160
    done <"$TEST_REPORT/stages.tsv"
    printf '\nThe report: %s\n' "$TEST_REPORT"
    awk -v failed=$failed -v seconds=$SECONDS -v strict="${STRICT:-}" '
        /^test result:/ { passed += $4; wrong += $6; ignored += $8 }
        /^test .* ignored, .*; run by make/ { next }
        /^test .* \.\.\. (ignored|FAILED)/ || /^(reason of|failed before:) / { print }
        /^left out: / && !noted[$0]++ { print; incomplete = strict != "" }
        /^note: (Docker|Debian|the docker CLI|lints)/ && !noted[$0]++ { print }
        END { if (!failed && !passed) print "no test has run: is the name right?"
              if (incomplete) print "FAILED: with STRICT=1, nothing may be left out"
              printf "\n%d passed, %d failed, %d ignored (%d s)\n", passed, wrong, ignored, seconds
              exit failed || incomplete || wrong || !passed }' "$TEST_REPORT"/*.log
}

end_report() {
    summary | tee "$TEST_REPORT/summary.txt" || exit 1
    exit 0
}

fail_run() {
    (end_report) || true
    exit 1
}
