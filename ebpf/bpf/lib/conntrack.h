/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * conntrack.h: decides whether a packet belongs to the flow that has its tuple, and whether that flow keeps
 * its backend.
 */
#ifndef SWN_CONNTRACK_H
#define SWN_CONNTRACK_H

#include "lib/ct_update.h"

/* Substitutes for a client's port that follow from the client, and so can be found again. Further ones are random. */
#define KNOWN_SUBSTITUTES 4
/* Seconds after which a closed connection has no more segments in flight. */
#define CT_IN_FLIGHT 2

enum verdict { USE, RESELECT, RESET };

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
	if (is_syn(p) && !(v->flags & CT_SEEN_REPLY) &&
	    is_ejected(id, k->dir == CT_VIP_FWD ? k->dport : v->new_server_port))
		return RESELECT;
	if (b->state == BE_DRAINING)
		return is_syn(p) ? RESELECT : USE;
	if (b->state == BE_DOWN)
		return stream ? USE : RESELECT;
	return USE;
}

#endif /* SWN_CONNTRACK_H */
