# shellcheck shell=bash
# The steps of a long test run, with an estimate of the time left, for tests/run.sh.

PROGRESS_INTERVAL=60
step_seconds=()
step_titles=()
step_commands=()

add_step() { # usual seconds in a fresh clone on two cores, title, command
    step_seconds+=("$1")
    step_titles+=("$2")
    step_commands+=("$(printf '%q ' "${@:3}")")
}

# Prints the seconds that a step still needs. Cluster cases count themselves; other steps are judged by the clock.
seconds_left_of_step() { # usual seconds, elapsed seconds
    local finished total
    if read -r finished total < <(tail -n 1 "$TEST_REPORT/progress"); then
        echo $(($1 * (total - finished) / total))
    else
        echo $(($1 > $2 ? $1 - $2 : 0))
    fi
}

print_progress() { # index of the step, its elapsed seconds
    local left later
    left=$(seconds_left_of_step "${step_seconds[$1]}" "$2")
    for later in "${step_seconds[@]:$1+1}"; do left=$((left + later)); done
    printf '\n>> step %d of %d, %s: %d min elapsed, about %d min left\n' \
        $(($1 + 1)) ${#step_titles[@]} "${step_titles[$1]}" $((SECONDS / 60)) $((left / 60 + 1))
}

# Prints the progress at intervals, until it is stopped or the run has ended.
repeat_progress() { # index of the step
    local began=$SECONDS
    local next=$((SECONDS + PROGRESS_INTERVAL))
    while sleep 1 && kill -0 $$ 2>/dev/null; do
        [ $SECONDS -ge $next ] || continue
        print_progress "$1" $((SECONDS - began))
        next=$((SECONDS + PROGRESS_INTERVAL))
    done
}

run_steps() {
    local index printer
    for index in "${!step_commands[@]}"; do
        : >"$TEST_REPORT/progress"
        print_progress "$index" 0
        repeat_progress "$index" &
        printer=$!
        # A step may end the run, and the printer would keep the output open.
        # shellcheck disable=SC2064
        trap "kill $printer 2>/dev/null || true" EXIT
        eval "${step_commands[index]}"
        kill "$printer"
    done
    trap - EXIT
}
