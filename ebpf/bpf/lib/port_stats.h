/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* port_stats.h: connections, failures and response times of each TCP port of this node's tasks. */
#ifndef SWN_PORT_STATS_H
#define SWN_PORT_STATS_H

#include "lib/packet.h"

static __always_inline __u64 *served_ports_word(__be16 port)
{
	struct caches *state = the_caches();

	return state ? &state->served_ports[port / 64] : 0;
}

/* True if any task of this node has ever accepted a connection at this port. */
static __always_inline int is_served_port(__be16 port)
{
	__u64 *word = served_ports_word(port);

	return word && *word >> port % 64 & 1;
}

/* Returns the counters of a port of an endpoint's task; null if there are none, unless `may_create`. */
static __always_inline struct port_stat *port_stat_of(__u32 endpoint_index, __be16 port, int may_create)
{
	static const struct port_stat empty = {};
	struct ep_policy *own = bpf_map_lookup_elem(&ep_policies, &endpoint_index);
	struct port_stat_key key = { .port = port };
	struct port_stat *stat;

	if (!own)
		return 0;
	key.task = own->identity.task;
	stat = bpf_map_lookup_elem(&port_stats, &key);
	if (stat || !may_create)
		return stat;
	bpf_map_update_elem(&port_stats, &key, &empty, BPF_NOEXIST);
	return bpf_map_lookup_elem(&port_stats, &key);
}

CHECKED_ONCE int count_accepted(__u32 endpoint_index, __u32 port)
{
	struct port_stat *stat = port_stat_of(endpoint_index, port, 1);
	__u64 *word = served_ports_word(port), bit = 1ull << port % 64;

	if (word && !(*word & bit))
		*word |= bit;
	if (stat)
		__sync_fetch_and_add(&stat->accepted, 1);
	return 0;
}

CHECKED_ONCE int count_outcome(__u32 endpoint_index, __u32 port, __u32 kind, __u32 may_create)
{
	struct port_stat *stat = port_stat_of(endpoint_index, port, may_create);

	if (!stat)
		return 0;
	if (kind == OUTCOME_SERVED) {
		stat->served_at = now_s();
		stat->failures_in_row = 0;
		return 0;
	}
	stat->failed_at = now_s();
	__sync_fetch_and_add(&stat->failures_in_row, 1);
	if (kind == OUTCOME_REFUSED)
		__sync_fetch_and_add(&stat->refused, 1);
	else
		__sync_fetch_and_add(&stat->reset, 1);
	return 0;
}

static __always_inline void add_response(struct response_histogram *histogram, __u64 bucket, __u64 time_us)
{
	if (!is_within(&bucket, 0, RESPONSE_BUCKETS - 1))
		return;
	__sync_fetch_and_add(&histogram->buckets[bucket], 1);
	__sync_fetch_and_add(&histogram->sum_us, time_us);
}

/* Counts the answer to a request whose last segment came at `asked_ns`. */
CHECKED_ONCE int count_response(__u32 endpoint_index, __u32 port, __u64 asked_ns)
{
	struct port_stat *stat = port_stat_of(endpoint_index, port, 0);
	__u64 now = bpf_ktime_get_ns(), time_us = (now - asked_ns) / 1000, bucket = 0;
	__u32 period = now / (RESPONSE_PERIOD * 1000 * NS_PER_MS);
	struct response_histogram *recent;

	if (!stat || now < asked_ns)
		return 0;
#pragma nounroll
	while (bucket < RESPONSE_BUCKETS - 1 && time_us > (__u64)RESPONSE_FIRST_US << bucket)
		bucket++;
	recent = period & 1 ? &stat->recent[1] : &stat->recent[0];
	if (recent->period != period) {
		__builtin_memset(recent, 0, sizeof(*recent));
		recent->period = period;
	}
	add_response(recent, bucket, time_us);
	add_response(&stat->total, bucket, time_us);
	return 0;
}

#endif /* SWN_PORT_STATS_H */
