/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * input_rules.h: new clients of published ports that must pass the host's input rules (path `input`).
 *
 * The first packet goes to the host's stack, as if a program of the host had the port. If no rule has dropped it,
 * the last chain of the input hook sends it to lo, with PASSED_INPUT_MARK. `sn_to_lo` lets it arrive on its uplink
 * again, and this time it takes the usual way. Later packets have a flow, so they cost nothing.
 */
#ifndef SWN_INPUT_RULES_H
#define SWN_INPUT_RULES_H

#include "lib/conntrack.h"
#include "lib/hash.h"

#define PASSED_INPUT_MARK 0x73776e69

/* True if the host's input rules decide on this packet's IP version (INPUT_IPV4 or INPUT_IPV6). */
static __always_inline int has_input_rules(struct __sk_buff *skb, __u32 family)
{
	struct conf *c = the_conf();

	return c && c->netfilter & family && READ_CTX(skb, mark) != PASSED_INPUT_MARK && !is_traced();
}

/*
 * True if conntrack would call the packet of an existing flow new. A sender that never gets an answer is therefore
 * judged again, but only once a second. Fragments are not, because all parts of a datagram must take the same way.
 */
static __always_inline int is_still_new(const struct ct_val *v, __u8 proto, __u8 tcp, int is_fragment)
{
	if (proto == IPPROTO_TCP)
		return tcp & TCP_SYN;
	return !(v->flags & CT_SEEN_REPLY) && !is_fragment && v->expires != now_s() + ct_timeout(proto, CT_STATE_NEW);
}

/* Returns the key of an IPv6 client in `last_hops`. */
static __always_inline __be32 last_hop_key6(const struct addr6 *client)
{
	return mix(mix(mix(client->word[0], client->word[1]), client->word[2]), client->word[3]);
}

/*
 * Returns 0 for a container of the host. For other clients, it records the source MAC, which the way through lo
 * would lose, and returns 1.
 */
CHECKED_ONCE int begin_input_check(__u32 ifindex, __be32 client, __u64 mac)
{
	struct iface *uplink = table_lookup(ifaces, &ifindex);
	struct last_hop hop = { .mac = mac, .ifindex = ifindex };
	struct last_hop *known;

	if (uplink && uplink->flags & IFACE_CONTAINERS)
		return 0;
	known = bpf_map_lookup_elem(&last_hops, &client);
	if (!known || known->mac != mac || known->ifindex != ifindex)
		bpf_map_update_elem(&last_hops, &client, &hop, BPF_ANY);
	return 1;
}

/* True if a new client goes to the host's stack now. Without an Ethernet header, nothing reads the recorded MAC. */
static __noinline int goes_to_input_rules(struct __sk_buff *skb, __be32 client)
{
	__u64 mac = 0;

	bpf_skb_load_bytes(skb, offsetof(struct ether, src), &mac, 6);
	return begin_input_check(in_dev(skb), client, mac);
}

static __noinline int check_new_client(struct __sk_buff *skb, const struct pkt *p, const struct ct_val *flow)
{
	return has_input_rules(skb, INPUT_IPV4) && !p->err && (!flow || is_still_new(flow, p->proto, p->tcp, p->frag)) &&
	       goes_to_input_rules(skb, p->src);
}

/* True if an IPv4 packet goes to the input rules now; `flow` is 0 if the packet would begin one. */
static __always_inline int awaits_input_rules(struct __sk_buff *skb, const struct pkt *p, const struct ct_val *flow)
{
	/* The segments of an open connection pay for no call. */
	if (flow && p->proto == IPPROTO_TCP && !(p->tcp & TCP_SYN))
		return 0;
	return check_new_client(skb, p, flow);
}

/* Removes the mark from a packet that the mesh has taken, so that neither routing rules nor the task see it. */
static __always_inline void end_input_check(struct __sk_buff *skb)
{
	if (READ_CTX(skb, mark) == PASSED_INPUT_MARK)
		skb->mark = 0;
}

#endif /* SWN_INPUT_RULES_H */
