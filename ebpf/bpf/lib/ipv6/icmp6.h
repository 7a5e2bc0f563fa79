/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* icmp6.h: generated IPv6 packets for a task: neighbour advertisements, resets and ICMPv6 errors. */
#ifndef SWN_ICMP6_H
#define SWN_ICMP6_H

#include "lib/ipv6/overlay6.h"

enum { ND_ROUTER_SOLICIT = 133, ND_SOLICIT = 135, ND_ADVERT = 136, ND_REDIRECT = 137 };

#define ND_HOPS 255
#define ND_SOLICITED_OVERRIDE 0x6000
#define ND_TARGET_MAC 2
#define QUOTE6_MIN 48 /* IP header and 8 bytes */
#define QUOTE6_MAX 56 /* with a fragment header */

/* Neighbour solicitation or advertisement (RFC 4861). */
struct neighbor6 {
	struct ip6 ip;
	struct icmp icmp;
	struct addr6 target;
	__u8 option, option_len;
	__u8 mac[6];
};

struct rst6 {
	struct ip6 ip;
	struct tcphdr tcp;
};

struct unreach6 {
	struct ip6 ip;
	struct icmp icmp;
	__u8 quote[QUOTE6_MAX];
};

/* Turns the header of a packet into that of its answer. */
static __always_inline void turn_around(struct ip6 *ip, __u8 next, __u16 len)
{
	struct addr6 sender = ip->src;

	ip->first = bpf_htonl(6 << 28);
	ip->len = bpf_htons(len);
	ip->next = next;
	ip->hops = ND_HOPS;
	ip->src = ip->dst;
	ip->dst = sender;
}

/* True for the messages of neighbour discovery, which never reach another task. */
static __noinline int is_discovery(struct __sk_buff *skb)
{
	__u8 next = 0, type = 0;

	bpf_skb_load_bytes(skb, L3 + offsetof(struct ip6, next), &next, 1);
	bpf_skb_load_bytes(skb, L3 + sizeof(struct ip6), &type, 1);
	return next == NEXT_ICMP6 && type >= ND_ROUTER_SOLICIT && type <= ND_REDIRECT;
}

/* Fills the MAC of a task's neighbour; returns 0 if there is no such neighbour. */
static __always_inline int find_neighbor(const struct iface *ifc, const struct vni *net, struct neighbor6 *n)
{
	__be32 twin;

	if (!net) {
		__builtin_memcpy(n->mac, vmac, sizeof(vmac));
		return gateway_twin(&n->target) == bpf_htonl(SWN_NEXT_HOP);
	}
	twin = twin_of(net, &n->target);
	__builtin_memcpy(n->mac + 2, &twin, 4);
	return twin && twin != ifc->addr;
}

/* Replaces a solicitation by the advertisement of `n->mac`; returns 0 or a drop reason. */
static __always_inline int make_advertisement(struct __sk_buff *skb, struct neighbor6 *n, __u16 flags)
{
	n->ip.dst = n->target;
	turn_around(&n->ip, NEXT_ICMP6, sizeof(*n) - sizeof(n->ip));
	n->icmp = (struct icmp){ .type = ND_ADVERT, .id = bpf_htons(flags) };
	n->icmp.check = ~fold(pseudo_sum6(&n->ip) + sum_of(&n->icmp, sizeof(*n) - sizeof(n->ip)));
	return replace_packet(skb, n, sizeof(*n));
}

/* Answers a neighbour solicitation in place, as arp.h answers ARP. */
static __noinline int advertise_neighbor(struct __sk_buff *skb, const struct iface *ifc)
{
	struct neighbor6 n = { .option = ND_TARGET_MAC, .option_len = 1, .mac = { 0x02, 0x42 } };
	struct vni *net = dual_stack(ifc->vni);

	if (!net && !(ifc->flags & IFACE_IPV6))
		DROP(DROP_IPV6_OFF);
	/* Without a source, a task checks that its own address is free. */
	if (bpf_skb_load_bytes(skb, L3, &n, offsetof(struct neighbor6, option)) || n.icmp.type != ND_SOLICIT ||
	    !n.ip.src.word[0])
		DROP(DROP_MCAST_BCAST);
	if (!find_neighbor(ifc, net, &n))
		DROP(DROP_ARP_UNKNOWN);
	if (make_advertisement(skb, &n, ND_SOLICITED_OVERRIDE))
		DROP(DROP_HELPER_FAILED);
	return send_back(skb, ifc->mac, n.mac);
}

/* Replaces a TCP segment by its reset; returns 0 or a drop reason. */
static __noinline int make_rst6(struct __sk_buff *skb, const struct pkt *p)
{
	struct rst6 *r = SCRATCH(SCRATCH_LEAF, struct rst6);
	struct tcphdr t;

	if (!r)
		return DROP_HELPER_FAILED;
	if (bpf_skb_load_bytes(skb, L3, &r->ip, sizeof(r->ip)) || bpf_skb_load_bytes(skb, p->l4, &t, sizeof(t)))
		return DROP_MALFORMED;
	turn_around(&r->ip, IPPROTO_TCP, sizeof(r->tcp));
	fill_rst(&r->tcp, &t, p);
	if (is_partial(skb, p->l4 + 16))
		r->tcp.check = fold(pseudo_sum6(&r->ip));
	else
		r->tcp.check = ~fold(pseudo_sum6(&r->ip) + sum_of(&r->tcp, sizeof(r->tcp)));
	return replace_packet(skb, r, sizeof(*r));
}

/* Replaces a packet by the error "too big" or, without `mtu`, "port unreachable"; returns 0 or a drop reason. */
static __noinline int make_unreach6(struct __sk_buff *skb, const struct pkt *p, __u32 mtu)
{
	__u64 quote = p->l4 > L3 + sizeof(struct ip6) ? QUOTE6_MAX : QUOTE6_MIN;
	struct unreach6 *u = SCRATCH(SCRATCH_LEAF, struct unreach6);

	if (!u)
		return DROP_HELPER_FAILED;
	__builtin_memset(u, 0, sizeof(*u));
	if (!is_within(&quote, QUOTE6_MIN, QUOTE6_MAX) || bpf_skb_load_bytes(skb, L3, u->quote, quote))
		return DROP_MALFORMED;
	__builtin_memcpy(&u->ip, u->quote, sizeof(u->ip));
	turn_around(&u->ip, NEXT_ICMP6, sizeof(u->icmp) + quote);
	if (mtu)
		fill_too_big(&u->icmp, mtu);
	else
		fill_unreach6(&u->icmp, UNREACH6_PORT);
	u->icmp.check = ~fold(pseudo_sum6(&u->ip) + sum_of(&u->icmp, sizeof(*u) - sizeof(u->ip)));
	return replace_packet(skb, u, offsetof(struct unreach6, quote) + quote);
}

/*
 * Refuses a task's packet of either IP version, as `answer` does. TCP gets a reset if its endpoint is
 * gone; `mtu` goes with the reason TOO_BIG.
 */
static __always_inline int refuse_on_overlay(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p,
					     __u32 reason, __u32 mtu)
{
	int rc, resets = reason == DROP_ENDPOINT_GONE;

	if (!p->v6)
		return answer(skb, p, reason, resets, mtu);
	if (!may_answer(p, reason))
		DROP(reason);
	count_drop(skb, reason);
	rc = resets && p->proto == IPPROTO_TCP ? make_rst6(skb, p) : make_unreach6(skb, p, mtu);
	if (rc)
		DROP(rc);
	return send_back(skb, ifc->mac, vmac);
}

#endif /* SWN_ICMP6_H */
