/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* packet6.h: parses IPv6 packets. Of the extension headers, only that of fragments is known. */
#ifndef SWN_PACKET6_H
#define SWN_PACKET6_H

#include "lib/icmp.h"

#define NEXT_FRAGMENT 44
#define NEXT_ICMP6 58
#define IPV6_MTU_MIN 1280

enum { ICMP6_UNREACH = 1, ICMP6_TOO_BIG = 2 };
enum { UNREACH6_ADDRESS = 3, UNREACH6_PORT = 4 };

struct ip6 {
	__be32 first; /* version, traffic class, flow label */
	__be16 len;   /* without this header */
	__u8 next;
	__u8 hops;
	struct addr6 src, dst;
};

struct fragment6 {
	__u8 next;
	__u8 pad;
	__be16 offset; /* in bytes; bit 0: more fragments follow */
	__be32 id;
};

/* Parsed IPv6 packet. `ip` and `fragment` are as on the wire. */
struct pkt6 {
	struct ip6 ip;
	struct fragment6 fragment; /* zero if the packet has none */
	__be16 sport, dport;       /* zero in a later fragment */
	__u8 proto;
	__u8 tcp;  /* TCP flags */
	__u16 head; /* length of both headers */
};

static __always_inline __u32 sum_of(const void *bytes, __u32 len)
{
	return fold(bpf_csum_diff(0, 0, (__be32 *)bytes, len, 0));
}

static __always_inline int is_later6(const struct pkt6 *p)
{
	return !!(p->fragment.offset & bpf_htons(0xfff8));
}

/* Returns the identification of a fragment as IPv4 has it. */
static __always_inline __be16 fragment_id(const struct pkt6 *p)
{
	return bpf_htons(bpf_ntohl(p->fragment.id));
}

/* Parses the headers at `off`; returns 0 if they are cut off or no IPv6. */
static __noinline int parse6(struct __sk_buff *skb, __u32 off, struct pkt6 *p)
{
	struct l4_start tcp;

	__builtin_memset(p, 0, sizeof(*p));
	if (bpf_skb_load_bytes(skb, off, &p->ip, sizeof(p->ip)) || bpf_ntohl(p->ip.first) >> 28 != 6)
		return 0;
	p->proto = p->ip.next;
	p->head = sizeof(p->ip);
	if (p->proto == NEXT_FRAGMENT) {
		if (bpf_skb_load_bytes(skb, off + p->head, &p->fragment, sizeof(p->fragment)))
			return 0;
		p->proto = p->fragment.next;
		p->head += sizeof(p->fragment);
	}
	if (is_later6(p))
		return 1;
	/* The quote in an ICMP error may end before the flags. */
	if (p->proto == IPPROTO_TCP && !bpf_skb_load_bytes(skb, off + p->head, &tcp, sizeof(tcp))) {
		p->sport = tcp.sport;
		p->dport = tcp.dport;
		p->tcp = tcp.tcp;
		return 1;
	}
	return !bpf_skb_load_bytes(skb, off + p->head, &p->sport, 4);
}

/* True if the length of the packet at `l3` fits its frame, and leaves a payload. */
static __always_inline int is_whole6(struct __sk_buff *skb, __u32 l3, const struct pkt6 *p)
{
	__u32 len = sizeof(p->ip) + bpf_ntohs(p->ip.len);

	return len > p->head && len <= 0xffff && l3 + len <= skb->len;
}

static __always_inline __u8 icmp6_type(const struct pkt6 *p)
{
	return bpf_ntohs(p->sport) >> 8;
}

/* Initializer of the IPv6 twin of an address on a gateway device. */
#define GATEWAY6(addr) { { bpf_htonl(SWN_GATEWAYS6), 0, 0, addr } }

/* Returns the IPv4 twin of an address on a gateway device; 0 for other addresses. */
static __always_inline __be32 gateway_twin(const struct addr6 *addr)
{
	return addr->word[0] == bpf_htonl(SWN_GATEWAYS6) && !addr->word[1] && !addr->word[2] ? addr->word[3] : 0;
}

static __always_inline int is_multicast6(const struct addr6 *addr)
{
	return bpf_ntohl(addr->word[0]) >> 24 == 0xff;
}

/* Returns the sum of the pseudo-header, which the checksums of ICMPv6 and TCP cover. */
static __always_inline __u32 pseudo_sum6(const struct ip6 *ip)
{
	return sum_of(&ip->src, 32) + ip->len + bpf_htons(ip->next);
}

static __always_inline void fill_too_big(struct icmp *icmp, __u32 mtu)
{
	icmp->type = ICMP6_TOO_BIG;
	icmp->seq = bpf_htons(mtu < IPV6_MTU_MIN ? IPV6_MTU_MIN : mtu);
}

static __always_inline void fill_unreach6(struct icmp *icmp, __u8 code)
{
	icmp->type = ICMP6_UNREACH;
	icmp->code = code;
}

/* Parses the packet that the ICMPv6 error `p` at `l3` quotes; returns 0 for other messages. */
static __always_inline int parse_quoted6(struct __sk_buff *skb, __u32 l3, const struct pkt6 *p,
					 struct pkt6 *quoted)
{
	__u32 len = bpf_ntohs(p->ip.len);

	return (icmp6_type(p) == ICMP6_UNREACH || icmp6_type(p) == ICMP6_TOO_BIG) && p->ip.next == NEXT_ICMP6 &&
	       parse6(skb, l3 + sizeof(p->ip) + sizeof(struct icmp), quoted) &&
	       sizeof(struct icmp) + quoted->head + 8 <= len;
}

#endif /* SWN_PACKET6_H */
