/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* egress.h: network policy for packets that leave by a gateway. It tracks no connections: each packet needs a rule. */
#ifndef SWN_EGRESS_H
#define SWN_EGRESS_H

#include "lib/count.h"
#include "lib/policy/reject.h"
#include "lib/policy/rules.h"

/* Packet that leaves by a gateway. */
struct egress {
	struct egress_key key;
	struct sample sample;
};

/* True for a public address that no node is known to have. */
static __always_inline int is_internet(const struct egress_key *key)
{
	const struct addr6 *addr6 = &key->addr;
	__be32 addr = addr6->word[3];

	if (key->is_ipv6)
		return bpf_ntohl(addr6->word[0]) >> 29 == 1 && !own_alias(addr6) && !alias_of_peer(addr6);
	if (IN_RANGE(addr, 0, 0, 8) || IN_RANGE(addr, 10, 0, 8) || IN_RANGE(addr, 100, 64, 10) ||
	    IN_RANGE(addr, 127, 0, 8) || IN_RANGE(addr, 169, 254, 16) || IN_RANGE(addr, 172, 16, 12) ||
	    IN_RANGE(addr, 192, 168, 16) || IN_RANGE(addr, 198, 18, 15) || IN_RANGE(addr, 224, 0, 3))
		return 0;
	return !bpf_map_lookup_elem(&local_addrs, &addr) && !table_lookup(peers, &addr);
}

CHECKED_ONCE int allows_destination(const struct egress_key *called, __u64 policy, __u32 shift)
{
	struct egress_key key;

	if (!called)
		return 0;
	key = *called;
	key.prefixlen = 8 * (sizeof(key) - sizeof(key.prefixlen));
	key.policy = policy;
	key.port = block_of(key.port, shift);
	key.is_ipv6 |= shift;
	if (bpf_map_lookup_elem(&egress_rules, &key))
		return 1;
	key.port = 0;
	key.proto = 0;
	key.is_ipv6 = called->is_ipv6;
	if (!shift && bpf_map_lookup_elem(&egress_rules, &key))
		return 1;
	key.policy = POLICY_OF_NODES;
	return has_rule(policy, PEER_INTERNET, called->proto, called->port, shift) &&
	       !bpf_map_lookup_elem(&egress_rules, &key) && is_internet(called);
}

/* Returns the names by which a service has looked an address up, and notes the use. */
static __always_inline struct resolved *find_resolved(const struct egress_key *called, __u64 caller)
{
	struct resolved_key key = { .caller = caller, .addr = called->addr };
	struct resolved *names = table_lookup(resolved, &key);
	__u32 now;

	if (!names)
		return 0;
	now = now_s();
	if (names->used != now)
		names->used = now;
	return names;
}

CHECKED_ONCE int allows_name(const struct egress_key *called, __u64 caller, __u64 policy, __u32 shift)
{
	struct resolved *names = called ? find_resolved(called, caller) : 0;
	int i;

	if (!names)
		return 0;
#pragma unroll
	for (i = 0; i < RESOLVED_PEERS; i++) {
		if (has_rule(policy, names->peers[i], called->proto, called->port, shift))
			return 1;
	}
	return 0;
}

/* Returns the key of the counters for a destination, in a scratch buffer. */
static __always_inline struct flow_key *egress_flow_key(const struct egress_key *called, __u64 caller)
{
	struct flow_key *key = SCRATCH(SCRATCH_LEAF, struct flow_key);
	struct resolved *names;

	if (!key)
		return 0;
	names = find_resolved(called, caller);
	key->caller = caller;
	key->callee = names ? names->name : 0;
	key->addr = called->addr;
	key->port = called->port;
	key->proto = called->proto;
	key->side = FLOW_EGRESS;
	key->pad = 0;
	return key;
}

