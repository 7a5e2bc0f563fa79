/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * neighbor.h: ARP, neighbour discovery and ping for floating addresses on an uplink (path `floating`).
 * No interface has such an address, so the host's stack neither answers there nor sends from there.
 */
#ifndef SWN_FLOATING_NEIGHBOR_H
#define SWN_FLOATING_NEIGHBOR_H

#include "lib/arp.h"
#include "lib/floating/address.h"
#include "lib/ipv6/icmp6.h"

#define PKT_MULTICAST 2 /* higher packet types are not for this host */
#define ARP_REQUEST 1
#define ARP_REPLY 2
#define ND_OVERRIDE 0x2000
#define ECHO_TTL 64

static __always_inline int is_on_this_link(struct __sk_buff *skb, const struct floating *f)
{
	return f && f->ifindex == in_dev(skb);
}

/* Tells the agent that another host has answered for a floating address. */
static __always_inline void note_other_host(__be32 key, const __u8 *mac)
{
	__u64 seen = 0;

	__builtin_memcpy(&seen, mac, 6);
	bpf_map_update_elem(&floating_seen, &key, &seen, BPF_ANY);
}

static __noinline int floating_arp(struct __sk_buff *skb)
{
	struct floating *f;
	struct arp a;
	__be32 key;

	if (bpf_skb_load_bytes(skb, L3, &a, sizeof(a)) || a.proto != bpf_htons(ETH_P_IP) || a.hw_len != 6 ||
	    a.proto_len != 4)
		return PASS_ON;
	key = a.op == bpf_htons(ARP_REPLY) ? addr_of(a.spa) : addr_of(a.tpa);
	f = bpf_map_lookup_elem(&floating, &key);
	if (!is_on_this_link(skb, f) || is_host_alias(key))
		return PASS_ON;
	if (a.op == bpf_htons(ARP_REPLY))
		note_other_host(key, a.sha);
	/* An answer to a gratuitous ARP would contradict the next holder. */
	if (a.op != bpf_htons(ARP_REQUEST) || addr_of(a.spa) == key || !holds(f))
		return PASS_ON;
	return answer_arp(skb, &a, f->mac);
}

static __noinline int floating_discovery(struct __sk_buff *skb, const struct ether *eth)
{
	const struct addr6 all_nodes = { { bpf_htonl(0xff020000), 0, 0, bpf_htonl(1) } };
	struct neighbor6 n = { .option = ND_TARGET_MAC, .option_len = 1 };
	struct floating *f;
	int is_dad;

	if (bpf_skb_load_bytes(skb, L3, &n, offsetof(struct neighbor6, option)) || n.ip.hops != ND_HOPS)
		return PASS_ON;
	f = find_floating6(&n.target);
	if (!is_on_this_link(skb, f))
		return PASS_ON;
	if (n.icmp.type == ND_ADVERT)
		note_other_host(host_alias(&n.target), eth->src);
	if (n.icmp.type != ND_SOLICIT || !holds(f))
		return PASS_ON;
	is_dad = !n.ip.src.word[0]; /* duplicate address detection has no source */
	if (is_dad)
		n.ip.src = all_nodes;
	__builtin_memcpy(n.mac, f->mac, 6);
	if (make_advertisement(skb, &n, is_dad ? ND_OVERRIDE : ND_SOLICITED_OVERRIDE))
		DROP(DROP_HELPER_FAILED);
	return send_back(skb, eth->src, n.mac);
}

static __always_inline int is_held(const struct floating *f)
{
	return f && holds(f);
}

/* Turns an echo request into its reply. `ends` are its destination and source, to be stored at `at`. */
static __always_inline int answer_echo(struct __sk_buff *skb, const struct ether *eth, const void *ends,
				       __u32 at, __u32 size, __u8 request, __u8 reply)
{
	__u32 l4 = at + size;

	if (bpf_skb_store_bytes(skb, at, ends, size, 0) || bpf_skb_store_bytes(skb, l4, &reply, 1, 0) ||
	    bpf_l4_csum_replace(skb, l4 + offsetof(struct icmp, check), bpf_htons(request << 8),
				bpf_htons(reply << 8), 2))
		DROP(DROP_HELPER_FAILED);
	return send_back(skb, eth->src, eth->dst);
}

