/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * node_health.h: new TCP connections avoid the backends of a node that does not answer.
 *
 * A node is silent if a SYN went there SILENT_AFTER ago, and no packet at all has come from
 * there since. This needs neither heartbeats nor a daemon, and also finds a broken path between two
 * nodes that both reach the managers. A task that ignores a SYN makes an otherwise quiet node look
 * silent, so silence only changes the choice among backends, and never refuses a connection.
 */
#ifndef SWN_NODE_HEALTH_H
#define SWN_NODE_HEALTH_H

#include "lib/hash.h"

#define NS_PER_MS 1000000ull
/* Longer than a round trip between continents, shorter than the second after which TCP repeats a SYN. */
#define SILENT_AFTER (500 * NS_PER_MS)
/* As a rule, the managers have noticed a lost node by then. Otherwise one connection tries the node. */
#define SILENT_UNTIL (SILENT_AFTER + 3000 * NS_PER_MS)
/* Slots to search: with half of the backends silent, one of 65,536 connections finds none. */
#define SILENT_SKIPS 16

/* Notes a SYN to another node. Packet tables leave their SYNs unanswered, and note nothing. */
static __always_inline void expect_answer(const struct pkt *p, __u32 node)
{
	__u64 *since, now;

	if (swn_test || !node || !is_syn(p))
		return;
	since = bpf_map_lookup_elem(&unanswered, &node);
	if (!since)
		return;
	now = bpf_ktime_get_coarse_ns();
	if (!*since)
		*since = now;
	else if (now - *since >= SILENT_UNTIL) /* only this connection tries the node */
		*since = now - SILENT_AFTER;
}

/* Notes a packet from another node. Most packets only read, so all CPUs keep the cache line. */
static __always_inline void end_silence(__u32 node)
{
	__u64 *since = is_traced() ? 0 : bpf_map_lookup_elem(&unanswered, &node);

	if (since && *since)
		*since = 0;
}

CHECKED_ONCE int is_silent(__u32 node)
{
	__u64 *since = bpf_map_lookup_elem(&unanswered, &node);
	__u64 asked = since ? *since : 0, waited;

	if (!asked)
		return 0;
	waited = bpf_ktime_get_coarse_ns() - asked;
	return waited >= SILENT_AFTER && waited < SILENT_UNTIL;
}

/* Like `pick`, but TCP takes one of the next slots if the backend's node is silent; 0 if all are. */
static __always_inline __u32 skip_silent(__u64 range, __u32 r, __u32 proto)
{
	struct be *b;
	__u32 i, id;

	for (i = 0; i < SILENT_SKIPS; i++) {
		id = pick(range, r + i);
		b = proto == IPPROTO_TCP ? bpf_map_lookup_elem(&backends, &id) : 0;
		if (!b || !is_silent(b->node))
			return id;
	}
	return 0;
}

/* Returns a backend on a node that answers: from the slots `near` if they have one, else from `all`. */
CHECKED_ONCE __u32 pick_answering(__u64 near, __u64 all, __u32 r, __u32 proto)
{
	__u32 id = near ? skip_silent(near, r, proto) : 0;

	return id ?: skip_silent(all, r, proto) ?: pick(all, r);
}

/* Returns the backend for a VIP. */
static __always_inline __u32 vip_pick(const struct svc *s, __u32 hash, __u32 proto)
{
	return pick_answering(read_range(&s->mgl), read_range(&s->sel), hash, proto);
}

/* Returns the backend for a published port. */
static __always_inline __u32 mesh_pick(const struct svc *s, __u32 port_flags, const struct ct_key *k)
{
	__u64 near = port_flags & PORT_LOCAL_PREF ? read_range(&s->mgl) : 0;

	return pick_answering(near, read_range(&s->mg), mesh_hash(k, port_flags), k->proto);
}

#endif /* SWN_NODE_HEALTH_H */
