/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * client_flows.h: counters for the clients of published ports, on the node of the task.
 *
 * Anybody can be a client, so each service has a small share of `flow_stats` for single clients. One more entry
 * for each port counts all of them. The agent shows the difference as the other clients, so nothing is lost if a
 * client has no room, or is evicted.
 */
#ifndef SWN_CLIENT_FLOWS_H
#define SWN_CLIENT_FLOWS_H

#include "lib/count.h"
#include "lib/policy/rules.h"

/* Adds the entry of a single client, unless its service, or all services together, have too many. */
static __always_inline int add_client(const struct flow_key *key)
{
	__u64 all_services = FLOW_CLIENT;
	__u32 *used = table_lookup(flow_shares, &all_services);
	__u32 first = 1;

	if ((used && *used >= FLOW_CLIENTS_MAX) || !add_flow_stat(key, FLOW_CLIENT_SHARE))
		return 0;
	if (used)
		__sync_fetch_and_add(used, 1);
	else
		table_update(flow_shares, &all_services, &first, BPF_NOEXIST);
	return 1;
}

/*
 * Counts a packet of either direction between a client and the target port of the task behind `ifindex`. `is_new`:
 * the packet has created its flow.
 */
CHECKED_ONCE int count_client(const struct pkt *p, __be32 client, __u32 ifindex, __u32 port, __u32 is_new)
{
	struct sample sample = {};
	struct flow_stat *stat;
	struct flow_key *key;
	int is_first;

	if (!p || p->err || is_traced())
		return 0;
	sample.opens = is_new && (p->proto != IPPROTO_TCP || is_syn(p));
	is_first = is_first_in_period(FLOW_CLIENT, client ^ ifindex, p->proto, port);
	sample.bytes = sampled_bytes(L3 + p->len, sample_random(), is_first | sample.opens);
	key = sample.bytes ? SCRATCH(SCRATCH_LEAF, struct flow_key) : 0;
	if (!key)
		return 0;
	*key = (struct flow_key){ .port = port, .proto = p->proto, .side = FLOW_ALL_CLIENTS };
	key->caller = name_behind_gateway(ifindex);
	stat = key->caller ? flow_stat_of(key) : 0;
	if (!stat)
		return 0;
	add_sample(&stat->of[FLOW_ALLOWED], &sample);
	key->side = FLOW_CLIENT;
	key->addr.word[2] = bpf_htonl(0xffff);
	key->addr.word[3] = client;
	stat = table_lookup(flow_stats, key);
	if (!stat && add_client(key))
		stat = table_lookup(flow_stats, key);
	if (stat)
		add_sample(&stat->of[FLOW_ALLOWED], &sample);
	return 0;
}

/* Counts a task's reply in the flow `v`. Inlined, this would enlarge the frame of its caller. */
static __noinline int count_reply_to_client(struct __sk_buff *skb, const struct pkt *p, const struct ct_val *v)
{
	return count_client(p, v->new_client_addr, in_dev(skb), p->sport, 0);
}

#endif /* SWN_CLIENT_FLOWS_H */
