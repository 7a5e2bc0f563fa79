# shellcheck shell=bash
# Part of test.sh: the real ufw and firewalld on node01, while the service `webserver` has the port 8080.

is_open() { page node01 >/dev/null; }
is_closed() { ! is_open; }

reboot_node01() {
    on node01 systemctl reboot
    # shellcheck disable=SC2154 # test.sh declares it
    wait "${process[node01]}" || true
    boot node01
    wait_for "three nodes are ready" three_ready
}

# Checks that a firewall decides on the port: at once, after a reload, without the daemon, and after a boot.
decides_on_port() { # command lines that open the port, close it, and reload the rules
    wait_for "the default policy closes the port" is_closed
    wait_for "the node itself is served" on node01 curl --silent --fail --output /dev/null localhost:8080/hostname
    page node02 >/dev/null
    reads node01 "$1"
    wait_for "the rule opens the port" is_open
    reads node01 "$3"
    is_open

    on node01 systemctl stop swarmnet.socket swarmnet-plugin.socket swarmnet
    reads node01 "$2; $3"
    is_closed
    reads node01 "$1; $3"
    is_open
    on node01 systemctl start swarmnet.socket swarmnet-plugin.socket swarmnet

    reboot_node01
    wait_for "the port is open after a boot" is_open
    reads node01 "$2"
    reboot_node01
    wait_for "the node itself is served" on node01 curl --silent --fail --output /dev/null localhost:8080/hostname
    is_closed
}

calls_out() { on node01 docker exec "$(on node01 docker ps --quiet --filter name=caller)" /bin/busybox ping -c 1 -W 3 10.20.20.1; }

test_firewalls() {
    local host open_ports port='--zone=external --permanent'
    printf '\n== ufw lets the servers reach each other, as the documentation says, and decides on a published port\n'
    open_ports=$(block docs/concepts/firewall.md "ufw allow proto tcp from 10.0.0.0/24 to any port 2377")
    for host in master node01; do # node02 is to be as before: ufw leaves its chains
        reads "$host" "${open_ports//10.0.0./10.20.20.}"
        on "$host" ufw allow 22/tcp # this test comes by ssh
        reads "$host" "ufw --force enable"
    done
    wait_for "three nodes are ready" three_ready
    on master swarmnet connectivity test
    decides_on_port "ufw allow 8080/tcp" "ufw delete allow 8080/tcp" "ufw reload"
    for host in master node01; do on "$host" ufw disable; done
    wait_for "every node answers" all_answer

    printf '\n== firewalld, with the network card in another zone, decides too, and lets containers reach the outside\n'
    on node01 apt-get install --yes --no-install-recommends --no-download firewalld
    reads node01 "firewall-cmd $port --change-interface=eth1
        firewall-cmd $port --add-port=2377/tcp --add-port=4789/udp; firewall-cmd --reload"
    decides_on_port "firewall-cmd $port --add-port=8080/tcp; firewall-cmd --reload" \
        "firewall-cmd $port --remove-port=8080/tcp" "firewall-cmd --reload"
    user master 'docker network create --driver overlay calls'
    user master 'docker service create --quiet --name caller --mode global --network calls page'
    wait_for "a container reaches the outside" calls_out
    on node01 systemctl disable --now firewalld
    user master 'docker service rm caller'
    wait_for "the container of the service is gone" is_gone caller
    user master 'docker network rm calls'
}
