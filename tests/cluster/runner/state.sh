# shellcheck shell=sh
# Prints the state of a lab's host that could change the result of a later case, one fact a line.
# state.rs adds the objects of the engine and of the swarm.
# usage: sh -c "$(cat state.sh)" HOST
# Left out: ids and times, images, and the devices, routes and tables that swarmnet and the engine make at their first use.

ip -oneline address show scope global | awk '$2 !~ /^sw/ { print "address", $2, $4 }'
ip -oneline link | awk '$2 !~ /^sw/ { sub(/[@:].*/, "", $2); print "interface", $2, $4, $5 }'
{ ip -4 route; ip -6 route; } | awk '!/ dev sw|^throw .* scope link|^fe80::/ { sub(/ linkdown/, ""); print "route", $0 }'
ip xfrm policy
sysctl net.ipv4.ip_forward net.ipv6.conf.eth0.accept_ra
# The first node of an awkward lab filters its clients, so swarmnet enables this for good with its first IPv6 address.
tc filter show dev eth0 ingress | grep -q other_tool || sysctl net.ipv6.conf.all.forwarding
nft list tables | grep -vE ' (swarmnet.*|filter|nat|raw|mangle)$'
iptables -S DOCKER-USER 2>/dev/null | grep -e DROP -e REJECT
ss --no-header --listening --numeric --tcp | awk '{ print "listener", $4 }'
grep -s . /etc/swarmnet/* /etc/docker/lab.json /etc/resolv.conf /etc/hosts

[ "$0" != client ] || exit 0
curl --silent --head --unix-socket /run/docker.sock http://d/_ping | sed -n 's/^Server: \([A-Za-z]*\).*/docker.sock of \1/p'
