/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * conntrack.h: flow table. A flow has two entries, one per direction. Only the forward direction
 * creates a flow. Its reverse entry is written first, because it decides whether the rewritten
 * tuple is free.
 *
 * A new flow is in `ct_new`. When the backend has answered and the client has sent again, the flow
 * is also in `ct_open` until it ends, and that entry counts. So an idle connection is never evicted by
 * many short connections, or by connections from forged addresses. A forged address cannot reach
 * this state: a server answers its segments with a reset, or silently drops segments without ACK,
 * which do not count here. A flow beyond the share of its service stays in `ct_new`.
 */
#ifndef SWN_CONNTRACK_H
#define SWN_CONNTRACK_H

#include "lib/backend.h"
#include "lib/shares.h"

#define CT_ENDS (CT_CLIENT_FIN | CT_SERVER_FIN | CT_RST)
#define CT_STATE (CT_SEEN_REPLY | CT_ENDS)
/* Substitutes for a client's port that follow from the client, and so can be found again. Further ones are random. */
#define KNOWN_SUBSTITUTES 4
/* Seconds after which a closed connection has no more segments in flight. */
#define CT_IN_FLIGHT 2

enum verdict { USE, RESELECT, RESET };

/* Copies of both entries of a flow, in a scratch buffer. */
struct ct_flow {
	struct ct_key key, other;
	struct ct_val val, mirror;
};

/* Returns the buffer for a flow with the forward key `k`, with an empty value. */
static __always_inline struct ct_flow *ct_new_flow(const struct ct_key *k)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_NEW_FLOW, struct ct_flow);

	if (flow) {
		flow->key = *k;
		flow->val = (struct ct_val){};
	}
	return flow;
}

/* Adds the forward entry of a new flow; returns 0 or a drop reason. */
static __always_inline int ct_add(const struct ct_flow *flow)
{
	return table_update(ct_new, &flow->key, &flow->val, BPF_ANY) ? DROP_CT_FULL : 0;
}

static __always_inline void ct_key_of(struct ct_key *k, const struct pkt *p, __u32 vni, __u32 node,
				      __u8 dir)
{
	__builtin_memset(k, 0, sizeof(*k));
	k->vni = vni;
	k->node = node;
	k->src = p->src;
	k->dst = p->dst;
	k->sport = p->sport;
	k->dport = p->dport;
	k->proto = p->proto;
	k->dir = dir;
	k->is_ipv6 = p->v6;
}

static __always_inline struct ct_val *ct_find(const struct ct_key *k)
{
	struct ct_val *v = table_lookup(ct_open, k);

	return v ? v : table_lookup(ct_new, k);
}

/* Removes an entry from `ct_open`, if it is there. */
static __always_inline void ct_remove(const struct ct_key *k)
{
	struct ct_val *v = table_lookup(ct_open, k);

	if (!v)
		return;
	charge_share(&ct_shares, share_of(v->service_index, k->proto), -1);
	table_delete(ct_open, k);
}

static __always_inline int same_key(const struct ct_key *a, const struct ct_key *b)
{
	return !((a->vni ^ b->vni) | (a->node ^ b->node) | (a->src ^ b->src) | (a->dst ^ b->dst) |
		 (a->sport ^ b->sport) | (a->dport ^ b->dport) | (a->proto ^ b->proto) |
		 (a->dir ^ b->dir));
}

static __always_inline int ct_is_closed(const struct ct_val *v)
{
	return v->flags & CT_RST || (v->flags & (CT_CLIENT_FIN | CT_SERVER_FIN)) == (CT_CLIENT_FIN | CT_SERVER_FIN);
}

static __always_inline int ct_has_ended(const struct ct_val *v)
{
	return ct_is_closed(v) || v->expires < now_s();
}

static __always_inline __u32 ct_timeout(__u8 proto, __u32 flags, __u32 established)
{
	if (proto == IPPROTO_ICMP)
		return CT_ICMP;
	if (proto != IPPROTO_TCP)
		return CT_OTHER;
	if (flags & CT_RST || (flags & (CT_CLIENT_FIN | CT_SERVER_FIN)) == (CT_CLIENT_FIN | CT_SERVER_FIN))
		return CT_TCP_CLOSING;
	return established ? CT_TCP_ESTABLISHED : CT_TCP_NEW;
}