static __noinline int floating_echo(struct __sk_buff *skb, const struct ether *eth)
{
	struct {
		struct iphdr ip;
		struct icmp icmp;
	} h;
	__u8 ttl = ECHO_TTL;
	__be32 ends[2];

	if (bpf_skb_load_bytes(skb, L3, &h, sizeof(h)) || h.ip.ihl != 5 || h.ip.frag_off & bpf_htons(0x3fff) ||
	    h.icmp.type != ICMP_ECHO)
		return PASS_ON;
	ends[0] = h.ip.daddr;
	ends[1] = h.ip.saddr;
	if (is_host_alias(ends[0]) || is_mcast_bcast(ends[1]) || !is_held(bpf_map_lookup_elem(&floating, ends)) ||
	    !reply_allowed())
		return PASS_ON;
	if (bpf_skb_store_bytes(skb, L3 + offsetof(struct iphdr, ttl), &ttl, 1, 0) ||
	    bpf_l3_csum_replace(skb, L3 + offsetof(struct iphdr, check), bpf_htons(h.ip.ttl << 8),
				bpf_htons(ECHO_TTL << 8), 2))
		DROP(DROP_HELPER_FAILED);
	return answer_echo(skb, eth, ends, L3 + offsetof(struct iphdr, saddr), sizeof(ends), ICMP_ECHO,
			   ICMP_ECHOREPLY);
}

static __noinline int floating_echo6(struct __sk_buff *skb, const struct ether *eth)
{
	struct {
		struct ip6 ip;
		struct icmp icmp;
	} h;
	__u8 hops = ECHO_TTL;
	struct addr6 ends[2];

	if (bpf_skb_load_bytes(skb, L3, &h, sizeof(h)) || h.icmp.type != ICMP6_ECHO || is_multicast6(&h.ip.src) ||
	    !is_held(find_floating6(&h.ip.dst)) || !reply_allowed())
		return PASS_ON;
	if (bpf_skb_store_bytes(skb, L3 + offsetof(struct ip6, hops), &hops, 1, BPF_F_RECOMPUTE_CSUM))
		DROP(DROP_HELPER_FAILED);
	ends[0] = h.ip.dst;
	ends[1] = h.ip.src;
	return answer_echo(skb, eth, ends, L3 + offsetof(struct ip6, src), sizeof(ends), ICMP6_ECHO,
			   ICMP6_ECHO_REPLY);
}

/* True for ARP, ICMP and ICMPv6. Packets of the tunnel and of clients pass here, so it reads in place. */
static __always_inline int is_arp_or_icmp(struct __sk_buff *skb)
{
	int is_ipv4 = skb->protocol == bpf_htons(ETH_P_IP);
	const __u8 *ip = (void *)(long)skb->data + L3;
	__u8 next = 0;

	if (!is_ipv4 && skb->protocol != bpf_htons(ETH_P_IPV6))
		return skb->protocol == bpf_htons(ETH_P_ARP);
	if (is_ipv4 && (void *)ip + sizeof(struct iphdr) <= (void *)(long)skb->data_end)
		return ip[offsetof(struct iphdr, protocol)] == IPPROTO_ICMP;
	bpf_skb_load_bytes(skb, L3 + (is_ipv4 ? offsetof(struct iphdr, protocol) : offsetof(struct ip6, next)), &next, 1);
	return next == (is_ipv4 ? IPPROTO_ICMP : NEXT_ICMP6);
}

/* Answers an ARP, ICMP or ICMPv6 packet for a floating address; PASS_ON if there is nothing to answer. */
static __noinline int answer_for_floating(struct __sk_buff *skb)
{
	struct ether eth;

	if (!is_arp_or_icmp(skb) || skb->pkt_type > PKT_MULTICAST || load_ether(skb, &eth) || is_vlan(skb, &eth))
		return PASS_ON;
	if (eth.proto == bpf_htons(ETH_P_ARP))
		return floating_arp(skb);
	if (eth.proto == bpf_htons(ETH_P_IPV6) && is_discovery(skb))
		return floating_discovery(skb, &eth);
	if (skb->pkt_type != PKT_HOST)
		return PASS_ON;
	return eth.proto == bpf_htons(ETH_P_IP) ? floating_echo(skb, &eth) : floating_echo6(skb, &eth);
}

#endif /* SWN_FLOATING_NEIGHBOR_H */
