/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * enforce.h: network policy on overlays (path `policy`). Each node judges for its own endpoints, with the
 * addresses on the wire: after a VIP's translation, and before the translation back.
 */
#ifndef SWN_ENFORCE_H
#define SWN_ENFORCE_H

#include "lib/frag.h"
#include "lib/policy/connection.h"
#include "lib/policy/reject.h"
#include "lib/policy/tag.h"

/* Sender and receiver of an overlay packet. */
struct ends {
	__u16 from, to; /* endpoint indexes; 0: on another node */
	__be32 dst;
	struct sample sample;
};

/* Fills a key, without the tasks, for the receiver (`inbound`) or the sender. */
static __always_inline void fill_key(struct policy_ct_key *key, const struct pkt *p, const struct ends *e, int inbound)
{
	key->endpoint_index = inbound ? e->to : e->from;
	key->peer = inbound ? p->osrc : e->dst;
	key->port = inbound ? p->dport : p->sport;
	key->peer_port = inbound ? p->sport : p->dport;
	key->proto = p->proto;
	key->is_ipv6 = p->v6;
}

/* False if an element of `eps` has been recycled since its look-up. */
static __always_inline int is_still(const struct ep *ep, __u32 vni, __be32 addr)
{
	barrier(); /* after all other reads of the element */
	return ep->addr == addr && ep->identity.vni == vni;
}

/* Fills the peer's identity from its endpoint index, or else from the address in `x`. */
static __always_inline void identify_peer(struct exchange *x, __u32 endpoint_index, __u32 vni)
{
	struct ep_policy *local = policy_of(endpoint_index);
	struct ep_key key = { .vni = vni };
	struct ep *remote;

	if (!local)
		return;
	key.addr = x->key.peer;
	remote = endpoint_index ? 0 : table_lookup(eps, &key);
	x->peer = local->identity;
	if (remote)
		x->peer = remote->identity;
	if (remote && !is_still(remote, vni, key.addr))
		x->peer = local->identity;
	x->key.peer_task = x->peer.task;
}

/* Returns the verdict of the receiver (`inbound`) or of the sender. */
CHECKED_ONCE int judge_end(const struct pkt *p, const struct ends *e, __u32 vni, __u32 inbound)
{
	struct exchange x = {};
	int verdict;

	if (!p || !e)
		return FLOW_UNKNOWN;
	x.segment = segment_of(p, inbound);
	x.is_error = p->err;
	x.sample = e->sample;
	fill_key(&x.key, p, e, inbound);
	identify_peer(&x, inbound ? e->from : e->to, vni);
	verdict = judge(&x);
	return verdict == FLOW_DENIED && !x.peer.name ? FLOW_UNKNOWN : verdict;
}

/* Returns 0 if both ends let a packet pass, else the verdict. */
static __always_inline int judge_ends(const struct pkt *p, const struct ends *e, __u32 vni)
{
	int verdict = FLOW_ALLOWED;

	if (e->from && !p->err)
		verdict = judge_end(p, e, vni, 0);
	if (e->to && verdict < FLOW_DENIED)
		verdict = judge_end(p, e, vni, 1);
	return verdict < FLOW_DENIED ? 0 : verdict;
}

static __always_inline int is_still_allowed(const struct policy_ct *known, const struct ep_policy *own,
					    const struct ep *remote)
{
	return known->side != FLOW_CALLEE || known->allowed_by == permission(&remote->identity, policy_id(own));
}

/*
 * True if `judge_end` would allow a TCP segment to or from another node, and change no table. Most packets
 * of a protected task end here, with one look-up.
 */
CHECKED_ONCE int is_established(const struct pkt *p, const struct ends *e, const struct ep *remote, __u32 vni)
{
	struct ep_policy *own = p && e && remote ? policy_of(e->from ?: e->to) : 0;
	struct policy_ct_key key = {};
	struct recent_connection *slot;
	struct policy_ct *known;
	struct segment segment;
	__u32 state;

	if (!own || (e->from && e->to) || p->proto != IPPROTO_TCP || p->err | e->sample.bytes | e->sample.opens)
		return 0;
	key.task = own->identity.task;
	key.peer_task = remote->identity.task;
	fill_key(&key, p, e, !e->from);
	slot = recent_slot(&key);
	if (!slot)
		return 0;
	segment = segment_of(p, !e->from);
	state = recent_state(slot);
	if (holds_connection(slot, state, &key))
		return is_still_allowed(&slot->known, own, remote) && is_still(remote, vni, key.peer) &&
		       note_segment(slot, state, &segment);
	known = table_lookup(policy_ct, &key);
	return known && changes_nothing(known, &segment) && is_still_allowed(known, own, remote) &&
	       is_still(remote, vni, key.peer);
}

/*
 * Returns 0 if a unicast packet may pass, else its verdict. Without a policy, only first packets and samples
 * cost more than two array look-ups. `remote` is the entry of the end that may be on another node, or null.
 */
static __always_inline int enforce(struct __sk_buff *skb, struct pkt *p, struct ends *e, __u32 vni, int needs_tag,
				   const struct ep *remote)
{
	struct ep_policy *from = policy_of(e->from), *to = policy_of(e->to);

	if (!from || !to)
		return FLOW_UNKNOWN;
	e->sample.opens = may_open(p, from->identity.task + 2 * to->identity.task + p->osrc, e->dst);
	e->sample.refuses = p->tcp == (TCP_RST | TCP_ACK) ? is_refusal(skb, p->l4) : 0;
	weigh_sample(&e->sample, p, skb->len, FLOW_CALLEE, (from->identity.task + to->identity.task) ^ p->osrc ^ e->dst);
	/* Later segments need no tag: they belong to the connection of a tagged SYN. */
	if (needs_tag && (p->proto != IPPROTO_TCP || e->sample.opens) && write_tag(skb, from->identity.task))
		return FLOW_UNKNOWN;
	if (!(from->policy | to->policy)) {
		if (!(e->sample.bytes | e->sample.opens) || p->frag == FRAG_LATER)
			return 0;
	} else if (p->frag) {
		ordered_frag_ports(p, vni); /* without ports, only a rule for all ports allows the fragment */
	} else if (remote && is_established(p, e, remote, vni)) {
		return 0;
	}
	return judge_ends(p, e, vni);
}

/* True if the endpoint `to` takes a broadcast or multicast. */
static __always_inline int takes_multicast(struct pkt *p, __u32 from, __u32 to, __u32 vni)
{
	struct ends e = { .from = from, .to = to };
	struct ep_policy *own = policy_of(to);

	if (!own)
		return 0;
	if (own->policy)
		ordered_frag_ports(p, vni);
	e.sample.opens = may_open(p, own->identity.task + p->osrc, p->odst);
	return !(own->policy | e.sample.opens) || judge_end(p, &e, vni, 1) < FLOW_DENIED;
}

#endif /* SWN_ENFORCE_H */
