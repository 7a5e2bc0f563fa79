#!/usr/bin/env bash
# Provisions three hosts as `vagrant up` does, but without Vagrant, and makes a swarm of them.
# usage, as root, after `make package`: vagrant/test.sh [containers [setup | reboots] | machines [encryption | floating | move | public | publish]]
# containers (hosts/containers.sh) take three minutes, emulated machines with Debian's own kernel (hosts/machines.sh) most of an hour.
# Only machines try encrypted networks (encryption.sh); with the word `encryption`, the test ends there.
# With the word `floating`, the hosts begin with the last release (`tests/build-previous.sh release`; floating.sh).
# With the word `migrate`, the hosts begin as a Docker swarm, which migrates to swarmnet and back (migrate.sh).
# With the word `public`, only the swarm at public addresses is tried (encryption.sh).
# With the word `publish`, the test ends when every node answers for a published service.
# With the word `reboots`, each host and each engine restarts under load (reboots.sh).
# With the word `setup`, `swarmnet setup` and install.sh do the installing (setup.sh).
#
# Each host is a Debian 12 of its own (SUITE=trixie: Debian 13), whose systemd starts the rest.
# Packages come from Debian's archive before the hosts start; the hosts themselves reach only each other. So
# the scripts have to warn that they do not reach Docker's registry.
# The disks of the hosts are in memory and need 3 GB. At the end everything is removed but
# target/vagrant/SUITE, which saves the next run some minutes.
set -euo pipefail
cd "$(dirname "$0")/.."

SUITE=${SUITE:-bookworm}
DEBIAN=target/vagrant/$SUITE
DISKS=target/vagrant/disks
LAN=swarmnet-vagrant
CGROUP=$(findmnt --noheadings --first-only --output TARGET --types cgroup2)/$LAN
declare -A ADDRESS=([master]=10.20.20.100 [node01]=10.20.20.110 [node02]=10.20.20.120)
declare -A process=() # host: the process that keeps it
HOSTS=(master node01 node02)
PART=${2:-}
# What the Vagrantfile runs, in its order.
mapfile -t SCRIPTS < <(grep --only-matching 'provision/[a-z-]*\.sh' vagrant/Vagrantfile)

# shellcheck source=hosts/containers.sh
source "vagrant/hosts/${1:-containers}.sh"

wait_for() { # what, command: until it succeeds
    local what=$1 end=$((SECONDS + DEADLINE))
    shift
    until "$@"; do
        [ $SECONDS -lt $end ] || { echo "FAILED: $what: not so after $DEADLINE s" >&2; exit 1; }
        sleep 0.2
    done
}

