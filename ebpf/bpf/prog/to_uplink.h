/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * to_uplink.h: program at the egress of an uplink. It runs after all NAT rules, and records the
 * connections that leave with a published port as their source, so that their replies are no clients.
 * A node needs it only for UDP and SCTP ports, and while clients pass netfilter.
 */
#ifndef SWN_TO_UPLINK_H
#define SWN_TO_UPLINK_H

#include "lib/floating/address.h"
#include "lib/host_sockets.h"
#include "lib/ipv6/packet6.h"

/* Reads at an offset from the IP header, so the device may have any framing; returns 0 on success. */
static __always_inline int load_from_ip(struct __sk_buff *skb, __u32 offset, void *to, __u32 len)
{
	return bpf_skb_load_bytes_relative(skb, offset, to, len, BPF_HDR_START_NET);
}

/* Reads the L4 header; true if the packet may open or reset a connection. */
static __always_inline int opens_or_resets(struct __sk_buff *skb, __u32 l4, __u8 proto, struct l4_start *head)
{
	struct conf *c;

	if (proto == IPPROTO_TCP)
		return !load_from_ip(skb, l4, head, sizeof(*head)) && head->tcp & (TCP_SYN | TCP_RST);
	if (proto != IPPROTO_UDP && proto != IPPROTO_SCTP)
		return 0;
	c = the_conf();
	return c && !load_from_ip(skb, l4, head, offsetof(struct l4_start, seq)) && head->dport != c->vxlan_port;
}

/* Handles a packet from a published port at the address `own`. */
static __noinline int from_published_port(struct __sk_buff *skb, __be32 own, __be32 peer, __u8 proto,
					  const struct l4_start *head)
{
	struct ct_key k = {
		.src = peer, .dst = own, .sport = head->dport, .dport = head->sport, .proto = proto, .dir = CT_ENTRY_FWD,
	};
	struct ct_val *flow;

	if (!(head->tcp & TCP_RST)) {
		open_of_stack(&k, head->tcp);
		return PASS_ON;
	}
	/* After `nft flush ruleset`, the host's stack gets the client's segments until the table is back. */
	flow = ct_find(&k);
	if (flow && !ct_has_ended(flow) && flow->flags & CT_NETFILTER && !skb->ingress_ifindex)
		DROP(DROP_CT_INVALID);
	return PASS_ON;
}

static __always_inline int outgoing4(struct __sk_buff *skb)
{
	struct l4_start head = {};
	struct iphdr ip;

	if (load_from_ip(skb, 0, &ip, sizeof(ip)) || ip.frag_off & bpf_htons(0x1fff) ||
	    !opens_or_resets(skb, ip.ihl * 4, ip.protocol, &head))
		return PASS_ON;
	if (!published_port(ip.saddr, head.sport, ip.protocol) || !is_served_address(&ip.saddr))
		return PASS_ON;
	return from_published_port(skb, ip.saddr, ip.daddr, ip.protocol, &head);
}

static __noinline int outgoing6(struct __sk_buff *skb)
{
	struct l4_start head = {};
	__u32 l4 = sizeof(struct ip6);
	struct pkt6 p;
	__be32 own;

	if (load_from_ip(skb, 0, &p, offsetof(struct pkt6, sport)))
		return PASS_ON;
	p.proto = p.ip.next;
	if (p.proto == NEXT_FRAGMENT && !is_later6(&p)) {
		p.proto = p.fragment.next;
		l4 += sizeof(p.fragment);
	}
	if (!opens_or_resets(skb, l4, p.proto, &head))
		return PASS_ON;
	own = own_alias(&p.ip.src) ?: floating_alias(&p.ip.src);
	if (!own || !published_port(own, head.sport, p.proto))
		return PASS_ON;
	return from_published_port(skb, own, client6_alias(&p.ip.dst), p.proto, &head);
}

SEC("classifier")
int sn_to_uplink(struct __sk_buff *skb)
{
	if (skb->protocol == bpf_htons(ETH_P_IP))
		return outgoing4(skb);
	return skb->protocol == bpf_htons(ETH_P_IPV6) ? outgoing6(skb) : PASS_ON;
}

#endif /* SWN_TO_UPLINK_H */
