#!/usr/bin/env bash
# Runs the eBPF tests on the kernels that README promises, each in an emulated machine.
# usage: tests/kernels/test.sh [SUITE…]        SUITE as for run-on.sh; without one: all
# Per kernel: the daemon starts, then packet tables, then real stacks and encrypted networks; with tcx where the kernel has it, and
# with clsact. Needs what `make build` builds.
# ARCH=arm64: on a kernel for this processor, with what `ARCH=arm64 packaging/build.sh release` builds.
set -euo pipefail
cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || set -- no-btf bookworm trixie sid
tests/lab/install-packages.sh kernels

triple=$(rustc -vV | sed -n 's/^host: //p')
built=target/release target=()
if [ "${ARCH:-}" = arm64 ]; then
    triple=aarch64-unknown-linux-gnu
    built=target/$triple/release target=(--target $triple)
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
fi
runner=CARGO_TARGET_$(tr 'a-z-' 'A-Z_' <<<"$triple")_RUNNER
logs=$(mktemp -d)
# Background jobs ignore Ctrl-C.
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$logs"' EXIT

run() { # suite program test…
    local suite=$1 program=$2 log=$logs/$1.last
    shift 2
    # Cargo gives each test program to this command instead of starting it.
    env "$runner=$PWD/tests/kernels/run-on.sh $suite" \
        "${CARGO:-cargo}" test --release --workspace --all-features "${target[@]}" --test "$program" -- \
        --include-ignored "$@" 2>&1 | tee "$log"
    # A name that fits no test any more must not pass for a good run.
    for test in "$@"; do
        grep -q "^test .*$test.* ok" "$log" || { echo "no test is named $test" >&2; exit 1; }
    done
}

# The daemon without an engine, from its start until it serves.
serve='"$0" daemon >log 2>&1 & until grep " ready " log; do kill -0 $! || { cat log; exit 1; }; sleep 0.1; done'
# A kernel whose modules are in a package that is not installed.
lack='for kind in veth vxlan; do
    rmmod $kind && find /lib/modules -name $kind.ko -exec rm {} + &&
        "$0" check-config 2>&1 | grep "has no $kind devices" || exit 1
done'

in_shell() { # suite script
    WITH=$built/swarmnet tests/kernels/run-on.sh "$1" /usr/bin/sh -c "$2" "$PWD/$built/swarmnet"
}

on_kernel() { # suite
    local suite=$1
    in_shell "$suite" "$serve"
    # What BTF decides is whether the programs load.
    [ "$suite" != no-btf ] || return 0
    # The tables about what the kernel's helpers do with a packet: sums, room, length.
    run "$suite" packets checksums:: decap:: mtu:: mesh::an_ ipv6::errors_
    run "$suite" ipsec answers_
    run "$suite" host with_wireguard::
    if [ "$suite" = bookworm ]; then
        in_shell "$suite" "$lack"
        run "$suite" attach all_walks_work_on_clsact an_answer_that_is_under_way encap::the_kernel ipv6::tasks_see_one
    else
        run "$suite" attach all_walks_work_on_tcx what_is_detached encap::the_kernel ipv6::tasks_see_one
    fi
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
