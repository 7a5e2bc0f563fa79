# shellcheck shell=bash
# Reboots and engine restarts under load; a part of test.sh. No request through another node may fail.

# True if three different tasks answer through each host.
all_tasks_answer() {
    local host
    for host in "${HOSTS[@]}"; do
        [ "$(for _ in {1..20}; do page "$host" || true; done | sort --unique | wc -l)" = 3 ] || return 1
    done
}

reboot_host() {
    on "$1" systemctl reboot
    # shellcheck disable=SC2154 # test.sh declares it
    wait "${process[$1]}" || true
    boot "$1"
}

# The engine's unit allows only three starts a minute.
restart_engine() { on "$1" sh -ec 'systemctl reset-failed docker; systemctl restart docker'; }

under_load() { # function, host
    local host visitors missed others=()
    for host in "${HOSTS[@]}"; do [ "$host" = "$2" ] || others+=("$host"); done
    rm -f "$DISKS/enough"
    visit "${others[@]}" &
    visitors=$!
    "$@"
    wait_for "three nodes are ready" three_ready
    wait_for "all tasks answer again" all_tasks_answer
    touch "$DISKS/enough"
    wait $visitors
    missed=$(grep -c missed "$DISKS/visits" || true)
    echo "$*: $missed of $(wc -l <"$DISKS/visits") requests failed"
    [ "$missed" = 0 ] && [ -s "$DISKS/visits" ]
}

# Installs a unit with the name of a VPN's unit. While it is stopped, the host reaches no other node.
add_vpn() { # host, unit
    on "$1" tee "/etc/systemd/system/${2/@*/@}.service" >/dev/null <<'END'
[Unit]
After=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip link set eth1 up
ExecStop=ip link set eth1 down
ExecStopPost=-sh -c 'systemctl is-active swarmnet.service >/root/daemon-at-vpn-stop'
[Install]
WantedBy=multi-user.target
END
    on "$1" systemctl enable --now "$2"
}

test_reboots() {
    local target
    user master 'docker service create --quiet --name webserver --mode global --init --publish 8080:80 page'
    wait_for "all tasks answer" all_tasks_answer
    add_vpn node01 wg-quick@wg0
    add_vpn node02 tailscaled
    for target in "${HOSTS[@]}"; do under_load reboot_host "$target"; done
    for target in node01 node02; do on "$target" grep -x inactive /root/daemon-at-vpn-stop; done
    for target in "${HOSTS[@]}"; do under_load restart_engine "$target"; done
    on node01 sh -c 'echo "{\"live-restore\": true}" >/etc/docker/daemon.json; systemctl restart docker'
    wait_for "all tasks answer" all_tasks_answer
    under_load restart_engine node01
}
