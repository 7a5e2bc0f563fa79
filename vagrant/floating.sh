# shellcheck shell=bash
# A floating address and a policy on an encrypted network, through an upgrade from the last release and a
# power cut; a part of test.sh, after encryption.sh.
# An emulated machine stalls, so the address may move at any time, and no step judges the time of a move.

FLOATING=10.20.20.200
GUARDED_STACK='
version: "3.8"
services:
  web:
    image: page
    networks: [private]
    ports: ["8080:80"]
    deploy:
      placement: {constraints: [node.hostname == master]}
      labels:
        swarmnet.policy.allow: friend:80
        swarmnet.publish.floating: '$FLOATING'
        swarmnet.publish.floating.constraints: node.role==worker
  friend: &caller
    image: page
    networks: [private]
    deploy: {mode: global, placement: {constraints: [node.role == worker]}}
  stranger: *caller
networks:
  private:
    driver_opts:
      encrypted: ""
'

# Prints the path of a package with the program and the units of the last release.
previous_package() {
    local tree=$DISKS/previous commit
    commit=$(cat target/previous-release/commit)
    dpkg-deb --raw-extract "$PACKAGE" "$tree"
    cp target/previous-release/swarmnet "$tree/usr/bin"
    rm -r "$tree"/usr/lib/systemd/system/*
    git archive "$commit:packaging/systemd" | tar --extract --directory "$tree/usr/lib/systemd/system"
    dpkg-deb -Znone --build "$tree" >&2
    echo "$tree.deb"
}

asks_floating() { ip netns exec "$LAN" curl --silent --fail --max-time 30 "http://$FLOATING:8080/hostname?$SECRET" >/dev/null; }

calls_web() { # host, service
    # shellcheck disable=SC2016 # for the host's shell
    on "$1" sh -c 'docker exec "$(docker ps --quiet --filter "name=$0")" /bin/busybox timeout 20 /bin/busybox wget -qO - "$1"' \
        "guarded_$2" "http://web/hostname?$SECRET" 2>&1
}

is_refused() { # host
    local said
    ! said=$(calls_web "$1" stranger) || fail "the stranger on $1 has reached the service"
    [[ $said = *"Connection refused"* ]]
}

check_guarded() { # hosts of the callers
    local host
    wait_for "the floating address answers" asks_floating
    for host; do
        wait_for "the friend on $host is served" calls_web "$host" friend
        wait_for "the stranger on $host is refused" is_refused "$host"
    done
    check_wire
}

ask_until_enough() {
    until [ -e "$DISKS/enough" ]; do
        if asks_floating; then echo answered; else echo missed; fi
        sleep 0.2
    done >"$DISKS/requests"
}

upgrade_under_requests() {
    local host before client
    before=$(containers)
    ask_until_enough &
    client=$!
    for host in "${HOSTS[@]}"; do
        printf '\n== %s is upgraded\n' "$host"
        on "$host" sh -c 'cat >/tmp/swarmnet.deb' <"$PACKAGE"
        on "$host" bash -c "$(cat vagrant/provision/swarmnet.sh)" </dev/null
        wait_for "$host runs the new version" says "$(dpkg-deb --field "$PACKAGE" Version)" "$host" docker version
        wait_for "three nodes are ready" three_ready
        check_guarded node01 node02
    done
    touch "$DISKS/enough"
    wait $client
    sort "$DISKS/requests" | uniq --count
    [ "$(sort --unique "$DISKS/requests")" = answered ] || fail "a request was lost in the upgrade"
    [ "$(containers)" = "$before" ] || fail "a container was started again"
}

cut_power_of_holder() {
    local holder=node01 standby=node02
    # The last byte of a machine's MAC is that of its address.
    [[ $(ip -n "$LAN" neighbor show $FLOATING) = *:6e\ * ]] || holder=node02 standby=node01
    printf '\n== %s holds the address, and loses its power\n' $holder
    echo 1 >"$CGROUP/$holder/cgroup.kill"
    check_guarded $standby
    wait_for "the manager names the new holder" says "$FLOATING  *$standby" master swarmnet debug ingress
}

test_floating() {
    printf '\n== the last release serves a floating address, with a policy on an encrypted network\n'
    record_wire
    # An emulated machine loads the eBPF programs for longer than the managers wait for a daemon.
    on master docker swarm update --dispatcher-heartbeat 5m
    on master docker stack deploy --resolve-image never --compose-file - guarded <<<"$GUARDED_STACK"
    watch_network guarded_private
    check_guarded node01 node02
    upgrade_under_requests
    cut_power_of_holder
    end_recording
}
