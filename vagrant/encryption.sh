# Encrypted networks, and a swarm at public addresses, on three machines whose kernel has WireGuard; a part of test.sh.
# tcpdump records all packets between the machines. Every request has a known text in its address.

SECRET=canary-of-the-encrypted-network
PUBLIC=canary-of-the-clear-network
WIRE=$DISKS/wire.pcap
ETH1_SETTINGS=/etc/systemd/network/eth1.network.d
STACK='
version: "3.8"
services:
  web:
    image: page
    networks: [private]
    ports: ["8090:80"]
    deploy: {placement: {constraints: [node.hostname == node02]}}
  client:
    image: page
    networks: [private]
    command: [/bin/busybox, sh, -c, "while :; do /bin/busybox timeout 5 /bin/busybox wget -qO - http://web/hostname?'$SECRET'; /bin/busybox sleep 2; done"]
    deploy: {placement: {constraints: [node.hostname == node01]}}
networks:
  private:
    attachable: true
    driver_opts:
      encrypted: ""
'

fail() { echo "FAILED: $1" >&2; exit 1; }
asks() { ip netns exec $LAN curl --silent --fail --max-time 10 "http://${ADDRESS[$1]}:$2/hostname?$3" >/dev/null; } # host, port, text
says() { local text=$1; shift; grep --quiet -- "$text" <<<"$(on "$@" 2>&1)"; } # text, host, command
is_on_wire() { grep --quiet --text "$1" "$WIRE"; }
key_of() { on master swarmnet debug overlay -o json | on master jq --raw-output ".peers[] | select(.node == \"$1\") | .public_key"; }
has_other_key() { [[ $(key_of "$1") != @("$2"|null|) ]]; } # host, old key
has_no_tunnel() { ! on "$1" sh -c 'ip netns; ip link; ss -uln' | grep --quiet -E '^swarmnet|swn-wx|:7946'; }

# The private service answers visitors of every server, and a container that asks it by name.
is_served() {
    local host container
    for host in "${HOSTS[@]}"; do asks "$host" 8090 $SECRET || return 1; done
    container=$(on node01 docker ps --quiet --filter name=safe_client)
    [ -n "$container" ] && on node01 docker exec "$container" /bin/busybox timeout 10 /bin/busybox wget -qO - "http://web/hostname?$SECRET" >/dev/null
}

record_wire() {
    rm -f "$WIRE" "$WIRE.log"
    # The visitors come from 10.20.20.1; their way to a server is not encrypted.
    ip netns exec $LAN tcpdump --interface lan --packet-buffered --immediate-mode --buffer-size 262144 -Z root -w "$WIRE" not host 10.20.20.1 2>"$WIRE.log" &
    recorder=$!
    echo $recorder >"$CGROUP/master/cgroup.procs" # ends with the machines
    wait_for "tcpdump listens" grep --quiet --no-messages listening "$WIRE.log"
}

end_recording() {
    kill $recorder
    wait $recorder
    grep --line-regexp '0 packets dropped by kernel' "$WIRE.log" || fail "tcpdump has missed packets"
}

watch_network() { # encrypted network whose VXLAN `check_wire` looks for
    vni=$(on master docker network inspect "$1" --format '{{index .Options "com.docker.network.driver.overlay.vxlanid_list"}}')
}

check_wire() {
    ! is_on_wire $SECRET || fail "the text of an encrypted network is on the wire"
    # VXLAN headers of the mesh (networks 1 and 2) and of the encrypted network.
    local vxlan="udp dst port 4789 and (udp[12:4] = 256 or udp[12:4] = 512 or udp[12:4] = $((vni << 8)))"
    [ -z "$(tcpdump -r "$WIRE" -c 1 -n "$vxlan" 2>/dev/null)" ] || fail "VXLAN of an encrypted network is on the wire"
    echo "on the wire: $(tcpdump -r "$WIRE" -n 'udp port 7946' 2>/dev/null | wc -l) packets of WireGuard, no clear text"
}

