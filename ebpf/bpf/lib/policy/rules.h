/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* rules.h: look-up of policy rules. Rules only allow, so a missing entry never opens anything. */
#ifndef SWN_RULES_H
#define SWN_RULES_H

#include "lib/policy/flows.h"

/* Returns the entry of an endpoint of this node. Entry 0 stands for other nodes' endpoints, and is empty. */
static __always_inline struct ep_policy *policy_of(__u32 endpoint_index)
{
	return bpf_map_lookup_elem(&ep_policies, &endpoint_index);
}

/* Returns the name of the service behind the host side of a gateway; 0 for other devices, or if it is not known. */
static __always_inline __u64 name_behind_gateway(__u32 ifindex)
{
	struct iface *ifc = table_lookup(ifaces, &ifindex);
	struct ep_policy *own = ifc && ifc->flags & IFACE_GW ? policy_of(ifc->endpoint_index) : 0;

	return own ? own->identity.name : 0;
}

/* Reads the id of a policy once: the agent may change it at any moment. */
static __always_inline __u64 policy_id(const struct ep_policy *own)
{
	return *(volatile const __u64 *)&own->policy;
}

/*
 * Loop over the sizes of the blocks that make up long ranges of ports, single ports first. Linux 6.1 refuses a
 * loop that clang enters in its middle, so this one is unrolled.
 */
#define for_each_shift(shift) _Pragma("unroll") for (shift = 0; shift < 16; shift += PORT_SHIFT_STEP)

static __always_inline __be16 block_of(__be16 port, __u32 shift)
{
	return port & bpf_htons((__u16)(0xffff << (shift & 15)));
}

/* True if a rule has the port in a block of this size. A rule for all ports counts among the single ports. */
static __always_inline int has_rule(__u64 policy, __u64 peer, __u32 proto, __u32 port, __u32 shift)
{
	struct rule_key key = { .policy = policy, .peer = peer };

	if (!peer)
		return 0;
	if (!shift && table_lookup(policy_rules, &key))
		return 1;
	key.proto = proto;
	key.port = block_of(port, shift);
	key.shift = shift;
	return !!table_lookup(policy_rules, &key);
}

/* Returns the verdict for a packet without a rule. The rules of a policy that was just replaced may be gone. */
static __always_inline int verdict_without_rule(const struct ep_policy *own, __u64 policy)
{
	if (policy & POLICY_AUDIT)
		return FLOW_AUDITED;
	return policy == policy_id(own) ? FLOW_DENIED : FLOW_UNKNOWN;
}

#endif /* SWN_RULES_H */
