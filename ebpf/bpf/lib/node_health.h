/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * node_health.h: probes that find silent nodes.
 *
 * A SYN or a datagram to another node causes a probe, which the programs of that node answer. The node is
 * silent if neither the answer nor another packet comes in time. This needs no daemon at either end, does
 * not depend on any task, and also finds a broken path between two nodes that both reach the managers.
 *
 * The same probes measure loss and round-trip time. Each carries a stamp, which the answer returns: a sequence
 * number in the high half, and the low 32 bits of the time.
 */
#ifndef SWN_NODE_HEALTH_H
#define SWN_NODE_HEALTH_H

#include "lib/inject.h"

/* Silence and probes after which UDP sessions move, too: as late as the managers would move them. */
#define LOST_AFTER (2500 * NS_PER_MS)
#define LOST_PROBES 3

/* More unanswered probes in a row are an outage, and do not count as loss. */
#define LOST_IN_A_ROW_MAX 4

enum node_health { NODE_ANSWERS, NODE_SILENT, NODE_LOST };

static __always_inline struct node_probes *probes_of(__u32 node)
{
	return bpf_map_lookup_elem(&unanswered, &node);
}

/* Returns the health of a node. A silent node gets no client that would cause a probe, so this asks for one. */
static __always_inline int health_of(__u32 node)
{
	struct node_probes *probes = probes_of(node), *own;
	__u64 now, first = probes ? probes->first_ns : 0;

	if (!first)
		return NODE_ANSWERS;
	now = bpf_ktime_get_coarse_ns();
	if (now < first + PROBE_SILENT_MS * NS_PER_MS || now >= probes->last_ns + PROBE_VALID_MS * NS_PER_MS)
		return NODE_ANSWERS;
	own = probes_of(0);
	if (own && now >= probes->last_ns + PROBE_EVERY_MS * NS_PER_MS)
		own->skipped = node;
	return now >= first + LOST_AFTER && probes->count >= LOST_PROBES ? NODE_LOST : NODE_SILENT;
}

/* Takes the turn for a probe; returns 0 if the last one is too recent. */
static __always_inline int claim_probe(__u32 node, __u64 now)
{
	struct node_probes *probes = node ? probes_of(node) : 0;

	if (!probes || now < probes->last_ns + PROBE_EVERY_MS * NS_PER_MS)
		return 0;
	if (now >= probes->last_ns + PROBE_VALID_MS * NS_PER_MS)
		probes->first_ns = 0;
	probes->last_ns = now;
	return 1;
}

/* Returns the nodes whose probes are due: `node` in the low half, a skipped node in the high half. */
CHECKED_ONCE __u32 due_probes(__u32 node)
{
	struct node_probes *own = probes_of(0);
	__u32 skipped = own ? own->skipped : 0;
	__u64 now;

	if (!own || !(node | skipped))
		return 0;
	now = bpf_ktime_get_coarse_ns();
	if (skipped)
		own->skipped = 0;
	return (claim_probe(node, now) ? node : 0) | (claim_probe(skipped, now) ? skipped << 16 : 0);
}

/* Sends the probes that a SYN or a datagram to `node` causes. Packet tables and traces send none. */
static __always_inline void probe_nodes(struct __sk_buff *skb, const struct pkt *p, __u32 node)
{
	__u32 due = !swn_test && (p->proto == IPPROTO_UDP || is_syn(p)) ? due_probes(node) : 0;

	if (due & 0xffff)
		inject_copy(skb, due & 0xffff, VNI_PROBE);
	if (due >> 16)
		inject_copy(skb, due >> 16, VNI_PROBE);
}

/* Notes a probe that leaves. */
static __always_inline void note_probe(__u32 node)
{
	struct node_probes *probes = probes_of(node);

	if (!probes)
		return;
	probes->last_ns = bpf_ktime_get_coarse_ns();
	probes->count = probes->first_ns ? probes->count + 1 : 1;
	if (!probes->first_ns)
		probes->first_ns = probes->last_ns;
}

/* Returns the stamp for the next probe of a node. */
static __always_inline __u64 next_stamp(__u32 node)
{
	struct probe_stats *stats = bpf_map_lookup_elem(&probe_stats, &node);

	if (!stats)
		return 0;
	stats->last_sent += 1;
	return (__u64)stats->last_sent << 32 | (__u32)bpf_ktime_get_ns();
}

/* Counts an answer, and the probes since the previous answer as lost. */
static __always_inline void count_answer(__u32 node, __u64 stamp)
{
	struct probe_stats *stats = bpf_map_lookup_elem(&probe_stats, &node);
	__u32 sequence = stamp >> 32;
	__u32 missing;

	if (!stats)
		return;
	missing = sequence - stats->last_answered - 1;
	/* The answer is a duplicate, has been overtaken, or belongs to no probe. */
	if (missing >= stats->last_sent - stats->last_answered)
		return;
	stats->last_answered = sequence;
	stats->answered += 1;
	stats->round_trips_ns += (__u32)(bpf_ktime_get_ns() - stamp);
	if (missing <= LOST_IN_A_ROW_MAX)
		stats->lost += missing;
}

/* Notes a packet from another node. Most packets only read, so all CPUs keep the cache line. */
static __always_inline void end_silence(__u32 node)
{
	struct node_probes *probes = is_traced() ? 0 : probes_of(node);

	if (probes && probes->first_ns)
		probes->first_ns = 0;
}

#endif /* SWN_NODE_HEALTH_H */