CHECKED_ONCE int count_egress(const struct egress *e, __u64 caller, __u64 verdict)
{
	struct flow_key *key = e ? egress_flow_key(&e->key, caller) : 0;

	return key ? count_sample(key, verdict, &e->sample) : 0;
}

/* Adds received bytes to a flow, under its last verdict. A packet without a flow is no reply. */
CHECKED_ONCE int add_egress_reply(const struct egress_key *called, __u32 ifindex, __u32 bytes)
{
	__u64 caller = name_behind_gateway(ifindex);
	struct flow_key *key = called && caller ? egress_flow_key(called, caller) : 0;
	struct flow_stat *stat = key ? table_lookup(flow_stats, key) : 0;

	if (!stat || is_traced())
		return 0;
	if (stat->of[FLOW_AUDITED].seen > stat->of[FLOW_ALLOWED].seen)
		__sync_fetch_and_add(&stat->of[FLOW_AUDITED].bytes, bytes);
	else
		__sync_fetch_and_add(&stat->of[FLOW_ALLOWED].bytes, bytes);
	return 0;
}

/* Counts a frame that the host's stack sends to a task. Only a sample is parsed. */
static __always_inline void count_egress_reply(struct __sk_buff *skb, __u32 ifindex)
{
	__u32 bytes = sampled_bytes(skb->len, sample_random(), 0);
	struct egress_key called = {};
	struct pkt p = {};

	if (!bytes || skb->protocol != bpf_htons(ETH_P_IP) || parse(skb, &p) || p.err || p.frag == FRAG_LATER)
		return;
	called.port = called_port(p.proto, p.sport);
	called.proto = p.proto;
	called.addr = (struct addr6){ { 0, 0, bpf_htonl(0xffff), p.src } };
	add_egress_reply(&called, ifindex, bytes);
}

static __always_inline int allows_egress(const struct egress_key *called, __u64 caller, __u64 policy)
{
	__u32 shift;

	for_each_shift(shift) {
		if (allows_destination(called, policy, shift) || allows_name(called, caller, policy, shift))
			return 1;
	}
	return 0;
}

/* Returns 0 if a packet may leave through this gateway endpoint, else its verdict; counts the packet. */
CHECKED_ONCE int judge_egress(const struct egress *e, __u32 endpoint_index)
{
	struct ep_policy *own = policy_of(endpoint_index);
	int verdict = FLOW_ALLOWED;
	__u64 policy;

	if (!e || !own)
		return FLOW_UNKNOWN;
	policy = policy_id(own);
	if (policy && !allows_egress(&e->key, own->identity.name, policy))
		verdict = verdict_without_rule(own, policy);
	if (own->identity.name && e->sample.bytes | e->sample.opens | verdict)
		count_egress(e, own->identity.name, verdict);
	return verdict < FLOW_DENIED ? 0 : verdict;
}

/* Returns 0 if a packet may leave, else its verdict. `dst6`: its destination, if it is IPv6. */
static __noinline int enforce_egress(struct __sk_buff *skb, __u32 endpoint_index, const struct pkt *p, const struct addr6 *dst6)
{
	struct ep_policy *own = policy_of(endpoint_index);
	struct egress e;

	if (!own)
		return FLOW_UNKNOWN;
	e.sample = (struct sample){ .opens = may_open(p, own->identity.task, p->odst) };
	weigh_sample(&e.sample, p, skb->len, FLOW_EGRESS, own->identity.task ^ p->odst);
	if (p->err || p->frag == FRAG_LATER)
		e.sample.bytes = 0;
	if (!(own->policy | e.sample.bytes | e.sample.opens))
		return 0;
	e.key = (struct egress_key){
		.port = called_port(p->proto, p->dport), .proto = p->proto, .is_ipv6 = p->v6,
		.addr = { { 0, 0, bpf_htonl(0xffff), p->odst } },
	};
	if (dst6)
		e.key.addr = *dst6;
	return judge_egress(&e, endpoint_index);
}

#endif /* SWN_EGRESS_H */
