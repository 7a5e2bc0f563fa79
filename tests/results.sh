# shellcheck shell=bash
# Records of passed stages and cluster cases, for tests/run.sh.
#
# A record is a file in $RESULTS/passed whose name is a hash of the inputs: the settings, and the content of the
# files. Paths are relative to the clone, so a record holds in any clone on any machine.

SETTINGS='PROFILE|PREVIOUS|CLANG|ARCH|SUITE|RUSTFLAGS|CARGO_PROFILE_\w+|SWARMNET_\w+|PROPTEST_\w+|UPDATE_EXPECT'
SETTINGS+='|SEED|SEEDS_PERCENT|SCENARIOS|SCALE|ROUNDS|HOURS|CPUS|CPU_MODEL|ICOUNT|MODULES'

# Files that cannot affect some stages. Any other file is an input of all stages, and so is a new one.
MANUAL='^docs/|\.md$'
NOT_TESTED='^(\.ci|\.github|tests/bench|tests/tidy)/'
CASES='^tests/browser/|^tests/cluster/(.+/|main\.rs$)'
HARNESS='^tests/(harness/|scale/|cluster/packages\.txt$)'
ABOVE_EBPF='^(agent|docker-client|engine-api|features/[^/]+|manager|proto|swarmnet|tests/lab)/(src|tests|fixtures|web-ui)/'
ABOVE_EBPF+='|^(examples|packaging)/'

# Prints the pages of the manual that some files name after a prefix.
pages_named_in() { # prefix, paths for git
    git grep --untracked --only-matching -h -E "$1(docs/[a-z0-9/_.-]+[a-z]|README\.md)" -- "${@:2}" | sed 's,^\.\./,,' || true
}

# Filters lines of the form `FACT  PATH`, and keeps those about the inputs of a kind of stage.
select_inputs() { # kind, pages that are inputs as well
    local others pages="${*:2}"
    case $1 in
        sources) others='^$' ;;
        cases-and-manual) others=$NOT_TESTED ;;
        cases) others="$NOT_TESTED|$MANUAL" ;;
        unit)
            others="$NOT_TESTED|$MANUAL|$CASES|^vagrant/"
            pages=$(pages_named_in '\.\./' '*.rs' ':!tests/tidy' ':!tests/cluster')
            ;;
        package)
            others="$NOT_TESTED|$MANUAL|$CASES|$HARNESS"
            pages=$(pages_named_in '' 'vagrant/*.sh')
            ;;
        release-files) others="$NOT_TESTED|$CASES|$HARNESS|^vagrant/" ;;
        program) others="$NOT_TESTED|$MANUAL|$CASES|$HARNESS|^vagrant/" ;;
        ebpf) others="$NOT_TESTED|$MANUAL|$CASES|$HARNESS|^vagrant/|$ABOVE_EBPF" ;;
        *) refuse "no kind of stage is named $1" ;;
    esac
    OTHERS=$others PAGES=" ${pages//$'\n'/ } " awk '
        { path = substr($0, index($0, "  ") + 2) }
        path !~ ENVIRON["OTHERS"] || index(ENVIRON["PAGES"], " " path " ")'
}

# Runs a command for the files of the clone, committed or not.
for_sources() { # command
    git ls-files -z --cached --others --exclude-standard | LC_ALL=C sort -zu |
        LC_ALL=C comm -z -23 - <(git ls-files -z --deleted | LC_ALL=C sort -zu) | xargs -0 "$@"
}

# Every write changes this time, even one that restores the earlier content.
list_changes() { for_sources stat --format '%i-%.9Z  %n' --; }

# Notes the sources before anything is built from them.
begin_records() {
    local status=0
    git check-ignore --quiet "$RESULTS/passed" 2>/dev/null || status=$?
    [ $status != 1 ] || refuse "RESULTS=$RESULTS: choose a directory outside the clone, or one that git ignores"
    mkdir -p "$RESULTS"/{passed,failed}
    # The times come first, so that they also reveal a change during the hashing.
    list_changes >"$TEST_REPORT/changes.txt"
    {
        for_sources sha256sum --
        for_sources stat --format '%A  %n' -- | sed -n 's/^...x[^ ]*/executable/p'
    } >"$TEST_REPORT/sources.txt"
    COMPILERS=$(rustc --version && "${CLANG:-clang}" -dumpversion)
}

