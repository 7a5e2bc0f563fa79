/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * nat46x64.h: turns IPv6 packets into IPv4 packets and back (RFC 7915), in place. The caller knows
 * the addresses. Checksums are adjusted by the difference, so a damaged packet stays damaged.
 */
#ifndef SWN_NAT46X64_H
#define SWN_NAT46X64_H

#include "lib/ipv6/alias.h"
#include "lib/ipv6/client_ip_option.h"

#define IP_DF 0x4000
#define IP_MF 0x2000
#define IP_OFFSET 0x1fff

enum { UNREACH_HOST = 1 };

/* Fills the IPv4 header for `p`, whose addresses the caller has set, and the checksum. */
static __always_inline void fill_ip4(struct iphdr *ip, const struct pkt6 *p, __u8 proto, __u32 cut)
{
	__u16 offset = bpf_ntohs(p->fragment.offset);

	ip->version = 4;
	ip->ihl = 5;
	ip->tos = bpf_ntohl(p->ip.first) >> 20;
	ip->tot_len = bpf_htons(sizeof(p->ip) + bpf_ntohs(p->ip.len) - cut);
	ip->id = fragment_id(p);
	ip->frag_off = bpf_htons(offset ? offset >> 3 | (offset & 1) * IP_MF : IP_DF);
	ip->ttl = p->ip.hops;
	ip->protocol = proto;
	ip->check = ~sum_of(ip, sizeof(*ip));
}

/* Fills the IPv6 header for `from`, whose payload grows by `more` bytes. */
static __always_inline void fill_ip6(struct ip6 *ip, const struct iphdr *from, __u8 next, __u32 more)
{
	ip->first = bpf_htonl(6 << 28 | from->tos << 20);
	ip->len = bpf_htons(bpf_ntohs(from->tot_len) - sizeof(*from) + more);
	ip->next = next;
	ip->hops = from->ttl;
}

/*
 * Gives the frame another IP version, and `more` bytes of headers beyond the difference of the IP
 * headers. The caller writes the headers. Returns 0 or a drop reason.
 */
static __noinline int change_version(struct __sk_buff *skb, __be16 proto, int more)
{
	if (bpf_skb_change_proto(skb, proto, 0) ||
	    (more && bpf_skb_adjust_room(skb, more, BPF_ADJ_ROOM_MAC, 0)) ||
	    bpf_skb_store_bytes(skb, offsetof(struct ether, proto), &proto, sizeof(proto), 0))
		return DROP_HELPER_FAILED;
	return 0;
}

/* Adjusts the checksum of TCP or UDP at `l4` for other addresses, which are given as sums. */
static __noinline int change_addresses(struct __sk_buff *skb, __u32 l4, __u8 proto, __u32 from, __u32 to)
{
	__u64 flags = BPF_F_PSEUDO_HDR | 4 | (proto == IPPROTO_UDP ? BPF_F_MARK_MANGLED_0 : 0);

	if (proto != IPPROTO_TCP && proto != IPPROTO_UDP)
		return 0;
	l4 += proto == IPPROTO_TCP ? 16 : 6;
	return bpf_l4_csum_replace(skb, l4, from, to, flags) ? DROP_MALFORMED : 0;
}

/* Turns a packet into IPv4, with the addresses of `k`; returns 0 or a drop reason. */
static __noinline int packet_to_ipv4(struct __sk_buff *skb, const struct pkt6 *p, const struct ct_key *k)
{
	struct iphdr ip = { .saddr = k->src, .daddr = k->dst };

	fill_ip4(&ip, p, p->proto, p->head - sizeof(ip));
	if (change_version(skb, bpf_htons(ETH_P_IP), (int)sizeof(p->ip) - p->head) ||
	    bpf_skb_store_bytes(skb, L3, &ip, sizeof(ip), BPF_F_RECOMPUTE_CSUM))
		return DROP_HELPER_FAILED;
	if (is_later6(p))
		return 0;
	return change_addresses(skb, L3 + sizeof(ip), p->proto, sum_of(&p->ip.src, 32), sum_of(&ip.saddr, 8));
}

/* Turns a packet with the header `ip` into IPv6, in reply to the addresses `to`; returns 0 or a drop reason. */
static __noinline int packet_to_ipv6(struct __sk_buff *skb, const struct iphdr *ip, const struct client6 *to)
{
	__u16 frag = bpf_ntohs(ip->frag_off) & (IP_MF | IP_OFFSET), check = 1;
	struct fragment6 fragment = { .next = ip->protocol, .id = bpf_htonl(bpf_ntohs(ip->id)) };
	struct ip6 head = { .src = to->dst, .dst = to->src };
	__u32 more = frag ? sizeof(fragment) : 0;

	if (ip->protocol == IPPROTO_UDP && !(frag & IP_OFFSET))
		bpf_skb_load_bytes(skb, L3 + sizeof(*ip) + 6, &check, sizeof(check));
	if (!check) /* IPv6 knows no datagrams without a checksum */
		return DROP_NOT_FOR_IPV6;
	fill_ip6(&head, ip, frag ? NEXT_FRAGMENT : ip->protocol, more);
	fragment.offset = bpf_htons(frag << 3 | !!(frag & IP_MF));
	if (change_version(skb, bpf_htons(ETH_P_IPV6), more) ||
	    bpf_skb_store_bytes(skb, L3, &head, sizeof(head), BPF_F_RECOMPUTE_CSUM) ||
	    (frag && bpf_skb_store_bytes(skb, L3 + sizeof(head), &fragment, sizeof(fragment), BPF_F_RECOMPUTE_CSUM)))
		return DROP_HELPER_FAILED;
	if (frag & IP_OFFSET)
		return 0;
	return change_addresses(skb, L3 + sizeof(head) + more, ip->protocol, sum_of(&ip->saddr, 8),
				sum_of(&head.src, 32));
}

