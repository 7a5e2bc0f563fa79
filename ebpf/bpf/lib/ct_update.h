/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * ct_update.h: updates a flow for a packet, and moves it between the two flow tables.
 *
 * A new flow is in `ct_new`. When the backend has answered and the client has sent again, the flow
 * is also in `ct_open` until it ends, and that entry counts. So an idle connection is never evicted by
 * many short connections, or by connections from forged addresses. A forged address cannot reach
 * this state: a server answers its segments with a reset, or silently drops segments without ACK,
 * which do not count here. A flow beyond the share of its service stays in `ct_new`.
 */
#ifndef SWN_CT_UPDATE_H
#define SWN_CT_UPDATE_H

#include "lib/ct_entry.h"
#include "lib/ct_state.h"

/*
 * Sets flags of an entry. Both directions write the flags, on two CPUs at once when one FIN
 * crosses the other, and no flag may be lost. BPF has no atomic operations on 16 bits, so the flags
 * are the upper half of an aligned word.
 */
static __always_inline void ct_add_flags(struct ct_val *v, __u32 flags)
{
	if (flags & ~v->flags)
		__sync_fetch_and_or((__u32 *)(v->mac + 4), flags << 16);
}

static __always_inline void ct_note(struct ct_val *v, __u32 flags, __u32 expires)
{
	ct_add_flags(v, flags & CT_STATE);
	v->expires = expires;
}

/* Moves an entry back to `ct_new`, where the first copy usually still exists. */
static __always_inline void ct_leave(const struct ct_key *k, const struct ct_val *v)
{
	struct ct_val *old = table_lookup(ct_new, k);

	if (old)
		*old = *v;
	else
		table_update(ct_new, k, v, BPF_ANY);
	ct_remove(k);
}

/* Tells the agent that a client's connection to a floating address is established, or has ended. */
static __always_inline void ct_tell_agent(const struct ct_flow *flow)
{
	const struct ct_key *k = flow->key.dir == CT_ENTRY_FWD ? &flow->key : &flow->other;
	struct port *port;

	if (!has_floating() || k->dir != CT_ENTRY_FWD || k->proto != IPPROTO_TCP ||
	    flow->val.flags & (CT_TO_HOST | CT_TO_TASK))
		return;
	port = published_port(k->dst, k->dport, IPPROTO_TCP);
	if (port && port->flags & PORT_FLOATING)
		bpf_map_update_elem(&floating_flows, k, &flow->val.service_index, BPF_ANY);
}

/* Writes both entries of the flow in SCRATCH_LEAF to the right table. `known`: the flow is in `ct_open`. */
CHECKED_ONCE int ct_store(int known, int established)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);

	if (!flow)
		return 0;
	if (established) {
		table_update(ct_open, &flow->other, &flow->mirror, BPF_ANY);
		/* A later packet tries again if the table has not grown yet. */
		if (table_update(ct_open, &flow->key, &flow->val, BPF_ANY) && !known)
			charge_share(&ct_shares, share_of(flow->val.service_index, flow->key.proto), -2);
	} else {
		ct_leave(&flow->other, &flow->mirror);
		if (!known)
			return 0;
		ct_leave(&flow->key, &flow->val);
	}
	ct_tell_agent(flow);
	return 0;
}

/*
 * Copies flags and expiry to the flow's other entry. An evicted entry is created again. If the flow is
 * now established or has ended, both entries move to the right table. `goes_on`: the client has
 * sent after an answer.
 */
static __always_inline int ct_keep(const struct ct_key *k, const struct ct_val *v, __u32 goes_on)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);
	int known, established;
	struct ct_val *o;

	if (!flow)
		return 0;
	flow->key = *k;
	flow->val = *v;
	o = ct_other(&flow->key, &flow->val, &flow->other);
	known = !!table_lookup(ct_open, &flow->key);
	established = !ct_is_closed(&flow->val) &&
		      (known || (goes_on && charge_share(&ct_shares, share_of(flow->val.service_index, flow->key.proto), 2)));
	if (o) {
		ct_note(o, flow->val.flags, flow->val.expires);
		if (established ? known && table_lookup(ct_open, &flow->other) : !known)
			return 0;
	}
	ct_mirror(&flow->key, &flow->val, &flow->mirror);
	if (!o) {
		/*
		 * the tuple belongs to another flow, or to the same flow through another entry node
		 */
		o = ct_find(&flow->other);
		if (o && (!goes_on || !ct_changed_entry_node(o, &flow->mirror)))
			return 0;
	}
	return ct_store(known, established);
}

/*
 * Updates a flow for a packet: extends the timeout of both entries, at most once per second. The
 * flow may move to the other table, so `v` must not be read afterwards.
 */
CHECKED_ONCE int ct_update(const struct ct_key *k, struct ct_val *v, const struct pkt *p, __u32 reply)
{
	__u32 flags, expires, goes_on, now = now_s();

	if (!k || !v || !p || p->err)
		return 0;
	flags = v->flags;
	if (reply)
		flags |= CT_SEEN_REPLY;
	if (p->proto == IPPROTO_TCP && p->tcp & TCP_RST)
		flags |= CT_RST;
	if (p->proto == IPPROTO_TCP && p->tcp & TCP_FIN)
		flags |= reply ? CT_SERVER_FIN : CT_CLIENT_FIN;
	goes_on = !reply && flags & CT_SEEN_REPLY && !ct_is_closed(v) &&
		  (p->proto != IPPROTO_TCP || p->tcp & TCP_ACK);
	expires = now + ct_timeout(p->proto, flags, goes_on || v->expires > now + CT_TCP_NEW);
	if (flags == v->flags && expires == v->expires)
		return 0;
	ct_note(v, flags, expires);
	return ct_keep(k, v, goes_on);
}

static __always_inline void ct_start(struct ct_val *v, __u8 proto)
{
	v->created_or_ack = now_s();
	v->expires = v->created_or_ack + ct_timeout(proto, v->flags, 0);
}

#endif /* SWN_CT_UPDATE_H */
