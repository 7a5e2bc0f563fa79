/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* flows.h: counters by caller, callee, port and verdict, for `swarmnet flows`. */
#ifndef SWN_FLOWS_H
#define SWN_FLOWS_H

#include "lib/guard.h"

/* Sampling unit of bytes: a shorter packet counts as this many bytes, with the probability of its share. */
#define BYTES_SAMPLE 32768

/* Contribution of a packet to the counters. */
struct sample {
	__u32 bytes;
	__u16 opens;   /* 1: the packet begins a connection */
	__u16 refuses; /* 1: it says that the port is closed */
};

/* Returns the bytes for which a packet counts. A first packet is counted anyway, so with its own length. */
static __always_inline __u32 sampled_bytes(struct __sk_buff *skb, __u32 random, __u32 opens)
{
	__u32 len = skb->len;

	if (opens || len > BYTES_SAMPLE)
		return len;
	return random % BYTES_SAMPLE < len ? BYTES_SAMPLE : 0;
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

/* Adds an entry to `flow_stats`, unless its caller has used up its share. */
static __always_inline void add_flow_stat(const struct flow_key *key)
{
	static const struct flow_stat empty = {};
	__u64 owner = key->caller + key->side;
	__u32 *used = table_lookup(flow_shares, &owner), first = 1;

	if ((used && *used >= FLOW_SHARE) || table_update(flow_stats, key, &empty, BPF_NOEXIST))
		return;
	if (used)
		__sync_fetch_and_add(used, 1);
	else
		table_update(flow_shares, &owner, &first, BPF_NOEXIST);
}

/*
 * Counts a sample. Only the node of the callee counts a connection for users; on the caller's node, the
 * entry tells the direction of evicted connections.
 */
static __always_inline int count_sample(const struct flow_key *key, __u64 verdict, const struct sample *s)
{
	int is_shown = s->opens && key->side != FLOW_CALLER;
	struct flow_count *count;
	struct flow_stat *stat;

	if (is_traced() || verdict > FLOW_DENIED)
		return 0;
	stat = table_lookup(flow_stats, key);
	if (!stat) {
		add_flow_stat(key);
		stat = table_lookup(flow_stats, key);
	}
	if (is_shown)
		add_total(verdict);
	if (!stat) {
		if (is_shown)
			add_total(TOTAL_UNCOUNTED);
		return 0;
	}
	if (!is_within(&verdict, FLOW_ALLOWED, FLOW_DENIED))
		return 0;
	count = &stat->of[verdict];
	count->seen = now_s();
	if (s->opens)
		__sync_fetch_and_add(&count->connections, 1);
	if (s->refuses)
		__sync_fetch_and_add(&count->refused, 1);
	if (s->bytes)
		__sync_fetch_and_add(&count->bytes, s->bytes);
	return 0;
}

#endif /* SWN_FLOWS_H */
