/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * fragment_reply.h: fragments a task's datagram that would exceed the smallest MTU of IPv6 only because
 * of the translation (RFC 7915, section 4).
 *
 * Usually the task fragments, after `error_to_ipv4` has reported the path MTU less the growth of the
 * headers. But some kernels accept no MTU below 1,280 bytes from a report about UDP. They clear DF
 * instead, and ignore all later reports. Their packets of up to 1,280 bytes are split here, on the task's
 * node, into two IPv4 fragments that are translated like the task's own.
 *
 * Longer packets stay whole, so that a path with a larger MTU carries no needless fragments.
 */
#ifndef SWN_FRAGMENT_REPLY_H
#define SWN_FRAGMENT_REPLY_H

#include "lib/frag.h"
#include "lib/ipv6/nat46x64.h"

#define PAYLOAD_AT (L3 + sizeof(struct iphdr))
#define PAYLOAD_MAX (IPV6_MTU_MIN - sizeof(struct iphdr))
/* Payload of the first piece, which fills an IPv6 fragment of the smallest MTU. */
#define FIRST_PIECE (IPV6_MTU_MIN - sizeof(struct ip6) - sizeof(struct fragment6))
#define UDP_CHECK_AT (PAYLOAD_AT + 6)
#define SUM_PARTS 3 /* bpf_csum_diff takes at most 512 bytes before Linux 6.13 */
#define PAST_UDP_HEADER 64

/* True if a task's packet may be fragmented, and fits the smallest MTU of IPv6 only until its translation. */
static __always_inline int outgrows_ipv6_minimum(struct __sk_buff *skb, const struct pkt *p)
{
	__u32 growth = p->frag ? ipv6_growth(IPPROTO_UDP) : IPV6_GROWTH;

	if (p->df || p->len > IPV6_MTU_MIN || p->len + growth <= IPV6_MTU_MIN)
		return 0;
	/* A task that listens on IPv6 learns the real MTU. */
	return p->proto == IPPROTO_UDP && !p->err && p->ihl == 5 && is_client6_alias(p->odst) &&
	       !READ_CTX(skb, gso_size) && !has_mark(skb, MARK_TO_LISTENER);
}

/*
 * Completes the checksum that the task has left to a NIC, which cannot compute it from a fragment. The
 * checksum goes into `copy`, and the frame's content is lost. Returns 0 or a drop reason.
 */
static __noinline int complete_checksum(struct __sk_buff *skb, struct held *copy, __u64 payload)
{
	__u32 sum = 0;
	__u16 check;
	int part;

	if (!is_within(&payload, FIRST_PIECE, PAYLOAD_MAX))
		return DROP_MALFORMED;
	/* The sum has a fixed length, so zeros follow the payload. */
	__builtin_memset(copy->frame + PAYLOAD_AT + payload, 0, PAYLOAD_MAX - FIRST_PIECE);
#pragma unroll
	for (part = 0; part < SUM_PARTS; part++)
		sum += sum_of(copy->frame + PAYLOAD_AT + part * (PAYLOAD_MAX / SUM_PARTS), PAYLOAD_MAX / SUM_PARTS);
	check = (__u16)~fold(sum) ?: 0xffff; /* 0 would mean that there is no checksum */
	__builtin_memcpy(copy->frame + UDP_CHECK_AT, &check, sizeof(check));
	/* The kernel cancels the NIC's task when the start of the checksummed data is removed. */
	if (bpf_skb_adjust_room(skb, -PAST_UDP_HEADER, BPF_ADJ_ROOM_MAC, 0) ||
	    bpf_skb_adjust_room(skb, PAST_UDP_HEADER, BPF_ADJ_ROOM_MAC, 0))
		return DROP_HELPER_FAILED;
	return 0;
}

/* Replaces the packet by the first or the second piece of `copy`; returns 0 or a drop reason. */
static __noinline int put_piece(struct __sk_buff *skb, const struct held *copy, __u64 bytes, int is_second)
{
	const __u8 *payload = copy->frame + PAYLOAD_AT;
	__u64 last = bytes - 1; /* the verifier of Linux 6.1 learns no lower bound from a test for 0 */
	struct iphdr ip;

	if (!is_within(&last, 0, FIRST_PIECE - 1))
		return DROP_MALFORMED;
	__builtin_memcpy(&ip, copy->frame + L3, sizeof(ip));
	if (is_second) {
		if (!is_within(&last, 0, PAYLOAD_MAX - FIRST_PIECE - 1))
			return DROP_MALFORMED;
		ip.frag_off = bpf_htons(bpf_ntohs(ip.frag_off) + FIRST_PIECE / 8);
		payload += FIRST_PIECE;
	} else {
		ip.frag_off |= bpf_htons(IP_MF);
	}
	ip.tot_len = bpf_htons(sizeof(ip) + bytes);
	ip.check = 0;
	ip.check = ~sum_of(&ip, sizeof(ip));
	if (bpf_skb_change_tail(skb, PAYLOAD_AT + bytes, 0) ||
	    bpf_skb_store_bytes(skb, L3, &ip, sizeof(ip), BPF_F_RECOMPUTE_CSUM) ||
	    bpf_skb_store_bytes(skb, PAYLOAD_AT, payload, last + 1, BPF_F_RECOMPUTE_CSUM))
		return DROP_HELPER_FAILED;
	return 0;
}

/*
 * Splits the packet `p`, which continues as the first piece. The second piece is received from the task
 * once more, after the first has recorded the ports. Returns 0 or a drop reason.
 */
static __noinline int fragment_reply(struct __sk_buff *skb, struct pkt *p)
{
	__u32 payload = p->len - sizeof(struct iphdr);
	struct held *copy = copy_frame(skb);
	int rc = 0;

	if (!copy)
		return DROP_MALFORMED;
	if (p->frag == FRAG_NONE && is_partial(skb, UDP_CHECK_AT))
		rc = complete_checksum(skb, copy, payload);
	if (!rc)
		rc = put_piece(skb, copy, payload - FIRST_PIECE, 1);
	if (rc)
		return rc;
	if (!is_traced() && bpf_clone_redirect(skb, in_dev(skb), BPF_F_INGRESS))
		return DROP_HELPER_FAILED;
	if (p->frag == FRAG_NONE)
		p->frag = FRAG_FIRST;
	p->len = sizeof(struct iphdr) + FIRST_PIECE;
	return put_piece(skb, copy, FIRST_PIECE, 0);
}

#endif /* SWN_FRAGMENT_REPLY_H */
