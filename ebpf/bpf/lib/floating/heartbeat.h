/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * heartbeat.h: frames between nodes about floating addresses (path `floating`). The programs answer
 * queries, so a holder whose daemon is slow or has ended does not count as failed.
 */
#ifndef SWN_FLOATING_HEARTBEAT_H
#define SWN_FLOATING_HEARTBEAT_H

#include "lib/floating/address.h"
#include "lib/inject.h"
#include "lib/tunnel.h"

#define STATE_AT (L3 + sizeof(struct probe_header))

/* Answers with this node's state. A later holder ends this node's role, also without a daemon. */
static __noinline int answer_query(struct __sk_buff *skb, struct probe_header *h, __u32 from)
{
	__be32 key = bpf_htonl(h->test);
	struct floating state, *own = bpf_map_lookup_elem(&floating, &key);
	int yields;

	if (bpf_skb_load_bytes(skb, STATE_AT, &state, sizeof(state)))
		DROP(DROP_MALFORMED);
	yields = own && holds(own) && state.role == ROLE_HOLDING && state.term > own->term;
	state.role = ROLE_STANDBY;
	if (own)
		state = *own;
	if (own && yields) {
		state.role = own->role == ROLE_LEAVING ? ROLE_STANDBY : ROLE_YIELDED;
		own->role = ROLE_STANDBY;
	}
	h->kind = PROBE_ANSWER;
	if (bpf_skb_store_bytes(skb, L3, h, sizeof(*h), 0) ||
	    bpf_skb_store_bytes(skb, STATE_AT, &state, sizeof(state), 0))
		DROP(DROP_HELPER_FAILED);
	return to_vxlan(skb, from, VNI_PROBE);
}

/* Passes a frame to the agent's packet socket, with the address of the sending node as `nonce`. */
static __noinline int to_agent(struct __sk_buff *skb, struct probe_header *h, __u32 from)
{
	struct node *sender = bpf_map_lookup_elem(&nodes, &from);
	struct conf *c = the_conf();

	if (!sender || !c)
		DROP(DROP_VTEP_PEER);
	h->nonce = bpf_ntohl(sender->addr);
	if (bpf_skb_store_bytes(skb, L3, h, sizeof(*h), 0))
		DROP(DROP_HELPER_FAILED);
	if (!came_through_wireguard(skb))
		return TC_ACT_UNSPEC;
	/* The agent listens only on the device of the clear tunnel. */
	if (write_injection(skb, from, INJECT_FOR_AGENT))
		DROP(DROP_HELPER_FAILED);
	return bpf_redirect(c->vx_if, BPF_F_INGRESS);
}

#endif /* SWN_FLOATING_HEARTBEAT_H */