inputs_are_unchanged() { # as for select_inputs
    [ "$(list_changes | select_inputs "$@")" = "$(select_inputs "$@" <"$TEST_REPORT/changes.txt")" ]
}

# A setting that names a file counts by the file's content.
list_settings() {
    local name value
    for name in $(compgen -e | grep -Ex "$SETTINGS" | LC_ALL=C sort); do
        value=${!name}
        [ ! -f "$value" ] || value=$(sha256sum <"$value")
        echo "$name=$value"
    done
}

hash_of() { # kind, name
    { printf '%s\n' "$@" "$COMPILERS"; list_settings; select_inputs "$1" <"$TEST_REPORT/sources.txt"; } | sha256sum | cut -c1-32
}

is_recorded() { [ -f "$RESULTS/passed/$(hash_of "$@")" ]; } # kind, name

# An interruption leaves no half of a record.
write_record() { # path
    local draft=$TEST_REPORT/record-$BASHPID
    cat >"$draft" && mv "$draft" "$1"
}

with_unchanged_inputs() { # kind, command
    "${@:2}" || return 1
    inputs_are_unchanged "$1" || { echo "the sources of this stage have changed during the run"; return 1; }
}

# Like `stage`, unless the stage has passed with the same inputs.
recorded() { # kind, name, command
    local name=$2 hash log
    hash=$(hash_of "$1" "$name")
    log=$(log_of "$name")
    if [ -f "$RESULTS/passed/$hash" ]; then
        printf '\n== %s: passed before\n' "$name"
        cp "$RESULTS/passed/$hash" "$log"
        printf '0\trecorded\t%s\n' "$name" >>"$TEST_REPORT/stages.tsv"
    elif run_stage "$name" with_unchanged_inputs "$1" "${@:3}"; then
        [ ! -e "$RESULTS/failed/$hash" ] || cat "$RESULTS/failed/$hash" >>"$log"
        if grep -q '^left out: ' "$log"; then return; fi
        # The summary of a later run reads these lines.
        { echo "$name passed in ${TEST_REPORT##*/}"; sed -n '/^test result:/p; /^failed before: /p' "$log"; } |
            write_record "$RESULTS/passed/$hash"
    else
        echo "failed before: $name, in ${TEST_REPORT##*/}" >>"$RESULTS/failed/$hash"
    fi
}

# Each cluster case has its own record, which lists the pages that the case has read, with their hashes.
case_records() { echo "$RESULTS/passed/cases-$(hash_of cases)"; }

# Prints the cases that have passed, unless a page of theirs has changed since.
recorded_cases() {
    local folder
    folder=$(case_records)
    [ -d "$folder" ] || return 0
    comm -23 <(find "$folder" -type f -printf '%f\n' | sort) \
        <(grep -rlvxFf "$TEST_REPORT/sources.txt" "$folder" | sed 's,.*/,,' | sort)
}

record_case() { # folder, label
    local pages
    # Any case may have started a thread without a name.
    mapfile -t pages < <(awk -v label="$2" '$1 == label || $1 == "unnamed" { print $2 }' "$TEST_REPORT/pages.tsv")
    inputs_are_unchanged cases "${pages[@]}" || return 0
    awk -v pages=" ${pages[*]} " 'index(pages, " " $2 " ")' "$TEST_REPORT/sources.txt" | write_record "$1/$2"
}

# Passes on the output of the cases' program, and records each case as soon as it has passed.
record_cases() {
    local folder line is_complete=yes
    folder=$(case_records)
    mkdir -p "$folder"
    # After Ctrl-C, the cases still print while they remove their labs.
    trap '' INT
    while IFS= read -r line; do
        printf '%s\n' "$line"
        # This line does not name its case, so any later case may be incomplete.
        [[ $line != 'left out: '* ]] || is_complete=
        [[ $line =~ ^test\ ([a-z0-9_]+@[a-z0-9-]+)\ \.\.\.\ (ok|FAILED)\ \([0-9] ]] || continue
        if [[ ${BASH_REMATCH[2]} = ok && $is_complete ]]; then
            record_case "$folder" "${BASH_REMATCH[1]}"
        else
            rm -f "$folder/${BASH_REMATCH[1]}"
        fi
    done
}