deploy_encrypted_stack() {
    printf '\n== a stack file with an encrypted network\n'
    on master docker stack deploy --resolve-image never --compose-file - safe <<<"$STACK"
    watch_network safe_private
    wait_for "the stack answers" is_served
    on master docker run --rm --network safe_private page /bin/busybox wget -qO - "http://web/hostname?$SECRET"
    on master swarmnet debug trace safe_client safe_web:80 | grep "encrypted tunnel" || fail "the trace names no encrypted tunnel"
    on node01 swarmnet debug overlay | grep "encrypted: last handshake" || fail "no handshake is shown"
    on node01 swarmnet debug verify
    wait_for "the connectivity test passes" on master swarmnet connectivity test
}

kill_daemon_often() {
    printf '\n== the daemon of node02 is killed 20 times, at any moment of its start\n'
    local key round
    key=$(key_of node02)
    # Else the managers give up a server whose daemon does not come back within 15 seconds.
    on master docker swarm update --dispatcher-heartbeat 5m
    for round in $(seq 20); do
        on node02 sh -c "systemctl kill --signal KILL --kill-whom main swarmnet; sleep $((round % 4 * 3 + 2))"
        asks master 8090 $SECRET || fail "no answer after kill $round"
    done
    wait_for "three nodes are ready" three_ready
    [ "$(key_of node02)" = "$key" ] || fail "the key has changed"
    on master docker swarm update --dispatcher-heartbeat 5s
}

close_port_of_node01() {
    on node01 nft 'add table ip block; add chain ip block in { type filter hook input priority 0; }; add rule ip block in udp dport 7946 drop'
}

block_encryption_port() {
    printf '\n== a firewall on node01 blocks 7946/udp\n'
    close_port_of_node01
    wait_for "the status names the port" says "let 7946/udp pass" master swarmnet status
    on node01 nft flush ruleset
    wait_for "the stack answers" is_served
}

reboot_with_new_key() {
    printf '\n== node01 boots with a new key\n'
    local key
    key=$(key_of node01)
    on node01 systemctl reboot
    wait "${process[node01]}" || true
    boot node01
    wait_for "node01 has a new key" has_other_key node01 "$key"
    wait_for "the stack answers" is_served
}

remove_and_join_again() {
    printf '\n== node01 is removed while its container goes on asking, and joins again\n'
    local key
    key=$(key_of node01)
    on master docker node rm --force node01
    wait_for "node02 drops the key" says "peer remove $key" node02 journalctl --unit swarmnet
    on node01 docker swarm leave --force
    has_no_tunnel node01 || fail "the tunnel stays after docker swarm leave"
    user node01 "$join"
    wait_for "the stack answers" is_served
}

replace_ingress() { # option…
    wait_for "the network ingress is removed" on master sh -c 'yes | docker network rm ingress'
    wait_for "the network ingress is made" on master docker network create --driver overlay --ingress "$@" ingress
}

publish_on_node02() { # text
    on master docker service create --quiet --no-resolve-image --name plain --publish 8091:80 --constraint node.hostname==node02 page
    wait_for "the port answers on another server" asks master 8091 "$1"
    on master docker service rm plain
}

public_address() { echo "203.0.113.${ADDRESS[$1]##*.}"; } # host

add_public_address() { # host: also for its next boot
    on "$1" ip address add "$(public_address "$1")/24" dev eth1
    on "$1" mkdir $ETH1_SETTINGS
    printf '[Network]\nAddress=%s/24\n' "$(public_address "$1")" | on "$1" tee $ETH1_SETTINGS/public.conf >/dev/null
}

remove_public_address() { # host
    on "$1" rm -r $ETH1_SETTINGS
    on "$1" ip address del "$(public_address "$1")/24" dev eth1
}

leave_swarm() { local host; for host in node01 node02 master; do on "$host" docker swarm leave --force; done; }

begin_swarm() { # address of master; node02 joins, and `join` is the command for node01
    join=$(on master docker swarm init --advertise-addr "$1" | grep --only-matching 'docker swarm join --token.*')
    user node02 "$join"
}

