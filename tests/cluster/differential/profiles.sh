# shellcheck shell=sh
# Host profiles of the differential test, and the calls that are compared under each. Each builds on those before it.
# usage, on a host of the lab: PACKAGES=FOLDER sh -e profiles.sh FUNCTION
# Ports of the manager's host: 8081 of a service, 8082 of a Compose project, 8090 of a program.

unset DOCKER_HOST
export PYTHONDONTWRITEBYTECODE=1
NODE=10.20.20.100 PRIVATE=10.20.20.50 PUBLIC=203.0.113.7

tunnel() { # own address in the VPN, other host
    socat "TUN:$1/24,tun-name=vpn0,iff-no-pi,up" "UDP-DATAGRAM:$2:1194,bind=:1194" >/dev/null 2>&1 </dev/null &
}

prepare_client() {
    ip address add $PUBLIC/32 dev eth0
    tunnel 100.64.0.2 $NODE
}

prepare_master() { ip route add $PUBLIC via $PRIVATE; }

compose() {
    echo "services: {app: {image: whoami, container_name: alone, ports: ['8082:80']}}" |
        "${PACKAGES:?}/docker-compose/usr/libexec/docker/cli-plugins/docker-compose" -p beside -f - up --detach
}

snat() {
    ip address add 10.20.20.101/24 dev eth0
    iptables -t nat -I POSTROUTING -s 172.16.0.0/12 -o eth0 -j SNAT --to-source 10.20.20.101
}

vpn() { tunnel 100.64.0.1 $PRIVATE; }

nftables() {
    nft -f - <<END
table inet own {
    chain in {
        type filter hook input priority 0; policy drop
        ct state established,related accept
        iifname "lo" accept
        ip saddr 10.20.20.0/24 accept
    }
    chain through {
        type filter hook forward priority 0; policy drop
        ct state vmap { established : accept, related : accept, invalid : drop }
    }
}
END
}

nftables_for_docker() {
    nft add rule inet own through ip saddr != $PUBLIC ct status dnat accept
    nft add rule inet own through ip saddr 172.16.0.0/12 accept
}

fail2ba_client() {
    PYTHONPATH=$PACKAGES/fail2ban/usr/lib/python3/dist-packages "$PACKAGES/fail2ban/usr/bin/fail2ban-client" \
        -c /run/fail2ban "$@" </dev/null
}

fail2ban() {
    nft delete table inet own
    cp -r "$PACKAGES/fail2ban/etc/fail2ban" /run/
    cd /run/fail2ban || exit
    rm jail.d/*
    printf '%s\n' '[DEFAULT]' 'logtarget = /run/fail2ban/log' 'dbfile = None' >fail2ban.local
    printf '%s\n' '[web]' 'enabled = true' 'backend = polling' 'filter =' 'failregex = wrong password from <ADDR>' \
        'logpath = /run/web.log' 'maxretry = 1' 'banaction = iptables-allports' 'chain = DOCKER-USER' >jail.local
    echo "$(date '+%F %T') wrong password from $PUBLIC" >/run/web.log
    fail2ba_client start
}

fail2ban_ends() { fail2ba_client stop; }

ufw() { PYTHONPATH=/run/ufw/usr/lib/python3/dist-packages /run/ufw/usr/sbin/ufw --rootdir=/run/ufw --datadir=/run/ufw "$@"; }

# Private sources pass; others reach a container only by `ufw route allow`.
ufw_docker() {
    cp -a "$PACKAGES/ufw" /run/
    cd /run/ufw || exit
    cp usr/share/ufw/iptables/*.rules usr/share/ufw/ufw.conf etc/ufw/
    cat >>etc/ufw/after.rules <<END
*filter
:ufw-user-forward - [0:0]
:DOCKER-USER - [0:0]
-A DOCKER-USER -j ufw-user-forward
-A DOCKER-USER -s 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -j RETURN
-A DOCKER-USER -d 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -p tcp --syn -j DROP
COMMIT
END
    ufw allow from 10.20.20.0/24
    ufw --force enable
}

ufw_allows() {
    ufw route allow proto tcp from any to any port 80
    ufw reload
}

# Prints the source address that the callee sees.
call() { # name, address and port, curl with a prefix or options
    name=$1 to=$2
    shift 2
    seen=$("$@" -sm 2 "http://$to/" | sed -n 's/^Remote: \(.*\):.*/\1/p')
    echo "$name = ${seen:-none}"
}

call_node() { # caller, address of the node, curl
    caller=$1 node=$2
    shift 2
    call "$caller to service" "$node:8081" "$@" &
    call "$caller to Compose's port" "$node:8082" "$@" &
    call "$caller to node" "$node:8090" "$@" &
}

call_all() { # caller, curl
    caller=$1
    shift
    call_node "$caller" $NODE "$@"
    call "$caller to outside" $PUBLIC:8090 "$@" &
    call "$caller to VPN" 100.64.0.2:8090 "$@" &
    call "$caller to Compose's address" "$alone:80" "$@" &
}

calls_of_client() {
    call_node "private client" $NODE curl --interface $PRIVATE
    call_node "public client" $NODE curl --interface $PUBLIC
    call_node "VPN client" 100.64.0.1 curl
    wait
}

pid_of() { docker inspect --format '{{.State.Pid}}' "$(docker ps --quiet --filter "name=$1")"; }

calls_of_master() {
    alone=$(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' alone)
    call_all node curl
    call_all task nsenter --net --target "$(pid_of web)" curl
    call_all container nsenter --net --target "$(pid_of alone)" curl
    wait
}

"$1"
