/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * egress6.h: way out of tasks by IPv6 (path `egress6`). The host's stack routes and masquerades the packets.
 * They all pass swn-host, so no other device of the swarm needs IPv6.
 */
#ifndef SWN_EGRESS6_H
#define SWN_EGRESS6_H

#include "lib/count.h"
#include "lib/egress_source.h"
#include "lib/frag.h"
#include "lib/policy/egress.h"

/* Fills what the policy and the counters read of a packet. A hash stands for the destination. */
CHECKED_ONCE int describe_egress6(const struct pkt6 *h, struct pkt *p)
{
	const __be32 *dst;

	if (!h || !p)
		return 0;
	dst = h->ip.dst.word;
	*p = (struct pkt){
		.osrc = h->ip.src.word[3], .odst = dst[0] ^ dst[1] ^ dst[2] ^ dst[3], .id = fragment_id(h),
		.l4 = L3 + h->head, .len = sizeof(h->ip) + bpf_ntohs(h->ip.len), .random = sample_random(),
		.proto = h->proto == NEXT_ICMP6 ? IPPROTO_ICMP : h->proto, .tcp = h->tcp, .v6 = 1,
		.frag = is_later6(h) ? FRAG_LATER : h->fragment.offset ? FRAG_FIRST : FRAG_NONE,
	};
	if (h->proto == IPPROTO_TCP || h->proto == IPPROTO_UDP || h->proto == IPPROTO_SCTP) {
		p->sport = h->sport;
		p->dport = h->dport;
	}
	return ordered_frag_ports(p, VNI_HOST);
}

/* Sends a task's packet to the host's stack. */
static __noinline int egress6(struct __sk_buff *skb, const struct iface *ifc)
{
	struct traffic_key pair = { .vni = VNI_HOST, .src = ifc->addr };
	struct mesh_key port = { .gw_addr = ifc->addr, .proto = IPPROTO_TCP };
	struct pkt flow = {};
	struct pkt6 p;
	int rc;

	if (!parse6(skb, L3, &p))
		DROP(DROP_MALFORMED);
	if (is_multicast6(&p.ip.dst))
		DROP(DROP_MCAST_BCAST);
	if (gateway_twin(&p.ip.src) != ifc->addr)
		DROP(DROP_SPOOF_IP);
	if (ifc->flags & IFACE_INTERNAL || gateway_twin(&p.ip.dst))
		DROP(DROP_GW_ISOLATION);
	/* A client's flow was evicted: see `gw_egress`. */
	port.port = p.sport;
	if (p.proto == IPPROTO_TCP && table_lookup(mesh_local, &port))
		DROP(DROP_CT_INVALID);
	describe_egress6(&p, &flow);
	rc = enforce_egress(skb, ifc->endpoint_index, &flow, &p.ip.dst);
	if (rc) {
		rc = reject(skb, ifc, &flow, rc);
	} else {
		require_source_rules(skb, ifc, IFACE_SOURCE6);
		rc = to_host(skb);
	}
	count_traffic(skb, &pair, &flow);
	return rc;
}

/* Counts an IPv6 packet of the host's stack for a task, as `count_egress_reply` does. */
static __noinline int count_egress_reply6(struct __sk_buff *skb, __u32 ifindex)
{
	__u32 bytes = sampled_bytes(skb->len, sample_random(), 0);
	struct egress_key called = {};
	struct pkt6 p;

	if (!bytes || !parse6(skb, L3, &p))
		return 0;
	called.proto = p.proto == NEXT_ICMP6 ? IPPROTO_ICMP : p.proto;
	called.port = called_port(called.proto, p.sport);
	called.addr = p.ip.src;
	return add_egress_reply(&called, ifindex, bytes);
}

/* Sends a packet of the host's stack to the task with its destination address; PASS_ON for other addresses. */
static __noinline int ingress6(struct __sk_buff *skb)
{
	struct addr6 dst = {};
	struct iface *ifc;
	__u32 ifindex;
	__be32 task;

	bpf_skb_load_bytes(skb, L3 + offsetof(struct ip6, dst), &dst, sizeof(dst));
	task = gateway_twin(&dst);
	if (!task || task == bpf_htonl(SWN_DNAT_ADDR))
		return PASS_ON;
	ifindex = route_to(skb, in_dev(skb), bpf_htonl(SWN_MESH_SELF), task);
	ifc = table_lookup(ifaces, &ifindex);
	if (!ifc || !(ifc->flags & IFACE_IPV6) || ifc->addr != task)
		DROP(DROP_NO_ENDPOINT);
	count_egress_reply6(skb, ifindex);
	return to_peer(skb, ifindex, ifc->mac);
}

#endif /* SWN_EGRESS6_H */
