# shellcheck shell=bash
# `swarmnet setup` and install.sh on three hosts with Docker and sshd; a part of test.sh, for `make test-setup`.

OLD=$PWD/target/vagrant/release/old
NEW=$PWD/target/vagrant/release/new
SIGNER=$PWD/target/vagrant/release/key.pub
ADMIN=$PWD/$DISKS/admin
URL=http://10.20.20.1:8000
REDIRECTING_URL=https://10.20.20.1:8443
TARGETS=(root@master root@node01 vagrant@node02)
SETUP=(ip netns exec "$LAN" "$ADMIN/usr/bin/swarmnet" setup --ssh-config "$ADMIN/config")

fail() { echo "FAILED: $1" >&2; exit 1; }
title() { printf '\n== %s\n' "$1"; }
version_in() { sed -n 's/.*swarmnet_\(.*\)_.*\.deb$/\1/p' "$1/SHA256SUMS"; }
runs() { # host, release
    # The version of a release is a prefix of the versions of other builds.
    local words
    words=$(on "$1" docker version | tr --squeeze-repeats '[:space:]' '\n')
    grep --quiet --fixed-strings --line-regexp "$(version_in "$2")" <<<"$words" || fail "$1 does not run $2"
}
has_managers() { [ "$(on master docker node ls --quiet --filter role=manager | wc -l)" = "$1" ] || fail "not $1 managers"; }
is_untouched() { diff "$DISKS/$1.traces" <(traces "$1") || fail "$1 was changed"; }

refuses() { # expected text, command
    local output
    ! output=$("${@:2}" 2>&1) || fail "not refused: $output"
    echo "$output"
    [[ $output = *"$1"* ]] || fail "the refusal lacks: $1"
}

# The administrator's machine has the unpacked archive, an SSH key, and a web server with the releases.
prepare_admin() {
    local host
    mkdir "$ADMIN"
    tar --extract --file "$NEW"/swarmnet_*.tar.gz --directory "$ADMIN"
    ssh-keygen -q -t ed25519 -N '' -f "$ADMIN/key"
    printf '%s\n' "IdentityFile $ADMIN/key" "IdentityAgent none" "UserKnownHostsFile $ADMIN/known" "BatchMode yes" >"$ADMIN/config"
    for host in "${HOSTS[@]}"; do
        printf 'Host %s\nHostName %s\n' "$host" "${ADDRESS[$host]}" >>"$ADMIN/config"
        on "$host" sh -c 'mkdir -p ~/.ssh ~vagrant/.ssh; tee -a ~/.ssh/authorized_keys >~vagrant/.ssh/authorized_keys' <"$ADMIN/key.pub"
        on "$host" sh -c 'cat >/tmp/signer.pub' <"$SIGNER"
        traces "$host" >"$DISKS/$host.traces"
    done
    on node01 sed -i '1i echo Welcome' /root/.bashrc
    cp -r "$OLD" "$NEW" "$ADMIN"
    cp -r "$NEW" "$ADMIN/damaged"
    truncate --size=-1 "$ADMIN"/damaged/swarmnet*
    ip -n "$LAN" link set lo up
    ip netns exec "$LAN" "$DEBIAN/bin/busybox" httpd -f -p 8000 -h "$ADMIN" &
    mkdir "$CGROUP/admin"
    echo $! >"$CGROUP/admin/cgroup.procs" # ends with the hosts
    start_redirecting_server
}

# With -HTTP, a file holds the whole response.
start_redirecting_server() {
    mkdir "$ADMIN/redirect"
    printf 'HTTP/1.0 302 Found\r\nLocation: %s\r\nContent-Length: 0\r\n\r\n' $URL/old/SHA256SUMS >"$ADMIN/redirect/SHA256SUMS"
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=mirror -addext subjectAltName=IP:10.20.20.1 \
        -keyout "$ADMIN/tls.key" -out "$ADMIN/tls.pem" 2>/dev/null
    ip netns exec "$LAN" env --chdir "$ADMIN/redirect" \
        openssl s_server -quiet -HTTP -accept 10.20.20.1:8443 -cert "$ADMIN/tls.pem" -key "$ADMIN/tls.key" &
    echo $! >"$CGROUP/admin/cgroup.procs"
}

