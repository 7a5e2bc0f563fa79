/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* flows.h: counters by caller, callee, port and verdict, for `swarmnet flows`. */
#ifndef SWN_FLOWS_H
#define SWN_FLOWS_H

#include "lib/guard.h"

/* Sampling unit of bytes: a shorter packet counts as this many bytes, with the probability of its share. */
#define BYTES_SAMPLE 32768

/* A period has 256 jiffies, which is between 0.26 and 2.6 seconds. Unlike the clocks, jiffies cost no call. */
#define PERIOD_SHIFT 8

/* Contribution of a packet to the counters. */
struct sample {
	__u32 bytes;
	__u16 opens;     /* 1: the packet begins a connection */
	__u8 refuses;    /* 1: it says that the port is closed */
	__u8 is_renewal; /* 1: if it is allowed, it adds no entry, because it may belong to no connection */
};

/* Returns the bytes for which a packet counts. One that `is_counted` anyway counts with its own length. */
static __always_inline __u32 sampled_bytes(__u32 len, __u32 random, __u32 is_counted)
{
	if (is_counted || len > BYTES_SAMPLE)
		return len;
	return random % BYTES_SAMPLE < len ? BYTES_SAMPLE : 0;
}

/*
 * True for the first packet of a flow in each period. It is always counted, so a quiet flow does not look ended.
 * `ends` stands for both ends, in either direction. Flows that share a slot get other slots in the next period.
 * Each side has its own slots, so that clients and egress cannot hide the flows on overlays.
 */
static __always_inline int is_first_in_period(__u32 side, __u32 ends, __u32 proto, __u32 port)
{
	__u32 period = bpf_jiffies64() >> PERIOD_SHIFT;
	__u64 hash = (((__u64)ends << 32 | proto << 16 | port) * 0x9e3779b97f4a7c15ull ^ period) * 0xff51afd7ed558ccdull;
	__u64 slot = side << SWN_FLOW_PERIOD_BITS | hash >> (64 - SWN_FLOW_PERIOD_BITS);
	struct caches *state = the_caches();

	if (!state || !is_within(&slot, 0, (8 << SWN_FLOW_PERIOD_BITS) - 1) || state->flow_periods[slot] == period)
		return 0;
	state->flow_periods[slot] = period;
	return 1;
}

/* Returns the lower port of a packet, which the connections to one server usually have in common. */
static __always_inline __u16 lower_port(const struct pkt *p)
{
	__u16 source = bpf_ntohs(p->sport);
	__u16 destination = bpf_ntohs(p->dport);

	return source < destination ? source : destination;
}

/* Completes a sample whose `opens` and `refuses` are set. `side` and `ends` are as for `is_first_in_period`. */
CHECKED_ONCE int weigh_sample(struct sample *s, const struct pkt *p, __u32 len, __u32 side, __u32 ends)
{
	int is_first;

	if (!s || !p)
		return 0;
	is_first = is_first_in_period(side, ends, p->proto, side == FLOW_EGRESS ? p->dport : lower_port(p));
	s->is_renewal = is_first && !s->opens && (p->proto == IPPROTO_TCP || p->err);
	s->bytes = sampled_bytes(len, p->random, is_first | s->opens | s->refuses);
	return 0;
}

/*
 * True unless the same task has lately sent a datagram with this destination and these ports. The cache
 * spares endpoints without a policy a hash look-up for each datagram; no verdict depends on it.
 */
static __always_inline int is_new_datagram(__u32 task, __be32 dst, __u32 ports)
{
	__u64 hash = (((__u64)task << 32 | ports) * 0x9e3779b97f4a7c15ull ^ dst) * 0xff51afd7ed558ccdull;
	__u32 slot = (hash >> 48) % SWN_RECENT_DATAGRAMS;
	__u64 *last = bpf_map_lookup_elem(&datagrams, &slot);

	if (!last || *last == hash)
		return 0;
	*last = hash;
	return 1;
}

/* True if a packet may begin a connection. */
static __always_inline int may_open(const struct pkt *p, __u32 task, __be32 dst)
{
	if (p->proto == IPPROTO_TCP)
		return is_syn(p);
	return !p->err && p->frag != FRAG_LATER && is_new_datagram(task + p->proto, dst, p->sport << 16 | p->dport);
}

/* True for a reset that answers a SYN: only that one has no sequence number. */
static __always_inline int is_refusal(struct __sk_buff *skb, __u32 l4)
{
	__u32 seq = 1;

	return !bpf_skb_load_bytes(skb, l4 + offsetof(struct tcphdr, seq), &seq, sizeof(seq)) && !seq;
}

/* Returns the port by which rules and counters know a call: the identifier of an echo is none. */
static __always_inline __be16 called_port(__u8 proto, __be16 port)
{
	return proto == IPPROTO_ICMP ? 0 : port;
}

static __always_inline void add_total(__u32 index)
{
	__u64 *total = bpf_map_lookup_elem(&flow_totals, &index);

	if (total)
		__sync_fetch_and_add(total, 1);
}

/* Adds an entry to `flow_stats`, unless its share has `limit` entries; returns 1 if it has added one. */
static __always_inline int add_flow_stat(const struct flow_key *key, __u32 limit)
{
	static const struct flow_stat empty = {};
	__u64 owner = key->caller + key->side;
	__u32 *used = table_lookup(flow_shares, &owner), first = 1;

	if ((used && *used >= limit) || table_update(flow_stats, key, &empty, BPF_NOEXIST))
		return 0;
	if (used)
		__sync_fetch_and_add(used, 1);
	else
		table_update(flow_shares, &owner, &first, BPF_NOEXIST);
	return 1;
}

/* Returns the entry of a key, which it adds if necessary; null if there is no room. */
static __always_inline struct flow_stat *flow_stat_of(const struct flow_key *key)
{
	struct flow_stat *stat = table_lookup(flow_stats, key);

	if (stat)
		return stat;
	add_flow_stat(key, FLOW_SHARE);
	return table_lookup(flow_stats, key);
}

static __always_inline void add_sample(struct flow_count *count, const struct sample *s)
{
	count->seen = now_s();
	if (s->opens)
		__sync_fetch_and_add(&count->connections, 1);
	if (s->refuses)
		__sync_fetch_and_add(&count->refused, 1);
	if (s->bytes)
		__sync_fetch_and_add(&count->bytes, s->bytes);
}

/*
 * Counts a sample. Only the node of the callee counts a connection for users; on the caller's node, the
 * entry tells the direction of evicted connections.
 */
static __always_inline int count_sample(const struct flow_key *key, __u64 verdict, const struct sample *s)
{
	int is_shown = s->opens && key->side != FLOW_CALLER;
	struct flow_stat *stat;

	if (is_traced() || verdict > FLOW_DENIED)
		return 0;
	stat = s->is_renewal && verdict == FLOW_ALLOWED ? table_lookup(flow_stats, key) : flow_stat_of(key);
	if (is_shown)
		add_total(verdict);
	if (!stat) {
		if (is_shown)
			add_total(TOTAL_UNCOUNTED);
		return 0;
	}
	if (is_within(&verdict, FLOW_ALLOWED, FLOW_DENIED))
		add_sample(&stat->of[verdict], s);
	return 0;
}

#endif /* SWN_FLOWS_H */