# A Debian as the box has it, with all packages that the scripts will install waiting in apt's cache.
prepare_debian() {
    if [ ! -d $DEBIAN ]; then
        rm -rf $DEBIAN.new
        mkdir -p $DEBIAN.new
        # The image of the test's service is made of busybox; the rest is what every Debian host has.
        debootstrap --variant=minbase --include=systemd-sysv,dbus,iproute2,procps,ca-certificates,busybox-static \
            "$SUITE" $DEBIAN.new http://deb.debian.org/debian
        chroot $DEBIAN.new apt-get clean
        chroot $DEBIAN.new useradd --create-home --shell /bin/bash vagrant
        # In a container, systemd leaves this one to others.
        cat >$DEBIAN.new/etc/systemd/system/bpf.service <<END
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=mount -t bpf bpf /sys/fs/bpf
[Install]
WantedBy=sysinit.target
END
        chroot $DEBIAN.new systemctl enable bpf.service
        mv $DEBIAN.new $DEBIAN
    fi
    cp /etc/resolv.conf $DEBIAN/etc/resolv.conf
    cp "$PACKAGE" $DEBIAN/tmp/swarmnet.deb
    chroot $DEBIAN apt-get update
    grep --no-filename '^apt-get install' vagrant/provision/*.sh | sed 's/install/install --download-only/' |
        chroot $DEBIAN bash -e
    chroot $DEBIAN apt-get install --yes --no-install-recommends ufw openssh-server sudo rpm
    chroot $DEBIAN apt-get install --yes --no-install-recommends --download-only firewalld
}

# Degraded it is at most for lack of NFS, which the kernel of this machine may not have.
is_up() { [[ $(on "$1" systemctl is-system-running 2>/dev/null) =~ running|degraded ]]; }

provision() { # host [package]
    local script arguments name
    on "$1" sh -c 'cat >/tmp/swarmnet.deb' <"${2:-$PACKAGE}"
    for script in "${SCRIPTS[@]}"; do
        arguments=()
        case $script in
            */hosts.sh) for name in "${HOSTS[@]}"; do arguments+=("$name=${ADDRESS[$name]}"); done ;;
            */nfs-server.sh) [ "$1" = master ] || continue ;;
            */swarmnet.sh) [[ $PART != @(migrate|setup) ]] || continue ;;
        esac
        printf '\n== %s: %s\n' "$1" "$script"
        [ -e "$DISKS/$1.traces" ] || [[ $script != */swarmnet.sh ]] || traces "$1" >"$DISKS/$1.traces"
        on "$1" sh -c 'cat >/tmp/vagrant-shell' <"vagrant/$script"
        on "$1" bash /tmp/vagrant-shell "${arguments[@]}" </dev/null
    done
}

# Prints the commands of the `sh` block that begins with these words.
block() { # page, words
    awk -v words="$2" '
        /^ *```sh$/ { inside = 1; text = ""; next }
        /^ *```$/ && inside { inside = 0; if (index(text, words) == 1) { printf "%s", text; found = 1; exit } }
        inside { sub(/^ */, ""); text = text $0 "\n" }
        END { exit !found }' "$1"
}

# Types such a block as root, and says yes to all questions.
reads() { # host, commands
    printf '\n%s# %s\n' "$1" "$2"
    { yes 2>/dev/null || true; } | on "$1" bash -ec "cd /tmp; export DEBIAN_FRONTEND=noninteractive; $2"
}

user() { # host, command line: shows it, and runs it as one who came by `vagrant ssh`
    printf '\n%s$ %s\n' "$1" "$2" >&2
    on "$1" runuser --login vagrant --command "$2"
}

import_page() { # host: gives it the image `page`, a web server
    tar --directory $DEBIAN --create bin/busybox | on "$1" docker import \
        --change 'CMD ["/bin/busybox", "httpd", "-f", "-h", "/etc"]' - page >/dev/null
}

ready_nodes() { on master docker node ls --format '{{.Status}}' 2>/dev/null | grep -cx Ready || true; }
three_ready() { [ "$(ready_nodes)" = 3 ]; }
page() { ip netns exec $LAN curl --silent --fail --max-time 5 "http://${ADDRESS[$1]}:8080/hostname"; }
all_answer() { local host; for host in "${HOSTS[@]}"; do page "$host" >/dev/null || return 1; done; }
containers() { local host; for host in "${HOSTS[@]}"; do on "$host" docker ps --quiet; done; }

# The private network of the hosts, where the machine of the user has the address .1.
make_lan() {
    ip netns add $LAN
    ip -n $LAN link add lan type bridge
    ip -n $LAN address add 10.20.20.1/24 dev lan
    ip -n $LAN link set lan up
}

name_host() { # host, its files: gives it the names that Vagrant gives it
    echo "$1" >"$2/etc/hostname"
    printf '127.0.0.1 localhost\n127.0.1.1 %s.docker-dca.example %s\n' "$1" "$1" >"$2/etc/hosts"
    echo 'nameserver 127.0.0.1' >"$2/etc/resolv.conf"
}

