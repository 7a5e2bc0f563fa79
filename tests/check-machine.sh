#!/usr/bin/env bash
# Names what this machine lacks for a make target, each with its remedy. It installs and compiles nothing.
# usage: tests/check-machine.sh PART…
#        build: Rust, disk and memory; test: linters and apt; lab: root's rights, and features of the kernel;
#        history: the commit of the last release
# shellcheck disable=SC2317,SC2329 # functions are called by their names
set -euo pipefail
cd "$(dirname "$0")/.."
export PATH=$PATH:/usr/sbin:/sbin
PROFILE=${PROFILE:-dev}
MEMORY_GB=3
NODE_VERSION=26
CONTAINER='make in-container DO="demo test"'

failed=0
lacks() { # fault, remedy
    echo "✗ $1. Remedy: $2." >&2
    failed=1
}

is_at_least() { printf '%s\n' "$2" "$1" | sort --version-sort --check=quiet; }
as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }
in_namespaces() { as_root unshare --net --mount "$@" >/dev/null 2>&1; }

check_disk() { # gigabytes for a first build; a later one needs one
    local wanted=$1 folder=. free
    [ ! -d target ] || folder=target/
    [ ! -d "target/${PROFILE/dev/debug}/build" ] || wanted=1
    free=$(df -Pk "$folder" | awk 'NR == 2 { print int($4 / 1048576) }')
    [ "$free" -ge "$wanted" ] || lacks "the disk of this clone has $free GB free" "make room for $wanted GB"
}

check_build() {
    local wanted found
    wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    if ! found=$("${CARGO:-cargo}" --version 2>/dev/null | cut -d' ' -f2); then
        lacks "Rust is not on PATH" "install it from https://rustup.rs and run make without sudo, or use $CONTAINER"
    elif ! is_at_least "$found" "$wanted"; then
        lacks "Rust $found is older than $wanted" "rustup update, or install Rust from https://rustup.rs"
    fi
    check_disk 5
    found=$(awk '/^(Mem|Swap)Total:/ { sum += $2 } END { print int(sum / 1000000) }' /proc/meminfo)
    [ "$found" -ge "$MEMORY_GB" ] || lacks "this machine has less than $MEMORY_GB GB of memory" "add memory or swap space"
}

check_test() {
    local found
    { clippy-driver --version && rustfmt --version; } >/dev/null 2>&1 ||
        lacks "clippy or rustfmt is missing" "rustup component add clippy rustfmt"
    if ! found=$(node --version 2>/dev/null) || ! command -v npm >/dev/null || ! is_at_least "${found#v}" "$NODE_VERSION"; then
        lacks "ESLint needs Node.js $NODE_VERSION or newer, with npm" "install it from https://nodejs.org, or use $CONTAINER"
    fi
    command -v apt-get >/dev/null || lacks "the tests fetch Debian packages, and this system has no apt" "$CONTAINER"
    check_disk 12
}

check_history() {
    local commit
    commit=$(tests/build-previous.sh commit)
    git cat-file -e "$commit" 2>/dev/null ||
        lacks "the upgrade cases need the commit ${commit:0:8}" "use a git clone, and run git fetch --unshallow"
}

# True unless the kernel's configuration is readable and lacks the option.
may_have() {
    local config
    config=$(zcat /proc/config.gz 2>/dev/null || cat "/boot/config-$(uname -r)" 2>/dev/null) || return 0
    grep -q "^CONFIG_$1=[ym]" <<<"$config"
}

# Of the features that swarmnet needs, this is the newest that a script can ask for. Every Debian has Perl.
may_have_namespace_cookies() {
    command -v perl >/dev/null || return 0
    # Perl's buffer has another length than a cookie, so a kernel with the option answers EINVAL.
    perl -MSocket -e 'use constant SO_NETNS_COOKIE => 71;
        socket(my $socket, AF_UNIX, SOCK_DGRAM, 0);
        getsockopt($socket, SOL_SOCKET, SO_NETNS_COOKIE);
        exit $!{ENOPROTOOPT}'
}

check_kernel() {
    local option kind cgroups
    may_have_namespace_cookies || lacks "the kernel has no SO_NETNS_COOKIE" "boot one with the features of Linux 5.15"
    for option in BPF_SYSCALL CGROUP_BPF VETH VXLAN BRIDGE NF_TABLES OVERLAY_FS; do
        may_have "$option" || lacks "the kernel is built without CONFIG_$option" "boot the kernel of a distribution"
    done
    for kind in veth bridge "vxlan external"; do
        ! command -v ip >/dev/null || in_namespaces sh -c "ip link add trial type $kind" ||
            lacks "the kernel makes no ${kind% *} interfaces" "install its modules, and run modprobe ${kind% *}"
    done
    cgroups=$(awk '$3 == "cgroup2" && $4 ~ /^rw/' /proc/mounts)
    [ -n "$cgroups" ] || lacks "no writable cgroup2 is mounted" "mkdir /run/cgroup2 && mount -t cgroup2 none /run/cgroup2"
}

check_lab() {
    if ! as_root true 2>/dev/null; then
        lacks "the lab needs root" "run make as root, or as a user who may use sudo"
    elif grep -qsvE '^ *0 +0 +4294967295$' /proc/self/uid_map; then
        lacks "root of a user namespace may not load eBPF programs" "use a virtual machine, or a container of root's engine"
    elif ! in_namespaces true; then
        lacks "root may not make namespaces here" "start this container with --privileged, as make in-container does"
    else
        check_kernel
    fi
}

if [ "$(uname -s)" = Linux ]; then
    for part; do "check_$part"; done
else
    lacks "swarmnet needs Linux, and this is $(uname -s)" "use a virtual machine with Debian"
fi
exit $failed
