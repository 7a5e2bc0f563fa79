/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * egress6.h: way out of tasks by IPv6 (path `egress6`). The host's stack routes and masquerades the packets.
 * They all pass swn-host, so no other device of the swarm needs IPv6.
 */
#ifndef SWN_EGRESS6_H
#define SWN_EGRESS6_H

#include "lib/count.h"
#include "lib/ipv6/packet6.h"

/* Sends a task's packet to the host's stack. */
static __noinline int egress6(struct __sk_buff *skb, const struct iface *ifc)
{
	struct traffic_key pair = { .vni = VNI_HOST, .src = ifc->addr };
	struct mesh_key port = { .gw_addr = ifc->addr, .proto = IPPROTO_TCP };
	struct conf *c = the_conf();
	struct pkt6 p;

	if (!c || !parse6(skb, L3, &p))
		DROP(DROP_MALFORMED);
	if (is_multicast6(&p.ip.dst))
		DROP(DROP_MCAST_BCAST);
	if (gateway_twin(&p.ip.src) != ifc->addr)
		DROP(DROP_SPOOF_IP);
	if (ifc->flags & IFACE_INTERNAL || gateway_twin(&p.ip.dst))
		DROP(DROP_GW_ISOLATION);
	/* A visitor's flow was evicted: see `gw_egress`. */
	port.port = p.sport;
	if (p.proto == IPPROTO_TCP && bpf_map_lookup_elem(&mesh_local, &port))
		DROP(DROP_CT_INVALID);
	count_traffic(skb, &pair, (p.tcp & (TCP_SYN | TCP_ACK)) == TCP_SYN);
	return to_host(skb, c->host_mac);
}

/* Sends a packet of the host's stack to the task with its destination address. */
static __noinline int ingress6(struct __sk_buff *skb)
{
	struct addr6 dst = {};
	struct iface *ifc;
	__u32 ifindex;
	__be32 task;

	bpf_skb_load_bytes(skb, L3 + offsetof(struct ip6, dst), &dst, sizeof(dst));
	task = gateway_twin(&dst);
	if (!task)
		DROP(DROP_IPV6_OFF);
	ifindex = route_to(skb, in_dev(skb), bpf_htonl(SWN_MESH_SELF), task);
	ifc = bpf_map_lookup_elem(&ifaces, &ifindex);
	if (!ifc || !(ifc->flags & IFACE_IPV6) || ifc->addr != task)
		DROP(DROP_NO_ENDPOINT);
	return to_peer(skb, ifindex, ifc->mac);
}

#endif /* SWN_EGRESS6_H */
