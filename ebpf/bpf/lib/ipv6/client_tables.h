/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * client_tables.h: moves the real addresses of an IPv6 client between their two tables.
 *
 * These addresses have no state of their own. They begin in `visitors_new`, which evicts, and are in `visitors`
 * exactly while their flow is in `ct_open`. So a flood from forged addresses evicts no connected client.
 */
#ifndef SWN_CLIENT_TABLES_H
#define SWN_CLIENT_TABLES_H

#include "lib/ct_entry.h"
#include "lib/ct_state.h"
#include "lib/ipv6/alias.h"

/* Moves the addresses for the entry `k` of a flow with these flags, if there are any. */
static __always_inline void move_client6(const struct ct_key *k, __u32 flags)
{
	struct client6 *client = table_lookup(visitors, k);
	int is_in_ct_open = !!table_lookup(ct_open, k);
	struct aliased last;

	if (client && !is_in_ct_open) {
		table_update(visitors_new, k, client, BPF_ANY);
		table_delete(visitors, k);
	}
	if (client || !ct_is_open(flags))
		return;
	client = table_lookup(visitors_new, k);
	if (!client)
		return;
	if (is_in_ct_open)
		table_update(visitors, k, client, BPF_ANY);
	if (k->dir != CT_ENTRY_FWD)
		return;
	last.addr = client->src;
	last.time = now_s();
	table_update(aliases, &k->src, &last, BPF_ANY);
}

/* Lets the addresses of the flow in SCRATCH_LEAF follow its entries. */
CHECKED_ONCE int move_clients6(void)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);

	if (!flow)
		return 0;
	move_client6(&flow->key, flow->val.flags);
	move_client6(&flow->other, flow->val.flags);
	return 0;
}

#endif /* SWN_CLIENT_TABLES_H */