/* Writes the key of the flow's other entry; bpf/abi has the table. */
static __always_inline void fill_pair(const struct ct_key *k, const struct ct_val *v, struct ct_key *out)
{
	*out = *k;
	out->node = 0;
	if (v->flags & CT_HAIRPIN) {
		out->sport = k->dport;
		out->dport = k->sport;
		return;
	}
	if (k->dir == CT_VIP_REV || k->dir == CT_ENTRY_REV || k->dir == CT_BACK_REV) {
		/* client's direction: from the client to the called address */
		int remote = k->dir == CT_BACK_REV && !(v->flags & CT_LOCAL_ENTRY);
		int vip = k->dir == CT_VIP_REV;

		out->src = vip ? k->dst : v->new_client_addr;
		out->sport = vip ? k->dport : v->new_client_port;
		out->dst = remote ? k->src : v->new_server_addr;
		out->dport = remote || vip ? k->sport : v->new_server_port;
		out->node = remote ? v->node : 0;
		out->dir = vip ? CT_VIP_FWD : remote ? CT_BACK_FWD : CT_ENTRY_FWD;
		return;
	}
	/* reply's direction: from the backend to the client, as the backend sees the client */
	out->src = v->new_server_addr;
	out->sport = k->dir == CT_VIP_FWD ? k->dport : v->new_server_port;
	out->dst = k->dir == CT_VIP_FWD ? k->src : v->new_client_addr;
	out->dport = k->dir == CT_VIP_FWD ? k->sport : v->new_client_port;
	out->dir = k->dir == CT_VIP_FWD ? CT_VIP_REV : CT_BACK_REV;
	if (k->dir == CT_ENTRY_FWD && v->node) {
		out->node = v->node;
		out->dir = CT_ENTRY_REV;
	}
}

CHECKED_ONCE int ct_pair(const struct ct_key *k, const struct ct_val *v, struct ct_key *out)
{
	if (k && v && out)
		fill_pair(k, v, out);
	return 0;
}

/* True if an entry names `other` as the other entry of its flow. */
CHECKED_ONCE int ct_is_paired_with(const struct ct_key *k, const struct ct_val *v, const struct ct_key *other)
{
	struct ct_key named;

	if (!k || !v || !other)
		return 0;
	fill_pair(k, v, &named);
	return same_key(&named, other);
}

/* Writes the value of the flow's other entry; bpf/abi has the table. */
static __always_inline void ct_mirror(const struct ct_key *k, const struct ct_val *v,
				      struct ct_val *out)
{
	int back = k->dir == CT_VIP_REV || k->dir == CT_ENTRY_REV || k->dir == CT_BACK_REV;

	*out = *v;
	if (v->flags & CT_HAIRPIN) {
		out->flags ^= CT_HAIRPIN_BACK;
		return;
	}
	out->new_server_addr = back ? k->src : k->dst;
	if (k->dir == CT_VIP_FWD || k->dir == CT_VIP_REV)
		return;
	out->new_server_port = back ? k->sport : k->dport;
	out->new_client_addr = back ? k->dst : k->src;
	out->new_client_port = back ? k->dport : k->sport;
	if (k->dir == CT_BACK_FWD) {
		out->new_server_addr = 0;
		out->new_server_port = 0;
	}
}

/*
 * Finds the other entry of a flow and fills its key. Returns null if the entry was evicted, or if
 * another flow has the tuple by now: the two entries of a flow name each other.
 */
static __always_inline struct ct_val *ct_other(const struct ct_key *k, const struct ct_val *v,
					       struct ct_key *other)
{
	struct ct_val *o;

	ct_pair(k, v, other);
	o = ct_find(other);
	return o && ct_is_paired_with(other, o, k) ? o : 0;
}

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

/* True if the same client's flow now comes through another entry node. */
static __always_inline int ct_changed_entry_node(const struct ct_val *old, const struct ct_val *v)
{
	return old->new_client_addr && old->new_client_addr == v->new_client_addr && old->new_client_port == v->new_client_port &&
	       (old->new_server_port == v->new_server_port || !old->new_server_port || !v->new_server_port);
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

/*
 * Removes a flow before a backend is chosen again. If a closed flow has used a published port, the
 * tuple at the backend stays taken, because the backend keeps it in TIME_WAIT, unless `k` is that tuple.
 */
CHECKED_ONCE int ct_forget(const struct ct_key *k, const struct ct_val *v)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);

	if (!k || !v || !flow)
		return 0;
	flow->key = *k;
	if ((flow->key.dir == CT_VIP_FWD || flow->key.dir == CT_BACK_REV || !ct_is_closed(v)) &&
	    ct_other(&flow->key, v, &flow->other)) {
		ct_remove(&flow->other);
		table_delete(ct_new, &flow->other);
	}
	ct_remove(&flow->key);
	table_delete(ct_new, &flow->key);
	return 0;
}

