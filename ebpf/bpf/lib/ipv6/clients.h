/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* clients.h: records and finds the real addresses of the flows of IPv6 clients (path `ingress6`). */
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
