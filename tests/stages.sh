# shellcheck shell=bash
# Stages of a test run and their report, for tests/run.sh and tests/release.sh.

# Prints what the results of a run depend on: the commit, uncommitted changes, and settings.
describe_sources() {
    git rev-parse HEAD || return 1
    git diff --binary HEAD | sha256sum
    git ls-files -z --others --exclude-standard | xargs -0 --no-run-if-empty sha256sum --
    env | grep -E '^(PROFILE|PREVIOUS|CLANG|SEED|SEEDS_PERCENT|SWARMNET_[A-Z_]+)=' | sort || true
}

refuse() { echo "$1" >&2; exit 2; }

new_report() { # name of the run
    TEST_REPORT=$PWD/target/test-report/$(date +%Y%m%d-%H%M%S)-$1${LAB_SUFFIX:+-$LAB_SUFFIX}
    mkdir -p "$TEST_REPORT"
    # Cargo tags only a folder that it has made itself. The lab finds its cache by this tag.
    [ -e target/CACHEDIR.TAG ] || echo 'Signature: 8a477f597d28d172789f06886806bc55' >target/CACHEDIR.TAG
    truncate --size=0 "$TEST_REPORT"/{stages.tsv,cases.tsv,repeated.txt}
    # A copy without git can run tests, but cannot resume them.
    describe_sources >"$TEST_REPORT/sources.txt" 2>/dev/null || rm "$TEST_REPORT/sources.txt"
}

last_report() { # name of the run
    local reports=("$PWD"/target/test-report/????????-??????-"$1${LAB_SUFFIX:+-$LAB_SUFFIX}")
    echo "${reports[-1]}"
}

resume_report() { # name of the run
    TEST_REPORT=$(last_report "$1")
    [ -e "$TEST_REPORT/sources.txt" ] || refuse "RESUME=1: there is no run to continue. Start without RESUME."
    [ "$(describe_sources)" = "$(cat "$TEST_REPORT/sources.txt")" ] ||
        refuse "RESUME=1: the commit, its uncommitted changes or the settings differ from the last run. Start without RESUME."
    echo "Continuing the run in $TEST_REPORT"
    # An interruption makes tests fail, so failed tests run again. The summary lists them.
    awk -F '\t' '$2 == "FAILED" { print $NF }' "$TEST_REPORT"/{stages,cases}.tsv >>"$TEST_REPORT/repeated.txt"
    sed -i '/\tok\t/!d' "$TEST_REPORT/stages.tsv"
}

begin_report() { # name of the run
    export TEST_REPORT
    if is_resumed; then resume_report "$1"; else new_report "$1"; fi
    link_latest_report
}

link_latest_report() { ln -sfn "$(basename "$TEST_REPORT")" target/test-report/latest; }

is_resumed() { [ "${RESUME:-0}" != 0 ]; }

log_of() { echo "$TEST_REPORT/${1// /-}.log"; }

has_failed() { grep -q FAILED "$TEST_REPORT/stages.tsv"; }

has_passed() { # name of a stage
    cut -f2- "$TEST_REPORT/stages.tsv" | grep -Fx "ok"$'\t'"$1" >/dev/null
}

stage() { # name, command: the run continues if the command fails
    if has_passed "$1"; then printf '\n== %s: passed before the run was resumed\n' "$1"; else run_stage "$@"; fi
}

run_stage() { # name, command
    local name=$1 began=$SECONDS result=ok
    shift
    printf '\n== %s\n' "$name"
    # After Ctrl-C, the cases still print while they remove their labs.
    "$@" </dev/null 2>&1 | tee --ignore-interrupts "$(log_of "$name")" || result=FAILED
    printf '%d\t%s\t%s\n' $((SECONDS - began)) $result "$name" >>"$TEST_REPORT/stages.tsv"
}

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

# For builds and downloads. A resumed run repeats them, because their files may be gone.
must() { # name, command: the run ends if the command fails
    run_stage "$@"
    ! has_failed || end_report
}

# Runs two functions at the same time. Unlike a background job, a pipeline ends with Ctrl-C.
beside() { # function whose stages print only into their logs, command
    # shellcheck disable=SC2260
    "$1" >/dev/null | "${@:2}"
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
    sort -u "$TEST_REPORT/repeated.txt" | sed 's/^/failed before the run was resumed: /'
    awk -v failed=$failed -v seconds=$SECONDS -v strict="${STRICT:-}" '
        /^test result:/ { passed += $4; wrong += $6; ignored += $8 }
        /^test .* ignored, .*; run by make/ { next }
        /^test .* \.\.\. (ignored|FAILED)/ || /^reason of / { print }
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