check_public_wire() {
    ! is_on_wire $SECRET || fail "the text of a container or of a visitor is on the wire"
    # Only the calls of a manager to lost nodes are clear text: frames of kind 4 in network 3.
    local vxlan='udp dst port 4789 and not (udp[12:4] = 768 and udp[30] = 4)'
    [ -z "$(tcpdump -r "$WIRE" -c 1 -n "$vxlan" 2>/dev/null)" ] || fail "VXLAN is on the wire"
    [ -n "$(tcpdump -r "$WIRE" -c 1 -n 'udp port 7946' 2>/dev/null)" ] || fail "no WireGuard is on the wire"
}

join_with_closed_port() {
    printf '\n== node01 is refused while it blocks 7946/udp\n'
    local refusal
    close_port_of_node01
    ! refusal=$(user node01 "$join 2>&1") || fail "node01 has joined"
    echo "$refusal"
    [[ $refusal = *7946/udp*"network.encryption never"* ]] || fail "the refusal lacks the port or the setting"
    [ "$(on master docker node ls --quiet | wc -l)" = 2 ] || fail "the refused node is listed"
    on node01 nft delete table ip block
}

join_with_open_port() {
    printf '\n== node01 joins\n'
    user node01 "$join"
    wait_for "the stack answers" is_served
    wait_for "the connectivity test passes" on master swarmnet connectivity test
    ! says "not encrypted" master swarmnet status || fail "the status warns of clear text"
}

stop_daemon() {
    printf '\n== the daemon of node02 is stopped\n'
    on master docker swarm update --dispatcher-heartbeat 5m
    on node02 systemctl stop swarmnet.service swarmnet.socket swarmnet-plugin.socket
    wait_for "the stack answers" is_served
    on node02 systemctl start swarmnet
    wait_for "the connectivity test passes" on master swarmnet connectivity test
}

# Replaces the swarm with one whose nodes have public addresses, and none of whose networks is encrypted.
test_public_addresses() {
    printf '\n== a swarm at public addresses\n'
    local host step visitor
    leave_swarm
    for host in "${HOSTS[@]}"; do add_public_address "$host"; done
    record_wire
    begin_swarm "$(public_address master)"
    on master docker stack deploy --resolve-image never --compose-file - safe <<<"${STACK%%driver_opts:*}"
    wait_for "the port answers on another server" asks master 8090 $SECRET
    # This visitor meets node01 in the first moments after its join and its boot.
    while sleep 1; do asks node01 8090 $SECRET || true; done &
    visitor=$!
    echo $visitor >"$CGROUP/master/cgroup.procs" # ends with the machines
    for step in join_with_closed_port join_with_open_port reboot_with_new_key stop_daemon; do
        $step
        check_public_wire
    done
    kill $visitor
    wait $visitor || true
    end_recording
}

return_to_private_addresses() {
    printf '\n== a swarm at private addresses again\n'
    local host
    leave_swarm
    for host in "${HOSTS[@]}"; do remove_public_address "$host"; done
    begin_swarm "${ADDRESS[master]}"
    user node01 "$join"
    wait_for "three nodes are ready" three_ready
}

test_encrypted_networks() {
    local host step
    record_wire
    for host in "${HOSTS[@]}"; do has_no_tunnel "$host" || fail "$host has a tunnel that no network needs"; done
    for step in deploy_encrypted_stack kill_daemon_often block_encryption_port reboot_with_new_key remove_and_join_again; do
        $step
        check_wire
    done
    on master docker stack rm safe

    printf '\n== an encrypted network ingress encrypts the ports of all services\n'
    replace_ingress --opt encrypted
    publish_on_node02 $SECRET
    check_wire

    printf '\n== without encrypted networks, the tunnel goes, and the wire shows the text\n'
    replace_ingress
    for host in "${HOSTS[@]}"; do wait_for "$host has no tunnel" has_no_tunnel "$host"; done
    publish_on_node02 $PUBLIC
    wait_for "the text is on the wire" is_on_wire $PUBLIC
    end_recording
}

test_encryption() {
    [ "$PART" = public ] || test_encrypted_networks
    test_public_addresses
    [[ $PART != @(encryption|public) ]] || exit 0
    return_to_private_addresses
}
