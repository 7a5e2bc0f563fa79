/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* ct_claim.h: claims the reverse tuple of a new flow, with another client port if necessary. */
#ifndef SWN_CT_CLAIM_H
#define SWN_CT_CLAIM_H

#include "lib/conntrack.h"

#define EEXIST 17

enum claim {
	CLAIM_STREAM = 1, /* TCP without SYN: the flow existed before, perhaps through another entry node */
	CLAIM_CLOSED = 2, /* also takes the tuple of a flow that has just closed, or was a single request */
};

/* True if an existing reverse entry belongs to the same flow. */
static __always_inline int ct_same_flow(const struct ct_val *a, const struct ct_val *b)
{
	return a->backend_id == b->backend_id && a->new_server_addr == b->new_server_addr && a->new_server_port == b->new_server_port &&
	       a->new_client_addr == b->new_client_addr && a->new_client_port == b->new_client_port && a->node == b->node;
}

/*
 * True if a flow has been idle so long that a new flow may take the tuple when all tuples are
 * taken. A datagram does not say that no more will follow: a client with 500 DNS queries a second
 * would use up all ports.
 */
static __always_inline int ct_is_idle_request(const struct ct_key *k, const struct ct_val *v)
{
	return k->proto != IPPROTO_TCP && k->proto != IPPROTO_ICMP &&
	       v->expires < now_s() + CT_OTHER - CT_REQUEST && !table_lookup(ct_open, k);
}

/*
 * Claims a reverse tuple; returns 0 or a drop reason. An old entry of the same flow is taken over.
 * The tuple of a flow that has just closed is not free for another flow: the backend keeps it in
 * TIME_WAIT, and would refuse the client's first SYN.
 */
CHECKED_ONCE int ct_claim(const struct ct_key *k, struct ct_val *v, __u32 how)
{
	struct ct_flow *copy = SCRATCH(SCRATCH_LEAF, struct ct_flow);
	struct ct_val *old;
	long rc;
	int same;

	if (!k || !v || !copy)
		return DROP_MALFORMED;
	copy->key = *k;
	copy->val = *v;
	old = ct_find(&copy->key);
	if (old && old->expires >= now_s()) {
		same = ct_same_flow(old, &copy->val);
		if (how & CLAIM_STREAM && (same || ct_changed_entry_node(old, &copy->val)))
			copy->val.flags = ct_with_state_of(copy->val.flags, old->flags);
		else if (!same &&
			 !(how & CLAIM_CLOSED && (ct_is_closed(old) || ct_is_idle_request(&copy->key, old))))
			return DROP_CT_COLLISION;
		v->flags = copy->val.flags;
	}
	rc = table_update(ct_new, &copy->key, &copy->val, old ? BPF_ANY : BPF_NOEXIST);
	if (rc)
		return rc == -EEXIST ? DROP_CT_COLLISION : DROP_CT_FULL;
	/* A full LRU map evicts entries that were never looked up first, even the newest. */
	table_lookup(ct_new, &copy->key);
	if (old)
		ct_remove(&copy->key);
	return 0;
}

/* Claims a reverse tuple; if the client's own port is taken, with another client port. */
CHECKED_ONCE int ct_claim_client(struct ct_key *k, struct ct_val *v, __u32 how)
{
	int i, rc;

	if (!k || !v)
		return DROP_MALFORMED;
	if (how & CLAIM_STREAM && ct_find_client(k, v->new_client_addr, v->new_client_port) && k->dport != v->new_client_port)
		v->flags |= CT_CLIENT_REWRITTEN;
	rc = ct_claim(k, v, how);
	if (rc != DROP_CT_COLLISION)
		return rc;
	v->flags |= CT_CLIENT_REWRITTEN;
	for (i = 0; i < SWN_CLAIM_TRIES; i++) {
		k->dport = substitute_port(v->new_client_addr, v->new_client_port, i);
		rc = ct_claim(k, v, i < SWN_CLAIM_TRIES / 2 ? 0 : CLAIM_CLOSED);
		if (rc != DROP_CT_COLLISION)
			return rc;
	}
	return rc;
}

/* Returns how the first packet of a flow may claim its tuple. */
static __always_inline __u32 claim_of(const struct pkt *p)
{
	return p->proto == IPPROTO_TCP && !is_syn(p) ? CLAIM_STREAM : 0;
}

#endif /* SWN_CT_CLAIM_H */
