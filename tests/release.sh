#!/usr/bin/env bash
# Runs everything that a release must pass, each part by its own make target, and ends with a table of results.
# usage: make test-release [RESUME=1]
set -euo pipefail
cd "$(dirname "$0")/.."
. tests/stages.sh

FUZZ_SECONDS=30

# A tier that has begun during this run continues with its own report. The other targets have none, and begin again.
part() { # make target, its variables
    local report resume=0
    report=$(last_report "${1#test-}")
    # The name of a report begins with its time.
    if [[ $1 = test-* && -e $report && ! $report < ${TEST_REPORT%-release*} ]]; then resume=1; fi
    # AREA and T would select only some of the tests.
    stage "make $1" make "$@" AREA= T= RESUME=$resume
}

# Otherwise, Ctrl-C would end only the current part.
trap 'exit 130' INT
begin_report release
# A correction begins the whole run again, so the short parts and those that run least often come first.
# These four use the program that users get. `test-setup` comes first, because it also builds an older version number.
part test-setup PROFILE=dist
part release PROFILE=dist
part test-package PROFILE=dist
part test-reboots PROFILE=dist
part fuzz FUZZ_SECONDS=$FUZZ_SECONDS
part test-matrix
part test-full
# The tiers have pointed this link to their own reports.
link_latest_report
end_report
