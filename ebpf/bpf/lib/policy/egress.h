/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* egress.h: network policy for packets that leave by a gateway. It keeps no state: each packet needs a rule. */
#ifndef SWN_EGRESS_H
#define SWN_EGRESS_H

#include "lib/policy/reject.h"
#include "lib/policy/rules.h"

#define IN_RANGE(addr, a, b, bits) (bpf_ntohl(addr) >> (32 - (bits)) == ((a) << 8 | (b)) >> (16 - (bits)))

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
	return !bpf_map_lookup_elem(&local_addrs, &addr) && !bpf_map_lookup_elem(&peers, &addr);
}

CHECKED_ONCE int allows_destination(const struct egress_key *called, __u64 policy)
{
	struct egress_key key;

	if (!called)
		return 0;
	key = *called;
	key.prefixlen = 8 * (sizeof(key) - sizeof(key.prefixlen));
	key.policy = policy;
	if (bpf_map_lookup_elem(&egress_rules, &key))
		return 1;
	key.port = 0;
	key.proto = 0;
	return bpf_map_lookup_elem(&egress_rules, &key) ||
	       (has_rule(policy, PEER_INTERNET, called->proto, called->port) && is_internet(called));
}

/* Returns 0 if a packet may leave by the gateway `lidx`, else its verdict; counts the packet. */
CHECKED_ONCE int judge_egress(const struct egress *e, __u32 lidx)
{
	struct flow_key key = { .side = FLOW_EGRESS };
	struct ep_policy *own = policy_of(lidx);
	int verdict = FLOW_ALLOWED;
	__u64 policy;

	if (!e || !own)
		return FLOW_UNKNOWN;
	policy = policy_id(own);
	if (policy && !allows_destination(&e->key, policy))
		verdict = verdict_without_rule(own, policy);
	key.caller = own->identity.name;
	key.addr = e->key.addr;
	key.port = e->key.port;
	key.proto = e->key.proto;
	if (key.caller && e->sample.bytes | e->sample.opens | verdict)
		count_sample(&key, verdict, &e->sample);
	return verdict < FLOW_DENIED ? 0 : verdict;
}

/* Returns 0 if a packet may leave, else its verdict. `dst6`: its destination, if it is IPv6. */
static __noinline int enforce_egress(struct __sk_buff *skb, __u32 lidx, const struct pkt *p, const struct addr6 *dst6)
{
	struct ep_policy *own = policy_of(lidx);
	struct egress e;

	if (!own)
		return FLOW_UNKNOWN;
	e.sample.opens = may_open(p, own->identity.task, p->odst);
	e.sample.bytes = p->err || p->frag == FRAG_LATER ? 0 : sampled_bytes(skb, p->random, e.sample.opens);
	if (!(own->policy | e.sample.bytes | e.sample.opens))
		return 0;
	e.key = (struct egress_key){
		.port = called_port(p->proto, p->dport), .proto = p->proto, .is_ipv6 = p->v6,
		.addr = { { 0, 0, bpf_htonl(0xffff), p->odst } },
	};
	if (dst6)
		e.key.addr = *dst6;
	return judge_egress(&e, lidx);
}

#endif /* SWN_EGRESS_H */