# Command: runs it while visitors ask every host; each of them must be answered.
with_visitors() {
    local answered missed
    visit "${HOSTS[@]}" &
    "$@"
    touch $DISKS/enough
    wait $!
    answered=$(grep -c answered $DISKS/visits) missed=$(grep -c missed $DISKS/visits || true)
    echo "$answered visitors were answered, $missed were not"
    [ "$answered" -gt 100 ] && [ "$missed" = 0 ] || { echo "a published port went away" >&2; exit 1; }
}
visit() { # hosts
    local host
    until [ -e $DISKS/enough ]; do
        for host; do
            if page "$host" >/dev/null; then echo answered; else echo "missed by $host"; fi
        done
    done >$DISKS/visits
}

# What a host has of swarmnet, or of anything that swarmnet may change.
traces() { # host
    on "$1" bash -c 'ip -o link | grep -v veth | cut -d: -f2
        nft list tables
        iptables -S
        iptables -t nat -S
        sysctl net.ipv4.ip_local_reserved_ports net.ipv4.ip_forward
        docker network ls --format "{{.Name}}"
        find /etc /run /sys/fs/bpf /usr /var/lib -name "*swarmnet*" -not -path "/var/lib/apt/*"'
}

# Ends and removes all that runs here, and also what a run left that was killed.
remove_hosts() {
    local host
    [ ! -e "$CGROUP" ] || echo 1 >"$CGROUP/cgroup.kill"
    { wait; jobs; } >/dev/null 2>&1 # else bash reports each process that was killed
    for host in "${HOSTS[@]}"; do
        [ ! -e "/run/netns/$LAN-$host" ] || ip netns delete "$LAN-$host"
        rm -rf "/run/systemd/nspawn/propagate/$LAN-$host"
    done
    [ ! -e /run/netns/$LAN ] || ip netns delete $LAN
    wait_for "the disks are free" free_disks
    wait_for "the control groups are free" free_cgroups
}
free_disks() { ! mountpoint --quiet $DISKS || umount $DISKS 2>/dev/null; }
free_cgroups() { [ ! -e "$CGROUP" ] || find "$CGROUP" -depth -type d -exec rmdir {} + 2>/dev/null; }

finish() {
    local status=$? host
    trap - EXIT INT TERM
    if [ $status -ne 0 ]; then
        for host in "${!process[@]}"; do
            printf '\n-- %s: the last lines of swarmnet\n' "$host"
            on "$host" journalctl --no-pager --unit swarmnet --lines 20 || tail -n 40 "$DISKS/$host.log"
        done
    fi
    touch $DISKS/enough # visitors may still come
    remove_hosts
    if [ $status -eq 0 ]; then echo "ok ($SECONDS s)"; else echo "FAILED ($SECONDS s)" >&2; fi
    exit $status
}

for tool in "${TOOLS[@]}" debootstrap:debootstrap curl:curl; do
    command -v "${tool%:*}" >/dev/null || { echo "missing: apt-get install ${tool#*:}" >&2; exit 1; }
done
PACKAGE=$(echo target/debian/swarmnet_*_"$(dpkg --print-architecture)".deb)
[ -e "$PACKAGE" ] || { echo "missing: make package" >&2; exit 1; }

prepare_debian
prepare_hosts
remove_hosts
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
mkdir -p $DISKS
mount -t tmpfs -o size=8g $LAN $DISKS
make_lan
connect_hosts
first_package=$PACKAGE
if [ "$PART" = floating ]; then
    # shellcheck source=floating.sh
    source vagrant/floating.sh
    first_package=$(previous_package)
fi
for host in "${HOSTS[@]}"; do
    make_host "$host"
    boot "$host"
    provision "$host" "$first_package"
done
if [ "$PART" = migrate ]; then
    # shellcheck source=migrate.sh
    source vagrant/migrate.sh
    test_migration
    exit 0
fi
if [ "$PART" = setup ]; then
    # shellcheck source=setup.sh
    source vagrant/setup.sh
    test_setup
    exit 0
fi
user master 'docker version' | grep swarmnet || { echo "docker does not reach swarmnet" >&2; exit 1; }
printf '\nmaster# swarmnet check-config\n'
on master swarmnet check-config

