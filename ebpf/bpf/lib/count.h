/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* count.h: counters: packets and connections by service, traffic by address. */
#ifndef SWN_COUNT_H
#define SWN_COUNT_H

#include "lib/guard.h"

/* Sampling rate for packets within a connection: one of 16 is counted, as 16 packets. */
#define TRAFFIC_SAMPLE 16

/* Returns a random number for samples: a linear congruential generator (Knuth's MMIX) is cheaper than the helper. */
static __always_inline __u16 sample_random(void)
{
	__u32 zero = 0;
	struct budget *b = bpf_map_lookup_elem(&budget, &zero);

	if (!b)
		return 0;
	b->random = b->random * 6364136223846793005ull + 1442695040888963407ull;
	return b->random >> 48;
}

/* Adds to this CPU's counters of a service, which take memory only from their first use on. */
CHECKED_ONCE int add_svc_stat(__u32 index, __u32 packets, __u32 bytes, __u32 flows, __u32 refused)
{
	static const struct svc_stat empty = {};
	struct svc_stat *stat;

	if (is_traced())
		return 0;
	stat = bpf_map_lookup_elem(&svc_stats, &index);
	if (!stat) {
		bpf_map_update_elem(&svc_stats, &index, &empty, BPF_NOEXIST);
		stat = bpf_map_lookup_elem(&svc_stats, &index);
	}
	if (!stat)
		return 0;
	stat->packets += packets;
	stat->bytes += bytes;
	stat->flows += flows;
	stat->refused += refused;
	return 0;
}

static __always_inline void count_svc(struct __sk_buff *skb, __u32 index)
{
	add_svc_stat(index, 1, skb->len, 0, 0);
}

static __always_inline void count_flow(__u32 index, __u32 refused)
{
	add_svc_stat(index, 0, 0, !refused, refused);
}

/* Returns the counters of a pair, which it creates if necessary. */
static __always_inline struct traffic *traffic_of(const struct traffic_key *key)
{
	struct traffic first = {};
	struct traffic *t = table_lookup(traffic, key);

	if (!t) {
		table_update(traffic, key, &first, BPF_NOEXIST);
		t = table_lookup(traffic, key);
	}
	return t;
}

static __always_inline void note_refusal(struct traffic *t)
{
	__sync_fetch_and_add(&t->refusals, 1);
	t->refused_at = now_s();
}

/* Records that a task has refused a client of a published port. */
CHECKED_ONCE int add_refusal(const struct traffic_key *key)
{
	struct traffic_key k;
	struct traffic *t;

	if (!key || is_traced())
		return 0;
	k = *key;
	t = traffic_of(&k);
	if (t)
		note_refusal(t);
	return 0;
}

/* Records that a private port has refused a client. The key has protocol and port, so scanners evict no counters. */
CHECKED_ONCE int add_private_refusal(__u32 proto, __u32 port)
{
	struct traffic_key k = { .vni = VNI_MESH_FWD, .src = bpf_htonl(proto), .dst = bpf_htonl(port) };
	struct traffic *t = is_traced() ? 0 : traffic_of(&k);

	if (t)
		note_refusal(t);
	return 0;
}

/* Adds a frame of `len` bytes to the counters of a pair; `reason` is that of its drop, or 0. */
CHECKED_ONCE int add_traffic(const struct traffic_key *key, const struct pkt *p, __u32 reason, __u32 len)
{
	struct traffic_key k;
	struct traffic *t;
	__u32 sampled, syn;

	if (!key || !p)
		return 0;
	k = *key;
	sampled = !(p->random % TRAFFIC_SAMPLE);
	syn = is_syn(p);
	if (reason == COUNT_OUTER_FRAG)
		reason = 0;
	if (is_traced() || !(reason || syn || sampled))
		return 0;
	t = traffic_of(&k);
	if (!t)
		return 0;
	if (sampled) {
		__sync_fetch_and_add(&t->packets, TRAFFIC_SAMPLE);
		__sync_fetch_and_add(&t->bytes, (__u64)len * TRAFFIC_SAMPLE);
	}
	if (reason) {
		__sync_fetch_and_add(&t->dropped, 1);
		t->reason = reason;
		if (syn || (p->proto == IPPROTO_UDP && !p->err))
			note_refusal(t);
	} else if (syn) {
		__sync_fetch_and_add(&t->flows, 1);
	}
	return 0;
}

/*
 * Counts the traffic between two addresses: the last step for a task's packet. Every new connection
 * and every drop is counted. Other packets seldom pay for a call, which is slow with return thunks.
 */
static __always_inline void count_traffic(struct __sk_buff *skb, const struct traffic_key *key, const struct pkt *p)
{
	__u32 reason = load_meta(skb, META_DROP_REASON);

	if (!reason && p->random % TRAFFIC_SAMPLE && !is_syn(p))
		return;
	store_meta(skb, META_DROP_REASON, 0);
	add_traffic(key, p, reason, skb->len);
}

#endif /* SWN_COUNT_H */
