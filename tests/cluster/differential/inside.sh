#!/bin/sh
# Prints the view from inside a container, as lines `name = value`.
awk '{ sub(/,(rel|no)atime/, "", $6); print "mount " $5 " = " $6 }' /proc/self/mountinfo
tr '\0' '\n' </proc/1/environ | sed 's/^/env /; s/=/ = /'
sed 's/^/limit /; s/   */ = /' /proc/1/limits
grep -E '^(Umask|Uid|Gid|Groups|Cap|NoNewPrivs|Seccomp:)' /proc/1/status | sed 's/:/ = /'
echo "command = $(tr '\0' ' ' </proc/1/cmdline)"
echo "directory = $(pwd)"
for file in /proc/1/oom_score_adj /proc/sys/net/core/somaxconn /proc/sys/net/ipv4/ip_unprivileged_port_start \
    /proc/sys/net/ipv4/ping_group_range /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/lo/disable_ipv6; do
    echo "$file = $(cat "$file")"
done
for file in /etc/hosts /etc/hostname /etc/resolv.conf; do
    grep '^[^#]' "$file" | sed "s|^|$file |"
done
stat -c 'mode %n = %a %u:%g' /etc/hosts /etc/hostname /etc/resolv.conf /run/secrets /run/secrets/* /files/* /mnt/*
for file in /run/secrets/* /files/*; do
    [ ! -f "$file" ] || echo "output of $file = $("$file" 2>&1)"
done
# Docker numbers the overlay interfaces of a task in a random order.
ip -4 -o address | awk '$4 ~ /^10\.77\./ { print $2, $4 }' | while read -r interface address; do
    echo "interface with $address = ${interface%?} $(cat "/sys/class/net/$interface/mtu" \
        "/proc/sys/net/ipv4/conf/$interface/arp_announce" | xargs)"
done
egress=$(ip route | awk '/^default/ { print $5 }')
echo "egress interface = ${egress%?}, MTU $(cat "/sys/class/net/$egress/mtu")"
echo "own address = $(timeout 2 hostname -i | sed 's/^10\.77\..*/on an overlay/')"
for name in peer tasks.peer peer.front nickname; do
    echo "DNS $name = $(timeout 2 nslookup -type=a "$name." | grep -c '^Name:')" &
done
echo "egress = $(ping -c 1 -W 2 10.20.20.50 | grep -c ttl=)"
wait
