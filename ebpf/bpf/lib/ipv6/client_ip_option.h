/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * client_ip_option.h: IPv4 option with the real address of an IPv6 client, for the node of its task.
 */
#ifndef SWN_CLIENT_IP_OPTION_H
#define SWN_CLIENT_IP_OPTION_H

#include "lib/ipv6/packet6.h"

struct introduction {
	struct iphdr ip;
	__be32 option;
	struct addr6 client6;
};

#define INTRODUCTION_IHL (sizeof(struct introduction) / 4)
#define INTRODUCTION_BYTES (sizeof(struct introduction) - sizeof(struct iphdr))
#define INTRODUCTION_OPTION bpf_htonl(30 << 24 | INTRODUCTION_BYTES << 16) /* RFC 4727: for experiments */

/* Gives the IPv4 header `more` bytes of options, or removes them; returns 0 or a drop reason. */
static __always_inline int resize_header(struct __sk_buff *skb, struct introduction *head, const int more)
{
	const __u32 len = more > 0 ? sizeof(*head) : sizeof(head->ip);

	head->ip.ihl = len / 4;
	head->ip.tot_len = bpf_htons(bpf_ntohs(head->ip.tot_len) + more);
	head->ip.check = 0;
	head->ip.check = ~sum_of(head, len);
	if (bpf_skb_adjust_room(skb, more, BPF_ADJ_ROOM_NET, 0) ||
	    bpf_skb_store_bytes(skb, L3, head, len, BPF_F_RECOMPUTE_CSUM))
		return DROP_HELPER_FAILED;
	return 0;
}

/* Adds the introduction to a translated packet; returns 0 or a drop reason. */
static __noinline int introduce(struct __sk_buff *skb, const struct addr6 *client6)
{
	struct introduction head = { .option = INTRODUCTION_OPTION, .client6 = *client6 };

	if (bpf_skb_load_bytes(skb, L3, &head.ip, sizeof(head.ip)))
		return DROP_MALFORMED;
	return resize_header(skb, &head, INTRODUCTION_BYTES);
}

/* Removes the introduction from a client's packet that is to be refused; returns 0 or a drop reason. */
static __noinline int withdraw_introduction(struct __sk_buff *skb, struct pkt *p)
{
	struct introduction head;

	if (p->ihl != INTRODUCTION_IHL || bpf_skb_load_bytes(skb, L3, &head, sizeof(head)))
		return 0;
	p->ihl -= INTRODUCTION_BYTES / 4;
	p->l4 -= INTRODUCTION_BYTES;
	p->len -= INTRODUCTION_BYTES;
	return resize_header(skb, &head, -(int)INTRODUCTION_BYTES);
}

#endif /* SWN_CLIENT_IP_OPTION_H */
