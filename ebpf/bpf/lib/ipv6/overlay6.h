/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * overlay6.h: IPv6 on dual-stack overlays (path `overlay6`). An IPv6 address is the network's prefix with the
 * host part of an IPv4 address, its twin. Packets stay IPv6, but all maps are asked for the twins.
 */
#ifndef SWN_OVERLAY6_H
#define SWN_OVERLAY6_H

#include "lib/ipv6/packet6.h"

enum { ICMP6_ECHO = 128, ICMP6_ECHO_REPLY = 129 };

#define SRC_HOST_PART offsetof(struct ip6, src.word[3])
#define DST_HOST_PART offsetof(struct ip6, dst.word[3])

/* Returns the network `vni` if it has IPv6, else null. */
static __always_inline struct vni *dual_stack(__u32 vni)
{
	struct vni *net = table_lookup(vnis, &vni);

	return net && net->prefix.word[0] ? net : 0;
}

/* Returns the IPv4 twin of an address; 0 if it has none. The broadcast address is no twin. */
CHECKED_ONCE __u32 twin_of(const struct vni *net, const struct addr6 *addr)
{
	const __be32 *word, *prefix;

	if (!net || !addr)
		return 0;
	word = addr->word;
	prefix = net->prefix.word;
	if ((word[0] ^ prefix[0]) | (word[1] ^ prefix[1]) | (word[2] ^ prefix[2]) |
	    ((word[3] & net->mask) ^ prefix[3]) || (word[3] | net->mask) == 0xffffffff)
		return 0;
	return net->addr | (word[3] & ~net->mask);
}

/* Fills the flow of `p` from the headers `h` at `l3`. ICMPv6 counts as ICMP. */
static __always_inline void read_flow6(struct __sk_buff *skb, const struct vni *net, __u32 l3,
				       const struct pkt6 *h, struct pkt *p)
{
	__u8 type = icmp6_type(h);

	p->src = twin_of(net, &h->ip.src);
	p->dst = twin_of(net, &h->ip.dst);
	p->proto = h->proto == NEXT_ICMP6 ? IPPROTO_ICMP : h->proto;
	p->sport = 0;
	if (h->proto == NEXT_ICMP6 && (type == ICMP6_ECHO || type == ICMP6_ECHO_REPLY))
		bpf_skb_load_bytes(skb, l3 + h->head + offsetof(struct icmp, id), &p->sport, 2);
	p->dport = p->sport;
	if (h->proto == IPPROTO_TCP || h->proto == IPPROTO_UDP || h->proto == IPPROTO_SCTP) {
		p->sport = h->sport;
		p->dport = h->dport;
	}
}

/* Replaces the flow of the ICMPv6 error `p` by the quoted flow, reversed; returns 0 or a drop reason. */
static __noinline int read_quoted6(struct __sk_buff *skb, const struct vni *net, struct pkt6 *h, struct pkt *p)
{
	__be32 addr;
	__be16 port;

	p->err = 1;
	p->in3 = p->l4 + sizeof(struct icmp);
	if (!parse6(skb, p->in3, h) || is_later6(h))
		return DROP_ICMP_BAD_INNER;
	read_flow6(skb, net, p->in3, h, p);
	addr = p->src;
	p->src = p->dst;
	p->dst = addr;
	port = p->sport;
	p->sport = p->dport;
	p->dport = port;
	return 0;
}

/* Fills the TCP fields of a packet; returns 0 or a drop reason. */
static __noinline int parse_tcp(struct __sk_buff *skb, struct pkt *p)
{
	struct l4_start head;

	if (bpf_skb_load_bytes(skb, p->l4, &head, sizeof(head)))
		return DROP_MALFORMED;
	read_tcp(p, &head);
	return 0;
}

/* Parses an IPv6 packet of the network `vni`, as `parse` does for IPv4; returns 0 or a drop reason. */
static __noinline int parse_overlay6(struct __sk_buff *skb, __u32 vni, struct pkt *p)
{
	struct vni *net = dual_stack(vni);
	struct pkt6 h;

	if (!net)
		return DROP_IPV6_OFF;
	if (!parse6(skb, L3, &h) || !is_whole6(skb, L3, &h))
		return DROP_MALFORMED;
	if (is_multicast6(&h.ip.dst))
		return DROP_MCAST_BCAST;
	read_flow6(skb, net, L3, &h, p);
	p->v6 = 1;
	p->osrc = p->src;
	p->odst = p->dst;
	p->id = fragment_id(&h);
	p->l4 = L3 + h.head;
	p->ihl = h.head / 4;
	p->len = sizeof(h.ip) + bpf_ntohs(h.ip.len);
	p->frag = is_later6(&h) ? FRAG_LATER : h.fragment.offset ? FRAG_FIRST : FRAG_NONE;
	p->df = packet_len(skb, p) > IPV6_MTU_MIN; /* every link must carry shorter packets */
	if (p->frag == FRAG_LATER)
		return 0;
	if (p->len < h.head + l4_head(p->proto))
		return DROP_MALFORMED;
	if (h.proto == IPPROTO_TCP)
		return parse_tcp(skb, p);
	return h.proto == NEXT_ICMP6 && icmp6_type(&h) < ICMP6_ECHO ? read_quoted6(skb, net, &h, p) : 0;
}

/*
 * Changes the host part of the address at `at` by the bits `change`, and adjusts the checksum at
 * `check`, if any. Returns 0 or a drop reason.
 */
static __noinline int change_host_part(struct __sk_buff *skb, __u32 at, __be32 change, __u32 check, __u64 flags)
{
	__be32 from, to;

	if (!change)
		return 0;
	if (bpf_skb_load_bytes(skb, at, &from, 4))
		return DROP_MALFORMED;
	to = from ^ change;
	if (check && bpf_l4_csum_replace(skb, check, from, to, flags | 4))
		return DROP_HELPER_FAILED;
	/* With a pseudo-header, the kernel expects that an IPv4 header checksum balances the address. */
	flags = flags & BPF_F_PSEUDO_HDR ? BPF_F_RECOMPUTE_CSUM : 0;
	return bpf_skb_store_bytes(skb, at, &to, 4, flags) ? DROP_HELPER_FAILED : 0;
}

/* Gives a packet the addresses whose twins are in `x`; returns 0 or a drop reason. */
static __noinline int apply6(struct __sk_buff *skb, const struct pkt *p, const struct xlate *x)
{
	int is_icmp = p->err || (p->proto == IPPROTO_ICMP && p->frag != FRAG_LATER);
	__u32 check = is_icmp ? p->l4 + offsetof(struct icmp, check) : l4_check(p);
	__u64 flags = BPF_F_PSEUDO_HDR | (is_icmp ? 0 : udp_flag(p));
	__be32 source = p->src ^ x->saddr;
	int rc;

	rc = change_host_part(skb, L3 + SRC_HOST_PART, p->osrc == p->src ? source : 0, check, flags) ?:
	     change_host_part(skb, L3 + DST_HOST_PART, p->odst ^ x->daddr, check, flags);
	if (rc || !p->err)
		return rc;
	return change_host_part(skb, p->in3 + DST_HOST_PART, source, check, 0) ?:
	       change_host_part(skb, p->in3 + SRC_HOST_PART, p->dst ^ x->daddr, check, 0);
}

/* Rewrites the addresses of a packet of either IP version; returns 0 or a drop reason. */
static __always_inline int apply_on_overlay(struct __sk_buff *skb, struct pkt *p, const struct xlate *x)
{
	return p->v6 ? apply6(skb, p, x) : apply(skb, p, x);
}

#endif /* SWN_OVERLAY6_H */