shown=$(user master 'docker swarm init --advertise-addr 10.20.20.100')
echo "$shown"
join=$(grep --only-matching 'docker swarm join --token.*' <<<"$shown")
user node01 "$join"
user node02 "$join"
wait_for "three nodes are ready" three_ready
user master 'docker node ls'

for host in "${HOSTS[@]}"; do import_page "$host"; done
if [ "$PART" = reboots ]; then
    # shellcheck source=reboots.sh
    source vagrant/reboots.sh
    test_reboots
    exit 0
fi
if [ "${1:-}" = machines ] && [ "$PART" != publish ]; then
    # shellcheck source=encryption.sh
    source vagrant/encryption.sh
    [ "$PART" != floating ] || { test_floating; exit 0; }
    test_encryption
    [ "$PART" != encryption ] || exit 0
fi
user master 'docker service create --quiet --name webserver --publish 8080:80 page'
user master 'docker service ps webserver'
wait_for "every node answers" all_answer
user node01 'curl --silent http://node02.docker-dca.example:8080/hostname'
if [ "$PART" = publish ]; then
    for host in "${HOSTS[@]}"; do user "$host" 'uname -r && curl --silent --fail http://localhost:8080/hostname'; done
    exit 0
fi

printf '\n== node01 starts again, as after "vagrant reload"\n'
floating=swarmnet.publish.floating
master_sees() { [[ $(on master swarmnet debug ingress) =~ $1 ]]; }
# An emulated machine can stall for longer than the holder of a floating address may be silent.
if [ "${1:-}" != machines ]; then
    user master "docker service update --detach --label-add $floating=10.20.20.200 \
        --label-add $floating.constraints=node.hostname==node01 webserver"
    wait_for "node01 holds the address" master_sees '10.20.20.200 +node01'
    user master "docker service update --quiet --label-rm $floating.constraints webserver"
fi
on node01 systemctl reboot
wait "${process[node01]}" || true
if [ "${1:-}" != machines ]; then
    wait_for "the address was handed over" master_sees 'handed over by node01'
    user master "docker service update --detach --label-rm $floating webserver"
fi
boot node01
wait_for "three nodes are ready" three_ready
wait_for "every node answers" all_answer

printf '\n== sshd keeps port 22, which a service publishes: restarted, installed again, with its server\n'
sshd_answers() { # host
    timeout 3 ip netns exec $LAN bash -c "exec 3<>/dev/tcp/${ADDRESS[$1]}/22; head -c 4 <&3" 2>/dev/null | grep --quiet SSH-
}
user master 'docker service create --quiet --name git --publish 22:80 page'
for host in "${HOSTS[@]}"; do sshd_answers "$host"; done
# One command, because machines are reached by this sshd. The pause is longer than swarmnet takes to notice it.
on node01 sh -ec 'systemctl stop ssh; sleep 15; systemctl start ssh'
wait_for "sshd answers after its restart" sshd_answers node01
on node01 apt-get install --reinstall --yes --no-download openssh-server
wait_for "sshd answers after its upgrade" sshd_answers node01
on node01 systemctl reboot
wait "${process[node01]}" || true
boot node01
wait_for "sshd answers after the boot" sshd_answers node01
wait_for "three nodes are ready" three_ready
sshd_answers node01
user master 'docker service rm git'
is_gone() { local host; for host in "${HOSTS[@]}"; do [ -z "$(on "$host" docker ps --all --quiet --filter name="$1")" ] || return 1; done; }
wait_for "the container of the service is gone" is_gone git.

printf '\n== swarmnet is installed again, as by "vagrant provision"\n'
# An emulated machine loads the eBPF programs for longer than the managers wait for a daemon.
[ "${1:-}" != machines ] || on master docker swarm update --dispatcher-heartbeat 5m
before=$(containers)
upgrade() { local host; for host in "${HOSTS[@]}"; do provision "$host" >/dev/null; done; }
with_visitors upgrade
[ "$(containers)" = "$before" ] || { echo "a container was started again" >&2; exit 1; }
on master docker swarm update --dispatcher-heartbeat 5s

