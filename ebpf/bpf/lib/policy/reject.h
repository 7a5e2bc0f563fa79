/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * reject.h: answer to a denied TCP segment. The segment itself becomes the reset, with its options and data: a
 * frame out of the tunnel cannot be shortened. An answer of the same length needs no rate limit.
 */
#ifndef SWN_REJECT_H
#define SWN_REJECT_H

#include "lib/ipv6/packet6.h"

/* Swaps two neighbouring fields of `size` bytes, which leaves all checksums right; returns 0 on success. */
static __always_inline int swap_fields(struct __sk_buff *skb, __u32 at, __u32 size)
{
	__u8 both[32];

	return bpf_skb_load_bytes(skb, at, both, 2 * size) || bpf_skb_store_bytes(skb, at, both + size, size, 0) ||
	       bpf_skb_store_bytes(skb, at + size, both, size, 0);
}

/* Turns the TCP segment `p` into its reset; returns 0 on success. */
static __noinline int turn_into_reset(struct __sk_buff *skb, const struct pkt *p)
{
	__u32 head = offsetof(struct tcphdr, check);
	struct tcphdr t, rst;

	if (p->proto != IPPROTO_TCP || p->err || p->frag || p->tcp & TCP_RST || READ_CTX(skb, gso_size) ||
	    bpf_skb_load_bytes(skb, p->l4, &t, sizeof(t)))
		return -1;
	fill_rst(&rst, &t, p);
	rst.doff = t.doff;
	if (bpf_l4_csum_replace(skb, p->l4 + head, 0, bpf_csum_diff((void *)&t, head, (void *)&rst, head, 0), 0) ||
	    bpf_skb_store_bytes(skb, p->l4, &rst, head, 0))
		return -1;
	return p->v6 ? swap_fields(skb, L3 + offsetof(struct ip6, src), 16) : swap_fields(skb, L3 + IP_SADDR, 4);
}

/* Rejects a packet of a task of this node. */
static __noinline int reject(struct __sk_buff *skb, const struct iface *ifc, const struct pkt *p, int verdict)
{
	if (verdict != FLOW_DENIED || turn_into_reset(skb, p))
		DROP(DROP_POLICY);
	count_drop(skb, DROP_POLICY);
	return send_back(skb, ifc->mac, vmac);
}

#endif /* SWN_REJECT_H */
