/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * clients.h: real addresses of the flows of IPv6 clients (path `ingress6`).
 *
 * Like its flow, a client begins in a table that evicts (`visitors_new`), and is in `visitors` while
 * the flow is established. So a flood from forged addresses evicts no connected client.
 */
#ifndef SWN_CLIENTS_H
#define SWN_CLIENTS_H

#include "lib/conntrack.h"
#include "lib/frag.h"
#include "lib/ipv6/nat46x64.h"

static __always_inline struct client6 *find_client6(const struct ct_key *k)
{
	struct client6 *v = table_lookup(visitors, k);

	return v ? v : table_lookup(visitors_new, k);
}

static __always_inline int same_client6(const struct client6 *a, const struct client6 *b)
{
	return same_addr6(&a->src, &b->src) && same_addr6(&a->dst, &b->dst);
}

enum client6_step {
	CLIENT6_WAITS,   /* a reply, or a packet that needs no earlier reply */
	CLIENT6_GOES_ON, /* establishes the flow, if the backend has answered */
	CLIENT6_RESETS,
};

/* Moves a client to the table for the state of its flow. */
CHECKED_ONCE int keep_client6(const struct ct_key *k, const struct client6 *v, __u32 step)
{
	struct aliased last;
	struct ct_val *flow;
	struct client6 ends;
	struct ct_key key;
	int is_open;

	if (!k || !v)
		return 0;
	key = *k;
	ends = *v;
	flow = ct_find(&key);
	is_open = flow && !ct_is_closed(flow) && step != CLIENT6_RESETS;
	if (table_lookup(visitors, &key)) {
		if (is_open)
			return 0;
		table_update(visitors_new, &key, &ends, BPF_ANY);
		table_delete(visitors, &key);
	} else if (is_open && step == CLIENT6_GOES_ON && flow->flags & CT_SEEN_REPLY) {
		last.addr = ends.src;
		last.time = now_s();
		if (key.proto == IPPROTO_TCP || table_lookup(ct_open, &key)) /* datagrams only within their share */
			table_update(visitors, &key, &ends, BPF_ANY);
		if (key.dir == CT_ENTRY_FWD)
			table_update(aliases, &key.src, &last, BPF_ANY);
	}
	return 0;
}

/*
 * Records the addresses of a client's packet; returns 0 or a drop reason. Two clients may have one
 * alias, but not with the same port at the same time.
 */
CHECKED_ONCE int claim_client6(const struct ct_key *k, const struct client6 *v)
{
	struct client6 ends, *known;
	struct ct_val *flow;
	struct ct_key key;

	if (!k || !v)
		return DROP_MALFORMED;
	key = *k;
	ends = *v;
	known = find_client6(&key);
	if (known && same_client6(known, &ends))
		return 0;
	if (known) {
		flow = ct_find(&key);
		if (flow && !ct_has_ended(flow))
			return DROP_CT_COLLISION;
		table_delete(visitors, &key);
	}
	return table_update(visitors_new, &key, &ends, BPF_ANY) ? DROP_CT_FULL : 0;
}

/* Fills the ports of a later fragment; returns 0 unless the first one was for a published port. */
static __noinline int fragment_ports(const struct pkt6 *p, struct ct_key *k)
{
	struct frag_key key = { .src = k->src, .dst = k->dst, .id = fragment_id(p), .proto = p->proto };

	return recall_ports(&key, &k->sport, &k->dport);
}

#endif /* SWN_CLIENTS_H */