refusals_change_nothing() {
    title "refusals and a dry run change no host"
    local host
    refuses "Host key verification failed" "${SETUP[@]}" --from "$OLD" "${TARGETS[@]}"
    for host in "${HOSTS[@]}"; do echo "${ADDRESS[$host]} $(on "$host" cat /etc/ssh/ssh_host_ed25519_key.pub)"; done >"$ADMIN/known"
    refuses "a password is required" "${SETUP[@]}" --from "$OLD" "${TARGETS[@]}"
    on node02 tee /etc/sudoers.d/vagrant <<<'vagrant ALL=(ALL) NOPASSWD: ALL'
    refuses "add --key" "${SETUP[@]}" --from $URL/old "${TARGETS[@]}"
    refuses 'Protocol "http"' env CURL_CA_BUNDLE="$ADMIN/tls.pem" no_proxy='*' "${SETUP[@]}" --from $REDIRECTING_URL "${TARGETS[@]}"
    refuses "does not match SHA256SUMS" "${SETUP[@]}" --from $URL/damaged --key "$SIGNER" "${TARGETS[@]}"
    refuses "is not signed by" "${SETUP[@]}" --from "$OLD" --key "$ADMIN/key.pub" "${TARGETS[@]}"
    refuses "are the same host" "${SETUP[@]}" --from "$OLD" root@node02 vagrant@node02
    on node02 systemd-run --unit squatter busybox httpd -f -p 2377
    refuses "port 2377/tcp is in use" "${SETUP[@]}" --from "$OLD" "${TARGETS[@]}"
    on node02 systemctl stop squatter
    "${SETUP[@]}" --from $URL/old --key "$SIGNER" --dry-run "${TARGETS[@]}" | grep "would join as a worker"
    for host in "${HOSTS[@]}"; do is_untouched "$host"; done
}

run_setup_block() { # release, commands of a guide
    local commands=${2/root@master root@node01 root@node02/--from $1 --ssh-config $ADMIN/config ${TARGETS[*]}}
    (cd "$ADMIN/new" && ip netns exec "$LAN" bash -ec "${commands/amd64/$(dpkg --print-architecture)}")
}

fresh_hosts_become_a_swarm() {
    title "three fresh hosts become a swarm, as the guide says"
    local began=$SECONDS commands
    run_setup_block "$OLD" "$(block docs/getting-started/install.md "tar -xzf swarmnet_")"
    echo "swarmnet setup took $((SECONDS - began)) s"
    [ $((SECONDS - began)) -lt 60 ] || fail "it must take less than a minute"
    three_ready
    has_managers 3
    "${SETUP[@]}" --from "$OLD" --dry-run "${TARGETS[@]}" | grep "^0 step"
    # sudo logs every command line of node02.
    commands=$(on node02 journalctl --all --identifier sudo)
    [[ $commands = *dial-stdio* && $commands != *SWMTKN* ]] || fail "a command line has the join token"
}

install_sh() { on "$1" sh -s -- "${@:2}" <"$NEW/install.sh"; } # host, arguments
install_signed() { install_sh "$@" --key /tmp/signer.pub; } # host, arguments

upgrade_stops_at_a_fault() {
    title "an upgrade stops at node01, which loses its VXLAN port with the restart"
    local host drop_in=/run/systemd/system/swarmnet.service.d/fault.conf rule="INPUT -p udp --dport 4789 -j DROP"
    printf '[Service]\nExecStartPost=+iptables -I %s\n' "$rule" | on node01 sh -c "mkdir -p ${drop_in%/*}; cat >$drop_in"
    refuses "stopped at root@node01" "${SETUP[@]}" --from "$NEW" --wait 20 "${TARGETS[@]}"
    refuses "an upgrade needs a healthy swarm" "${SETUP[@]}" --from "$NEW" "${TARGETS[@]}"
    "${SETUP[@]}" --from "$NEW" --ignore-faults --dry-run "${TARGETS[@]}" | grep "^1 step"
    runs master "$NEW"
    runs node02 "$OLD"
    on node01 sh -c "rm -r ${drop_in%/*}; systemctl daemon-reload; iptables -D $rule"
    refuses "which is newer than" "${SETUP[@]}" --from "$OLD" "${TARGETS[@]}"
    for host in master node01; do
        install_signed $host --force $URL/old >/dev/null
        on $host swarmnet status --wait 60 >/dev/null
        runs $host "$OLD"
    done
}

upgrade_loses_no_request() {
    title "an upgrade under load"
    local host before
    for host in "${HOSTS[@]}"; do import_page "$host"; done
    on master docker service create --quiet --no-resolve-image --name web --replicas 3 --stop-signal KILL --publish 8080:80 \
        --label swarmnet.api=read page
    wait_for "every node answers" all_answer
    before=$(containers)
    with_visitors run_setup_block "$NEW" "$(block docs/guides/upgrade.md "tar -xzf swarmnet_")"
    [ "$(containers)" = "$before" ] || fail "a container was started again"
    for host in "${HOSTS[@]}"; do runs "$host" "$NEW"; done
}

# shellcheck disable=SC2016 # the host expands it
task_socket_answers() {
    on node02 sh -c 'docker -H "unix:///proc/$(docker inspect -f {{.State.Pid}} "$(docker ps -q)")/root/var/run/docker.sock" service ls'
}

tasks_are_reached_under_the_unit() {
    title "a task's API socket, a capture and port forwarding under the limits of the unit"
    task_socket_answers
    ! on node02 grep /api /proc/1/mountinfo || fail "systemd has not kept the socket in the upgrade"
    on node02 sh -c 'systemctl stop swarmnet; systemctl start swarmnet'
    wait_for "the task's socket answers after a stop" task_socket_answers
    on node02 grep /api /proc/1/mountinfo
    on master swarmnet debug capture web --duration 2s
    printf 'GET /hostname HTTP/1.0\r\n\r\n' | on master swarmnet port forward --stdio web 80 | grep " 200 "
}