/* Returns the port that a backend sees instead of the client's own, at the n-th try. */
static __always_inline __be16 substitute_port(__be32 client, __be16 port, __u32 n)
{
	__u32 r = n < KNOWN_SUBSTITUTES ? mix(mix(0, client), n << 16 | port) : bpf_get_prandom_u32();

	return bpf_htons(1024 + r % (65536 - 1024));
}

/*
 * Finds the established flow of a client with a task of this node, through any entry node. If there
 * is one, writes the port that the task sees into the reverse key, and returns 1.
 */
CHECKED_ONCE int ct_find_client(struct ct_key *rev, __be32 client, __u32 port)
{
	struct ct_key *key = SCRATCH(SCRATCH_LEAF, struct ct_key);
	struct ct_val *v;
	__u32 n;

	if (!rev || !key || rev->dir != CT_BACK_REV)
		return 0;
	*key = *rev;
	for (n = 0; n <= KNOWN_SUBSTITUTES; n++) {
		BARRIER(client); /* clang would compute the hash ahead, and keep its parts on the stack */
		key->dport = n ? substitute_port(client, port, n - 1) : port;
		v = table_lookup(ct_open, key);
		if (v && v->new_client_addr == client && v->new_client_port == port) {
			rev->dport = key->dport;
			return 1;
		}
	}
	return 0;
}

/*
 * True if a segment with the tuple of a closed flow belongs to a later connection of the client, which
 * began at another entry node. A closed flow stays in `ct_new` until its place is needed.
 */
static __always_inline int ct_superseded(const struct ct_key *k, const struct ct_val *v,
					 const struct pkt *p, struct ct_key *rev)
{
	struct ct_val *later;

	if (!ct_is_closed(v) || p->tcp & (TCP_FIN | TCP_RST) ||
	    v->expires + CT_IN_FLIGHT >= now_s() + CT_TCP_CLOSING)
		return 0;
	ct_pair(k, v, rev);
	later = ct_find_client(rev, k->src, k->sport) ? table_lookup(ct_open, rev) : 0;
	return later && later->node != v->node;
}

/*
 * True if a packet may belong to the flow with the same tuple. For a SYN, this means a repeated
 * SYN: no side has ended the flow, and the entry for the answer exists.
 */
static __always_inline int ct_is_same_connection(const struct ct_key *k, const struct ct_val *v,
				      const struct pkt *p)
{
	struct ct_key other = {};

	if (p->err)
		return 1;
	if (p->proto == IPPROTO_TCP && !is_syn(p))
		return !ct_superseded(k, v, p, &other);
	if (ct_has_ended(v))
		return 0;
	return p->proto != IPPROTO_TCP || (!(v->flags & CT_ENDS) && ct_other(k, v, &other));
}

/* Decides whether a flow keeps its backend; a draining backend keeps its flows. */
CHECKED_ONCE int ct_usable(const struct ct_key *k, const struct ct_val *v, const struct pkt *p)
{
	struct backend *b;
	int stream;
	__u32 id;

	if (!k || !v || !p)
		return RESELECT;
	id = v->backend_id;
	stream = p->proto == IPPROTO_TCP && !is_syn(p);
	b = table_lookup(backends, &id);
	if (p->err)
		return b ? USE : RESELECT;
	if (!ct_is_same_connection(k, v, p))
		return RESELECT;
	if (!b)
		return stream ? RESET : RESELECT;
	if (!stream && health_of(b->node) >= (is_syn(p) || !(v->flags & CT_SEEN_REPLY) ? NODE_SILENT : NODE_LOST))
		return RESELECT;
	if (b->state == BE_DRAINING)
		return is_syn(p) ? RESELECT : USE;
	if (b->state == BE_DOWN)
		return stream ? USE : RESELECT;
	return USE;
}

static __always_inline void ct_start(struct ct_val *v, __u8 proto)
{
	v->created_or_ack = now_s();
	v->expires = v->created_or_ack + ct_timeout(proto, v->flags, 0);
}

#endif /* SWN_CONNTRACK_H */
