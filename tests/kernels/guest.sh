#!/bin/sh
# The checks of one boot, inside the emulated machine. tests/kernels/test.sh passes the programs.
# usage: guest.sh CHECK…
set -eu

run() { # test program, parts of names
    program=$1
    shift
    echo "     Running ($program)"
    "$program" --include-ignored --color=never "$@" 2>&1 | tee /tmp/log
    grep -q '^test result: ok' /tmp/log
    # A name that fits no test any more must not pass for a good run.
    for name; do
        grep "^test .*$name" /tmp/log | grep -qv " ignored" || { echo "no test is named $name"; exit 1; }
    done
}

# The daemon without an engine, from its start until it serves.
serve() {
    "$SWARMNET_TEST_DAEMON" daemon >/tmp/daemon 2>&1 &
    until grep -s " ready " /tmp/daemon; do
        kill -0 $! || { cat /tmp/daemon; exit 1; }
        sleep 0.5
    done
    kill -KILL $!
}

# The output goes to a file, because the standby process of the plugin would keep a pipe open.
refuses_to_start() { # error, options of the daemon
    error=$1
    shift
    timeout 120 "$SWARMNET_TEST_DAEMON" daemon "$@" >/tmp/refusal 2>&1 || true
    grep "$error" /tmp/refusal
}

# The tables about what the kernel's helpers do with a packet (sums, room, length), and the verifier's work.
tables() { run "$SWARMNET_TEST_PACKETS" checksums:: decap:: mtu:: ipv6::errors_ budget::the_verifier "$@"; }
# More tables.
packets() {
    tables mesh::an_ floating:: probe:: silence:: policy::connections_ policy::the_next_ ipv6::ipv6_of_ reuse::a_task_calls \
        fragments::a_ fragments::published_ vip::later_fragments overlay::broadcast_ budget::generated_ direct::
}
# The tables without the slow ones.
short_packets() { tables mesh::an_outside; }
# All packet tests: the verifier of Linux 6.1 may take a live branch for dead. Emulation is too slow for all
# random frames.
all_packets() (
    export SWARMNET_MODEL_FRAMES=10000
    run "$SWARMNET_TEST_PACKETS"
)

# The objects of other compilers.
compilers() {
    for object in $SWARMNET_TEST_OTHER_OBJECTS; do
        echo "== $object"
        (export SWARMNET_TEST_OBJECT="$object" && run "$SWARMNET_TEST_PACKETS" verifier::takes_)
    done
}

encryption() {
    run "$SWARMNET_TEST_IPSEC" answers_
    run "$SWARMNET_TEST_HOST" with_wireguard::
}

attach() {
    run "$SWARMNET_TEST_ATTACH" encap::the_kernel ipv6::tasks_see_one ipv6_overlay::tcp_ ipv6_overlay::ipv6_ \
        ipv6::datagrams_arrive merged_replies:: silence:: direct::probes_ direct::transfers_ "$@"
}
clsact() {
    attach all_walks_work_on_clsact an_answer_that_is_under_way fragments::a_datagram a_restart_keeps_flows \
        detaching_removes another_tools_filter an_upgrade_with_other_layouts the_maps_of_an_idle_node \
        an_ingress_qdisc_never bandwidth:: direct::a_filter direct::a_frame direct::no_address
    refuses_to_start "this kernel has no tcx" --attach-mode tcx
}
tcx() { attach all_walks_work_on_tcx detaching_removes; }

# Uplinks on top of a card.
stacked() {
    for kind in bond vlan; do
        (export SWARMNET_TEST_UPLINK=$kind && run "$SWARMNET_TEST_ATTACH" all_walks_work_on_tcx)
    done
}

# The fallback for Linux 5.15, which refuses a tunnel key with a source address.
short_key() (
    export SWARMNET_TEST_SHORT_TUNNEL_KEY=1
    run "$SWARMNET_TEST_ATTACH" all_walks_work_on_clsact
    "$SWARMNET_TEST_DAEMON" check-config 2>&1 | grep "^✓ .*, from the source address of the route"
)

# A kernel without BTF and without CONFIG_BPF_EVENTS. Attached programs are found again by their names.
# User Mode Linux also refills the element caches of maps late, so the packet tests need repeated writes there.
small_kernel() {
    "$SWARMNET_TEST_DAEMON" check-config 2>&1 | grep "^✓ .* loads all eBPF programs and carries VXLAN packets"
    run "$SWARMNET_TEST_ATTACH" all_walks_work_on_clsact detaching_removes
}

# Later checks find no BTF of the kernel, as on Raspberry Pi OS.
hide_btf() { mount -t tmpfs empty /sys/kernel/btf; }

# A kernel whose modules are in a package that is not installed. No check can follow.
without_modules() {
    for kind in veth vxlan; do
        rmmod $kind
        find /lib/modules -name $kind.ko -exec rm {} +
        "$SWARMNET_TEST_DAEMON" check-config 2>&1 | grep "has no $kind devices"
    done
}

for check; do "$check"; done
