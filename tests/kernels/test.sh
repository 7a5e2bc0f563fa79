#!/usr/bin/env bash
# Runs the eBPF tests on the kernels that README promises, each in an emulated machine.
# usage: tests/kernels/test.sh [--short | --packets | --without-packets] [SUITE…]        SUITE as for run-on.sh; without one: all
# One boot per kernel runs the checks of guest.sh; with --short only some packet tables and the daemon's start,
# with --packets only the packet tests, and with --without-packets the other checks. Root is not needed.
# Needs what `make build` builds; PROFILE=dev takes the gate's build.
# ARCH=arm64: on a kernel for this processor, with what `ARCH=arm64 packaging/build.sh release` builds.
set -euo pipefail
cd "$(dirname "$0")/../.."
part=
case ${1:-} in --short | --packets | --without-packets) part=${1#--}; shift ;; esac
[ $# -gt 0 ] || set -- no-btf bookworm trixie sid
tests/lab/install-packages.sh kernels

profile=${PROFILE:-release}
built=target/${profile/dev/debug} target=()
if [ "${ARCH:-}" = arm64 ]; then
    triple=aarch64-unknown-linux-gnu
    built=target/$triple/${built#target/} target=(--target "$triple")
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
fi
logs=$(mktemp -d)
# Background jobs ignore Ctrl-C.
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$logs"' EXIT

export SWARMNET_TEST_DAEMON=$PWD/$built/swarmnet
export WITH=$PWD/tests/kernels/guest.sh
if [ "$part" != packets ]; then
    SWARMNET_TEST_OTHER_OBJECTS=$(tests/compilers.sh | xargs)
    export SWARMNET_TEST_OTHER_OBJECTS
    WITH+=" $SWARMNET_TEST_DAEMON $SWARMNET_TEST_OTHER_OBJECTS"
fi
programs=(packets)
# All checks of one kernel take over 20 minutes on a slow processor.
[ "$part" = short ] || export SECONDS_MAX=${SECONDS_MAX:-3600}
[[ $part = @(short|packets) ]] || programs+=(ipsec host attach)
for name in "${programs[@]}"; do
    path=$("${CARGO:-cargo}" test --profile "$profile" --all-features "${target[@]}" --test "$name" \
        --no-run --message-format=json-render-diagnostics | sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' |
        grep "/$name-[^/]*$")
    export "SWARMNET_TEST_${name^^}=$path"
    WITH+=" $path"
done

on_kernel() { # suite
    local checks
    case $1,$part in
        *,packets) checks=(all_packets) ;;
        *,short) checks=(short_packets compilers serve) ;;
        no-btf,*) checks=(small_kernel short_packets serve) ;;
        bookworm,*) checks=(all_packets compilers encryption clsact short_key hide_btf serve without_modules) ;;
        trixie,*) checks=(packets compilers encryption tcx stacked serve) ;;
        *) checks=(packets compilers encryption tcx serve) ;;
    esac
    [ "$part" != without-packets ] || mapfile -t checks < <(printf '%s\n' "${checks[@]}" | grep -v 'packets$')
    tests/kernels/run-on.sh "$1" /usr/bin/sh "$PWD/tests/kernels/guest.sh" "${checks[@]}"
}

# An emulated machine has one processor, so all kernels run at once. Their outputs follow each other.
declare -A pids
for suite in "$@"; do
    touch "$logs/$suite"
    on_kernel "$suite" >"$logs/$suite" 2>&1 &
    pids[$suite]=$!
done
failed=()
for suite in "$@"; do
    tail --lines=+1 --follow --pid="${pids[$suite]}" --sleep-interval=0.5 "$logs/$suite"
    wait "${pids[$suite]}" || failed+=("$suite")
done
for suite in "${failed[@]}"; do
    echo "== failed on $suite, after:"
    tail -n 10 "$logs/$suite"
done
[ ${#failed[@]} = 0 ]
