/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * ingress6.h: IPv6 packets on an uplink (path `ingress6`). A packet for a published port becomes IPv4 and
 * takes the way of every client; all other packets stay unchanged.
 */
#ifndef SWN_INGRESS6_H
#define SWN_INGRESS6_H

#include "lib/admission.h"
#include "lib/floating/address.h"
#include "lib/input_rules.h"
#include "lib/ipv6/listeners.h"
#include "lib/netfilter.h"

#define TRANSLATED 65 /* verdict: the packet is IPv4 now */

/* True unless the address is multicast, loopback, unspecified or IPv4 in IPv6. */
static __always_inline int is_client6(const struct addr6 *addr)
{
	return addr->word[0] && !is_multicast6(addr);
}

/*
 * True if the client is in the allow list, and the best route to the client leads through
 * the device of the packet: an address may be forged. The kernel answers no questions about routes on
 * a host that does not forward IPv6, so the agent keeps a copy of them. `ifindex` 0 stands for any device.
 */
static __noinline int client6_allowed(__u32 list, __u32 ifindex, const struct addr6 *client)
{
	struct prefix6_key k = { .prefixlen = WHOLE_PREFIX, .owner = list, .addr = *client };
	__u32 *best, *here;

	if (!bpf_map_lookup_elem(&allow_src6, &k))
		return 0;
	k.owner = 0;
	best = bpf_map_lookup_elem(&routes6, &k);
	k.owner = ifindex;
	here = bpf_map_lookup_elem(&routes6, &k);
	return best && here && *best == *here;
}

/* True if a program of the host has a connection for the packet, or listens at its destination. */
static __always_inline int has_socket6(struct __sk_buff *skb, const struct pkt6 *p)
{
	struct bpf_sock_tuple t;

	__builtin_memcpy(t.ipv6.saddr, &p->ip.src, 32);
	t.ipv6.sport = p->sport;
	t.ipv6.dport = p->dport;
	return finds_socket6(skb, &t, p->proto, BPF_F_CURRENT_NETNS);
}

/* Gives a frame of a device without Ethernet the header that every later step expects. */
static __always_inline int add_ether(struct __sk_buff *skb, __u32 l3)
{
	return !l3 && bpf_skb_change_head(skb, ETH_HLEN, 0) ? DROP_HELPER_FAILED : 0;
}

/* Translates an ICMPv6 error about a reply to a client. */
static __noinline int admit_error(struct __sk_buff *skb, __u32 l3, const struct pkt6 *p)
{
	struct ct_key k = { .dir = CT_ENTRY_FWD };
	struct client6 *known;
	struct pkt6 quoted;
	int rc;

	if (!parse_quoted6(skb, l3, p, &quoted))
		return PASS_ON;
	k.src = client6_alias(&quoted.ip.dst);
	k.dst = host_alias(&p->ip.dst);
	k.sport = quoted.dport;
	k.dport = quoted.sport;
	k.proto = quoted.proto;
	known = find_client6(&k);
	if (has_mark(skb, MARK_NETFILTER) && gateway_twin(&p->ip.dst)) /* not for a redirected client */
		k.dst = gateway_twin(&p->ip.dst);
	else if (!known || !same_addr6(&known->src, &quoted.ip.dst) || !same_addr6(&known->dst, &p->ip.dst))
		return PASS_ON;
	rc = add_ether(skb, l3) ?: error_to_ipv4(skb, p, &quoted, &k);
	if (rc)
		DROP(rc);
	return TRANSLATED;
}

/* True if a packet from an uplink, with the flow key `k`, is for the host's stack or for netfilter. */
static __noinline int is_for_stack6(struct __sk_buff *skb, const struct pkt6 *p, const struct ct_key *k)
{
	struct ct_val *flow = ct_find(k);

	if (flow && !stays_with_flow(flow, p->proto, p->tcp))
		flow = 0;
	if (flow && flow->flags & CT_NETFILTER) {
		/* for the next holder of a floating address */
		bpf_skb_load_bytes(skb, offsetof(struct ether, src), flow->mac, sizeof(flow->mac));
		return 1;
	}
	if (has_input_rules(skb, INPUT_IPV6) && (!flow || is_still_new(flow, p->proto, p->tcp, p->fragment.offset)) &&
	    goes_to_input_rules(skb, last_hop_key6(&p->ip.src)))
		return 1;
	if (flow && !(p->tcp & TCP_SYN))
		return 0;
	return is_filtered(NETFILTER_IPV6) || is_from_ipsec(skb) || track_of_stack(k, p->tcp, 0) ||
	       (!is_floating(&k->dst) && has_socket6(skb, p));
}

/* Translates a packet for a published port. */
static __noinline int admit_packet(struct __sk_buff *skb, __u32 l3, const struct pkt6 *p)
{
	struct ct_key k = { .sport = p->sport, .dport = p->dport, .proto = p->proto, .dir = CT_ENTRY_FWD };
	const struct client6 *ends = (const void *)&p->ip.src;
	__be32 own = own_alias(&p->ip.dst);
	struct port *port;
	int rc;

	k.dst = own ?: floating_alias(&p->ip.dst);
	if (!k.dst || !is_client6(&p->ip.src))
		return PASS_ON;
	k.src = client6_alias(&p->ip.src);
	if (is_later6(p) && !fragment_ports(p, &k))
		return PASS_ON;
	port = published_port(k.dst, k.dport, k.proto);
	if (!port || !(own || port->flags & PORT_FLOATING))
		return PASS_ON;
	if (!has_mark(skb, MARK_NETFILTER) &&
	    ((is_syn_ack(p->tcp) && open_of_stack(&k, p->tcp)) || is_for_stack6(skb, p, &k)))
		return PASS_ON;
	if (is_banned6(&p->ip.src, port->service_index, port->flags) || is_banned_alias(k.src))
		DROP(DROP_BANNED);
	/* The host refuses at once, so a client with both kinds of address goes on to IPv4. */
	if (port->flags & PORT_ALLOWLIST &&
	    !client6_allowed(allow_list_of(port->service_index, port->flags),
			     has_mark(skb, MARK_NETFILTER) ? 0 : in_dev(skb), &p->ip.src)) {
		if (port->flags & PORT_PRIVATE)
			add_private_refusal(k.proto, bpf_ntohs(k.dport));
		count_drop(skb, not_allowed(port->flags));
		return PASS_ON;
	}
	rc = claim_client6(&k, ends) ?: add_ether(skb, l3) ?: packet_to_ipv4(skb, p, &k);
	if (!rc && needs_introduction(skb, p, &k))
		rc = introduce(skb, &p->ip.src);
	if (rc)
		DROP(rc);
	return TRANSLATED;
}

/* Handles the IPv6 packet at `l3`; returns TRANSLATED or the final verdict. */
static __noinline int admit_client6(struct __sk_buff *skb, __u32 l3)
{
	struct pkt6 p;
	int verdict;

	if (!parse6(skb, l3, &p) || !is_whole6(skb, l3, &p))
		return PASS_ON;
	verdict = p.proto == NEXT_ICMP6 ? admit_error(skb, l3, &p) : admit_packet(skb, l3, &p);
	if (verdict == TRANSLATED)
		add_mark(skb, MARK_FROM_CLIENT6);
	return verdict;
}

#endif /* SWN_INGRESS6_H */