purge() { on "$1" sh -c 'docker swarm leave --force && apt-get purge --yes swarmnet' >/dev/null 2>&1; }

# Ends a setup of two hosts and its SSH connections when a command succeeds.
interrupt_when() {
    local pid
    "${SETUP[@]}" --from "$NEW" "${TARGETS[@]:0:2}" >"$ADMIN/log" 2>&1 &
    pid=$!
    timeout "$DEADLINE" bash -c 'until "$@" 2>/dev/null; do sleep 0.01; done' - "$@"
    kill -INT $pid
    ! wait $pid || fail "the interrupted setup has succeeded"
    cat "$ADMIN/log"
    grep --quiet interrupted "$ADMIN/log"
}

interrupted_setup_goes_on() {
    title "setup is interrupted while dpkg works, and in a join; then it gets a third host"
    local host
    for host in "${HOSTS[@]}"; do purge "$host"; done
    interrupt_when test -e "$DISKS/node01/usr/bin/swarmnet"
    interrupt_when grep --quiet "join as" "$ADMIN/log"
    "${SETUP[@]}" --from "$NEW" "${TARGETS[@]:0:2}"
    has_managers 1
    "${SETUP[@]}" --from "$NEW" --managers 3 "${TARGETS[@]}"
    three_ready
    has_managers 3
}

# Debian's rpm knows nothing of the installed libraries and programs.
provide_rpm_dependencies() {
    printf '%s\n' 'Name: base' 'Version: 1' 'Release: 1' 'Summary: -' 'License: -' 'BuildArch: noarch' \
        'Provides: /bin/sh, glibc = 2.34, libgcc_s.so.1()(64bit), iptables, nftables, systemd' %description %files >"$ADMIN/base.spec"
    rpmbuild -bb --quiet --define "_topdir $ADMIN" "$ADMIN/base.spec"
    on node02 sh -c 'cat >/tmp/base.rpm; rpm --install /tmp/base.rpm' <"$ADMIN/RPMS/noarch/base-1-1.noarch.rpm"
}

install_upgrade_remove() { # format, commands that remove it
    title "install.sh with the $1 file"
    refuses "does not match SHA256SUMS" install_signed node02 --format "$1" $URL/damaged
    is_untouched node02
    install_signed node02 --format "$1" $URL/old
    on node02 sh -c 'echo "# mine" >>/etc/swarmnet/swarmnet.toml; docker swarm init --advertise-addr eth1' >/dev/null
    refuses "does not match SHA256SUMS" install_signed node02 $URL/damaged
    runs node02 "$OLD"
    install_signed node02 $URL/new
    runs node02 "$NEW"
    install_signed node02 $URL/new | grep "installed already"
    on node02 sh -ec 'grep mine /etc/swarmnet/swarmnet.toml; systemctl is-enabled swarmnet; swarmnet status --wait 30; docker swarm leave --force'
    reads node02 "$2"
    is_untouched node02
}

every_format_installs() {
    purge node02
    refuses "add --key" install_sh node02 --force $URL/new
    on node02 sh -c 'cat >/tmp/tls.pem' <"$ADMIN/tls.pem"
    refuses 'Protocol "http"' on node02 env CURL_CA_BUNDLE=/tmp/tls.pem sh -s -- $REDIRECTING_URL <"$NEW/install.sh"
    tar --create --directory "$NEW" SHA256SUMS SHA256SUMS.sig | on node02 tar --extract --directory /tmp
    refuses "which was not checked" install_sh node02 /tmp
    refuses "is not signed by" install_sh node02 --key /etc/ssh/ssh_host_ed25519_key.pub $URL/new
    refuses "name the folder or the URL" install_sh node02
    provide_rpm_dependencies
    install_upgrade_remove deb "apt-get purge swarmnet"
    install_upgrade_remove rpm "$(block docs/guides/uninstall.md "rpm --erase swarmnet")"
    install_upgrade_remove tar "$(block docs/guides/uninstall.md "systemctl disable --now")"
}

docker_swarm_is_left_to_move() {
    title "a Docker swarm, on a host without nft"
    on node02 docker swarm init --advertise-addr eth1 >/dev/null
    refuses "swarmnet migrate" "${SETUP[@]}" --from "$NEW" vagrant@node02
    on node02 dpkg --remove nftables
    install_signed node02 $URL/new
    on node02 swarmnet migrate --check
}

test_setup() {
    prepare_admin
    refusals_change_nothing
    fresh_hosts_become_a_swarm
    upgrade_stops_at_a_fault
    upgrade_loses_no_request
    tasks_are_reached_under_the_unit
    interrupted_setup_goes_on
    every_format_installs
    docker_swarm_is_left_to_move
}