/* Headers of an ICMP error, up to the payload of the quoted packet. */
struct error4 {
	struct iphdr ip;
	struct icmp icmp;
	struct iphdr quoted;
};

struct error6 {
	struct ip6 ip;
	struct icmp icmp;
	struct ip6 quoted;
};

/*
 * Turns the ICMPv6 error `p` about the packet `quoted` into IPv4, as if the source of `k` had sent
 * the error. Returns 0 or a drop reason.
 */
static __noinline int error_to_ipv4(struct __sk_buff *skb, const struct pkt6 *p, const struct pkt6 *quoted,
				    const struct ct_key *k)
{
	struct error4 *e = SCRATCH(SCRATCH_LEAF, struct error4);
	__u32 cut = quoted->head - sizeof(e->quoted), mtu, old;
	struct icmp was;

	if (bpf_skb_load_bytes(skb, L3 + sizeof(p->ip), &was, sizeof(was)))
		return DROP_MALFORMED;
	if (!e)
		return DROP_HELPER_FAILED;
	__builtin_memset(e, 0, sizeof(*e));
	e->ip.saddr = e->quoted.daddr = k->src;
	e->ip.daddr = e->quoted.saddr = k->dst;
	fill_ip4(&e->ip, p, IPPROTO_ICMP, sizeof(p->ip) - sizeof(e->ip) + cut);
	fill_ip4(&e->quoted, quoted, quoted->proto, cut);
	e->icmp.type = ICMP_UNREACH;
	e->icmp.code = was.code == UNREACH6_PORT ? UNREACH_PORT : UNREACH_HOST;
	if (was.type == ICMP6_TOO_BIG) {
		mtu = was.id ? 0xffff : bpf_ntohs(was.seq);
		e->icmp.code = UNREACH_FRAG_NEEDED;
		e->icmp.seq = bpf_htons((mtu < IPV6_MTU_MIN ? IPV6_MTU_MIN : mtu) - ipv6_growth(quoted->proto));
	}
	/* The rest of the packet balances the old headers, so the new ones need the same sum. */
	old = pseudo_sum6(&p->ip) + sum_of(&was, sizeof(was)) + sum_of(quoted, offsetof(struct pkt6, sport));
	e->icmp.check = fold(old + (__u16)~sum_of(&e->icmp, sizeof(*e) - sizeof(e->ip)));
	if (change_version(skb, bpf_htons(ETH_P_IP), -(int)cut) ||
	    bpf_skb_store_bytes(skb, L3, e, sizeof(*e), BPF_F_RECOMPUTE_CSUM))
		return DROP_HELPER_FAILED;
	return 0;
}

/* Turns the ICMP error `was` into ICMPv6, in reply to the addresses `to`; returns 0 or a drop reason. */
static __noinline int error_to_ipv6(struct __sk_buff *skb, const struct error4 *was, const struct client6 *to)
{
	struct error6 *e = SCRATCH(SCRATCH_LEAF, struct error6);
	__u32 mtu = bpf_ntohs(was->icmp.seq) + IPV6_GROWTH, old;

	if (was->icmp.type != ICMP_UNREACH || was->quoted.ihl != 5 || was->ip.frag_off & bpf_htons(IP_MF | IP_OFFSET))
		return DROP_NOT_FOR_IPV6;
	if (!e)
		return DROP_HELPER_FAILED;
	__builtin_memset(e, 0, sizeof(*e));
	e->ip.src = e->quoted.dst = to->dst;
	e->ip.dst = e->quoted.src = to->src;
	fill_ip6(&e->ip, &was->ip, NEXT_ICMP6, IPV6_GROWTH);
	fill_ip6(&e->quoted, &was->quoted, was->quoted.protocol, 0);
	if (was->icmp.code == UNREACH_FRAG_NEEDED)
		fill_too_big(&e->icmp, mtu);
	else
		fill_unreach6(&e->icmp, was->icmp.code == UNREACH_PORT ? UNREACH6_PORT : UNREACH6_ADDRESS);
	old = sum_of(&was->icmp, sizeof(*was) - sizeof(was->ip));
	e->icmp.check = fold(old + (__u16)~fold(pseudo_sum6(&e->ip) + sum_of(&e->icmp, sizeof(*e) - sizeof(e->ip))));
	if (change_version(skb, bpf_htons(ETH_P_IPV6), IPV6_GROWTH) ||
	    bpf_skb_store_bytes(skb, L3, e, sizeof(*e), BPF_F_RECOMPUTE_CSUM))
		return DROP_HELPER_FAILED;
	return 0;
}

/*
 * Turns a packet or an ICMP error into IPv6, in reply to the addresses `to`; returns 0 or a drop reason. The
 * caller has read the IP header into `head`.
 */
static __always_inline int reply_to_ipv6(struct __sk_buff *skb, struct error4 *head, const struct client6 *to)
{
	if (head->ip.ihl != 5 || !head->ip.tot_len)
		return DROP_NOT_FOR_IPV6;
	if (head->ip.protocol != IPPROTO_ICMP)
		return packet_to_ipv6(skb, &head->ip, to);
	if (bpf_skb_load_bytes(skb, L3, head, sizeof(*head)))
		return DROP_NOT_FOR_IPV6;
	return error_to_ipv6(skb, head, to);
}

#endif /* SWN_NAT46X64_H */
