#!/usr/bin/env bash
# Runs the parts of README's two commands that need root on another kernel, in an emulated machine with this
# machine's files. Needs root, and the programs and downloads of `make test-full`; PROFILE=dev takes those of `make test`.
# usage: tests/kernels/gate.sh SUITE|IMAGE demo              the demo
#        tests/kernels/gate.sh SUITE|IMAGE unit [NAME…]      the gate's tests that `cargo test` ignores, by default all
#        tests/kernels/gate.sh SUITE|IMAGE cases [NAME…]     cluster cases, by default those of the gate
# run-on.sh explains SUITE and IMAGE.
set -euo pipefail
kernel=${1:?name a Debian release or a kernel image}
part=${2:?name a part: demo, unit or cases}
shift 2
[ ! -f "$kernel" ] || kernel=$(realpath "$kernel")
[ -z "${MODULES:-}" ] || MODULES=$(realpath "$MODULES")
cd "$(dirname "$0")/../.."
project=$PWD
PROFILE=${PROFILE:-release}
CARGO=${CARGO:-cargo}
[ "$PROFILE" != dev ] || export RUSTC_WORKSPACE_WRAPPER=clippy-driver # as in the gate's build
[ "$(id -u)" = 0 ] || SUDO=${SUDO:-sudo --preserve-env=DEBIAN_MIRROR,SWARMNET_LAB_ENGINE,SWARMNET_LAB_ATTACH_MODE}
. tests/prepare.sh
$INSTALL test kernels emulated-lab
# Downloads by root would block later commands of the user.
[ -z "${SUDO:-}" ] || fetch_kernels "$kernel"

# With ICOUNT, the deadlines of the tests do not depend on the speed of the emulation.
in_machine() { # program, arguments
    as_root env HOST_FILES=1 ICOUNT="${ICOUNT-1}" SECONDS_MAX="${SECONDS_MAX:-36000}" CPUS="${CPUS:-}" \
        CPU_MODEL="${CPU_MODEL:-}" MODULES="${MODULES:-}" "$project/tests/kernels/run-on.sh" "$kernel" "$@"
}

# Prints the directory and the path of each test program.
list_programs() { # options of cargo that choose test programs
    quick_build cargo_test --no-run --message-format=json-render-diagnostics "$@" |
        jq --raw-output 'select(.profile.test and .executable) | [(.manifest_path | rtrimstr("Cargo.toml")), .executable] | @tsv'
}

unit() { # parts of names
    # Timed tests need no root, and would measure the emulator.
    local options=(--ignored --color=never --skip=::slow:: --skip=::timed:: --skip=with_wireguard:: "$@")
    options+=(--skip=release::) # needs no root either, but Debian's archive
    local programs directory program script=
    programs=$(list_programs --tests)
    while IFS=$'\t' read -r directory program; do
        [[ $("$program" --list "${options[@]}") = *': test'* ]] || continue
        script+="echo Running ${program@Q}; cd ${directory@Q} && ${program@Q} ${options[*]@Q} || failed=1; "
    done <<<"$programs"
    [ -n "$script" ] || { echo "no test is named $*" >&2; exit 2; }
    in_machine /usr/bin/env SWARMNET_MODEL_FRAMES="${SWARMNET_MODEL_FRAMES:-10000}" sh -c "failed=0; $script exit \$failed"
}

cases() { # parts of names
    local program
    [ $# -gt 0 ] || set -- --tier=gate --labs=1
    program=$(list_programs --test cluster | cut -f2)
    cd tests
    in_machine "$program" "$@"
}

case $part in
    demo) in_machine /usr/bin/bash tests/demo.sh "target/${PROFILE/dev/debug}/swarmnet-lab" ;;
    unit) unit "$@" ;;
    cases) cases "$@" ;;
    *) echo "no part is named $part: use demo, unit or cases" >&2; exit 2 ;;
esac
