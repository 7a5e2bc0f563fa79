/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * frag.h: ports of fragmented datagrams. Only the first fragment has ports; they are remembered for
 * the later ones.
 *
 * Fragments may arrive in any order (RFC 791), and a program cannot let a packet wait. If a later
 * fragment from outside arrives before the first one, the program keeps a copy and passes the
 * fragment on to the host's stack, which may be its destination. If the first fragment turns out to
 * be for a published port, the copies are received once more.
 */
#ifndef SWN_FRAG_H
#define SWN_FRAG_H

#include "lib/packet.h"
#include "lib/scratch.h"

#define FRAG_SECONDS 30 /* as long as Linux waits for the rest of a datagram */
#define HELD_SECONDS 1  /* afterwards, another datagram may have the same identification */
#define HELD_PIECES 8   /* copies per datagram */

/* Replaces the frame by a kept copy. */
static __noinline int put_frame(struct __sk_buff *skb, const struct held *h)
{
	__u64 len = h->len;

	if (!is_within(&len, L3, SWN_HELD_LEN) || bpf_skb_change_tail(skb, len, 0))
		return DROP_HELPER_FAILED;
	return bpf_skb_store_bytes(skb, 0, h->frame, len, BPF_F_RECOMPUTE_CSUM) ? DROP_HELPER_FAILED : 0;
}

/* Copies the frame into the per-CPU buffer; returns null if it is too long. */
static __always_inline struct held *copy_frame(struct __sk_buff *skb)
{
	__u64 len = skb->len;
	struct held *h = SCRATCH(SCRATCH_HELD, struct held);

	if (!h || !is_within(&len, L3, SWN_HELD_LEN) || bpf_skb_load_bytes(skb, 0, h->frame, len))
		return 0;
	h->len = len;
	h->time = now_s();
	return h;
}

/* Keeps a copy of a later fragment; returns 0 if no copy is needed or all places are taken. */
static __noinline int hold(struct __sk_buff *skb, const struct pkt *p, const struct frag_key *k)
{
	__be32 src = p->osrc, dst = p->odst;
	struct held_key key = { .of = *k };
	void *held = inner_map(&held_outer, swn_main);
	struct held *old, *h = 0;
	__u32 i, now = now_s();

	/* Nodes of the swarm often send fragments of outer packets; no copies are needed. */
	if (!held || is_traced() || p->proto != IPPROTO_UDP || !is_served_address(&dst) ||
	    table_lookup(peers, &src))
		return 0;
	for (i = 0; i < HELD_PIECES; i++) {
		key.number = i;
		old = bpf_map_lookup_elem(held, &key);
		if (!old || old->time + HELD_SECONDS < now)
			break;
	}
	if (i < HELD_PIECES)
		h = copy_frame(skb);
	return h && !bpf_map_update_elem(held, &key, h, BPF_ANY);
}

/*
 * Receives the kept copies of later fragments again, after the first fragment; returns 0 or a drop
 * reason.
 */
static __noinline int release(struct __sk_buff *skb, const struct frag_key *k)
{
	struct held_key key = { .of = *k };
	void *held = inner_map(&held_outer, swn_main);
	struct held *h, *first;
	__u32 i; /* not on the stack: the verifier of Linux 6.1 would find no end of the loop */

	if (!held || is_traced() || !bpf_map_lookup_elem(held, &key))
		return 0;
	first = copy_frame(skb);
	if (!first)
		return 0;
	for (i = 0; i < HELD_PIECES; i++) {
		key.number = i;
		h = bpf_map_lookup_elem(held, &key);
		if (!h)
			break;
		if (h->time + HELD_SECONDS >= first->time && !put_frame(skb, h))
			bpf_clone_redirect(skb, in_dev(skb), BPF_F_INGRESS);
		bpf_map_delete_elem(held, &key);
	}
	return put_frame(skb, first);
}

/* Fills the ports that the first fragment of a datagram had; returns 0 if they are not known. */
static __always_inline int recall_ports(const struct frag_key *key, __be16 *sport, __be16 *dport)
{
	struct frag_val *first = table_lookup(frags, key);

	if (!first || first->time + FRAG_SECONDS < now_s())
		return 0;
	*sport = first->sport;
	*dport = first->dport;
	return 1;
}

static __always_inline void frag_key_of(struct frag_key *key, const struct pkt *p, __u32 vni)
{
	*key = (struct frag_key){
		.vni = vni, .src = p->osrc, .dst = p->odst, .id = p->id, .proto = p->proto, .is_ipv6 = p->v6,
	};
}

static __always_inline void record_ports(const struct frag_key *key, const struct pkt *p)
{
	struct frag_val val = { .sport = p->sport, .dport = p->dport, .time = now_s() };

	table_update(frags, key, &val, BPF_ANY);
}

/*
 * Records the ports of a first fragment, or fills in the ports of a later fragment; returns 0 or a
 * drop reason. It is for fragments that come in order, so none is held.
 */
CHECKED_ONCE int ordered_frag_ports(struct pkt *p, __u32 vni)
{
	struct frag_key key;

	if (!p || p->frag == FRAG_NONE || p->err)
		return 0;
	frag_key_of(&key, p, vni);
	if (p->frag == FRAG_FIRST)
		record_ports(&key, p);
	else if (!recall_ports(&key, &p->sport, &p->dport))
		return DROP_FRAG_NO_FIRST;
	return 0;
}

/* Records the ports of a first fragment from outside; returns 0 or a drop reason. */
static __noinline int first_frag_ports(struct __sk_buff *skb, const struct pkt *p)
{
	struct frag_key key;

	if (p->err)
		return 0;
	frag_key_of(&key, p, VNI_HOST);
	record_ports(&key, p);
	return release(skb, &key);
}

/* Fills in the ports of a later fragment from outside, or holds it; returns 0 or a drop reason. */
static __noinline int later_frag_ports(struct __sk_buff *skb, struct pkt *p)
{
	struct frag_key key;

	frag_key_of(&key, p, VNI_HOST);
	/* While the copy is made, another CPU may meet the first fragment. */
	if (!table_lookup(frags, &key) && !hold(skb, p, &key))
		return DROP_FRAG_NO_FIRST;
	return recall_ports(&key, &p->sport, &p->dport) ? 0 : DROP_FRAG_NO_FIRST;
}

/* Does the work of `ordered_frag_ports` for a packet outside the tunnels, where fragments come in any order. */
static __always_inline int host_frag_ports(struct __sk_buff *skb, struct pkt *p)
{
	if (p->frag == FRAG_NONE)
		return 0;
	return p->frag == FRAG_FIRST ? first_frag_ports(skb, p) : later_frag_ports(skb, p);
}

#endif /* SWN_FRAG_H */