printf '\n== a typo in its options keeps swarmnet on node01 from starting: docker commands reach the engine\n'
on node01 sh -c 'echo "lgo = \"debug\"" >>/etc/swarmnet/swarmnet.toml'
on node01 systemctl restart swarmnet || true
reaches_swarmnet() { on "$1" timeout 5 docker version 2>/dev/null | grep --quiet swarmnet; }
reaches_engine() { on "$1" timeout 5 docker ps >/dev/null && ! reaches_swarmnet "$1"; }
wait_for "docker commands reach the engine" reaches_engine node01
on node01 sed -i '$d' /etc/swarmnet/swarmnet.toml
wait_for "docker commands reach swarmnet again" reaches_swarmnet node01

# shellcheck source=firewalls.sh
source vagrant/firewalls.sh
test_firewalls

is_as_before() { # host
    diff "$DISKS/$1.traces" <(traces "$1") || { echo "something is left, or was taken away" >&2; exit 1; }
    [ "$(on "$1" docker ps --format '{{.Names}}')" = plain ] || { echo "a plain container was stopped" >&2; exit 1; }
}

manager_files() { # host, directory: checks that the files for both network managers are there
    on "$1" ls "$2"/systemd/network/00-swarmnet.network "$2"/NetworkManager/conf.d/00-swarmnet.conf
}
no_manager_files() { # host
    local left
    left=$(on "$1" find /etc /run /usr/lib -name '00-swarmnet.*') || true
    [ -z "$left" ] || { echo "files for network managers are left: $left" >&2; exit 1; }
}

printf '\n== swarmnet is removed from node02\n'
manager_files node02 /usr/lib
on node02 docker run --detach --name plain page >/dev/null
on node02 docker swarm leave --force
reads node02 "$(block docs/guides/uninstall.md "apt-mark manual")"
no_manager_files node02
is_as_before node02

printf '\n== it is installed again, and leaves the engine its socket\n'
on node02 cp /tmp/swarmnet.deb /tmp/swarmnet_1.deb
reads node02 "$(block docs/reference/installation.md "echo 'swarmnet swarmnet/docker-socket boolean false' | debconf-set-selections")"
wait_for "docker commands reach the engine" reaches_engine node02
reads node02 "$(block docs/guides/upgrade.md "apt install ./swarmnet_*.deb")"
reads node02 "$(block docs/reference/installation.md "swarmnet docker-socket take")"
wait_for "docker commands reach the engine" reaches_engine node02
on node02 apt-get purge --yes swarmnet

printf '\n== it is installed without a package, and removed\n'
by_hand() {
    dpkg-deb --fsys-tarfile "$PACKAGE" | on node02 tar --extract --directory / ./usr/bin/swarmnet
    tar --directory packaging/systemd --create . | on node02 tar --extract --no-same-owner --directory /etc/systemd/system
    reads node02 "$(block docs/reference/installation.md "systemctl daemon-reload")"
    reads node02 "$(block docs/reference/installation.md "systemctl status swarmnet")" | grep 'swarmnet:'
}
by_hand
on node02 docker swarm init --advertise-addr 10.20.20.120 >/dev/null
manager_files node02 /run
reads node02 "$(block docs/reference/installation.md "docker swarm leave --force")"
wait_for "docker commands reach the engine" reaches_engine node02
reads node02 "$(block docs/reference/installation.md "systemctl disable --now swarmnet.service swarmnet.socket swarmnet-plugin.socket")"
no_manager_files node02
is_as_before node02
by_hand
reads node02 "apt install ./swarmnet_1.deb"
reads node02 "$(block docs/reference/installation.md "rm -f /etc/systemd/system/swarmnet*")"
wait_for "docker commands reach swarmnet" reaches_swarmnet node02
on node02 apt-get purge --yes swarmnet
on node02 rm /tmp/swarmnet_1.deb
is_as_before node02
