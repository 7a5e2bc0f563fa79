/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * probe.h: proves a direct path in both directions (path `direct`).
 *
 *   node A                                         node B
 *   copy of a real packet ── ASK, tunnel ───────►  compares the MACs with its own neighbours
 *                         ◄─ OFFER, direct ──────
 *                         ── CONFIRM, direct ───►
 *                         ◄─ OFFER_FIN, direct ──
 *                         ── CONFIRM_FIN, direct ► uses the path
 *   uses the path         ◄─ DONE, tunnel ───────
 *
 * No direct frame leaves before its receiver has said that it expects frames with this address from this MAC.
 * Each step turns the received frame into the next one; B answers REFUSE through the tunnel if a check fails.
 * OFFER and CONFIRM have the full size. A path lasts from the time at which its node sent its first step, so a
 * delayed answer does not prolong it.
 */
#ifndef SWN_DIRECT_PROBE_H
#define SWN_DIRECT_PROBE_H

#include "lib/direct/conditions.h"
#include "lib/direct/pause.h"
#include "lib/direct/probe_packet.h"

/* Probe, as this node sends it next. */
struct probe_state {
	struct probe_body body;
	struct direct_packet packet;
	__u32 node;
	__u32 ifindex;
	__u32 was_rewritten; /* the received step had other addresses or ports than it was sent with */
};

/* Notes the result of a step in the path. `is_remote`: the other node has found it. */
CHECKED_ONCE int note_result(const struct probe_state *state, __u32 result, __u32 is_remote)
{
	const struct direct_probe *message;
	struct direct_key key = {};
	struct direct_path *path;
	__u64 since;

	if (!state)
		return 0;
	message = &state->body.message;
	direct_key_of(&state->packet, state->node, message->vni, &key);
	path = find_or_add_path(&key);
	if (!path)
		return 0;
	path->result = result;
	path->is_remote_result = is_remote;
	update_pause(state->node, path->nonce, result);
	/* The frames in the tunnel resolve the neighbour within a round trip, so the next bulk data tries again. */
	if (result == DIRECT_NO_NEIGHBOR && path->next_probe_ns)
		path->next_probe_ns = bpf_ktime_get_coarse_ns();
	/* A probe that is under way leaves the path valid. */
	if (result > DIRECT_PROVEN)
		path->valid_until_ns = 0;
	if (result != DIRECT_PROVEN)
		return 0;
	since = message->step == DIRECT_DONE ? message->offered_ns : message->asked_ns;
	if (since > bpf_ktime_get_coarse_ns())
		return 0;
	__builtin_memcpy(path->macs, message->macs, sizeof(path->macs));
	path->ifindex = state->ifindex;
	path->retry_ms = DIRECT_RETRY_MS;
	path->next_probe_ns = since + DIRECT_RENEW_MS * NS_PER_MS;
	path->valid_until_ns = since + DIRECT_VALID_MS * NS_PER_MS;
	return 0;
}

/* Returns the nonce of the probe's path; a value above 32 bits if there is no such path. */
CHECKED_ONCE __u64 nonce_of_path(const struct probe_state *state)
{
	struct direct_key key = {};
	struct direct_path *path;

	if (!state)
		return ~0ull;
	direct_key_of(&state->packet, state->node, state->body.message.vni, &key);
	path = table_lookup(direct_paths, &key);
	return path ? path->nonce : ~0ull;
}

/* Turns a received probe into one in the other direction. */
static __always_inline void reverse_probe(struct probe_state *state)
{
	struct direct_packet *p = &state->packet;
	struct addr6 addr = p->src;
	__be16 port = p->sport;

	p->src = p->dst;
	p->dst = addr;
	p->sport = p->dport;
	p->dport = port;
	state->body.message.vni = reverse_vni(state->body.message.vni);
}

/* Returns the step that follows a received one, or 0. Each step counts only on its own way. */
static __always_inline __u8 next_step(__u8 step, int came_directly)
{
	if (!came_directly)
		return step == DIRECT_ASK ? DIRECT_OFFER : 0;
	switch (step) {
	case DIRECT_OFFER:
		return DIRECT_CONFIRM;
	case DIRECT_CONFIRM:
		return DIRECT_OFFER_FIN;
	case DIRECT_OFFER_FIN:
		return DIRECT_CONFIRM_FIN;
	case DIRECT_CONFIRM_FIN:
		return DIRECT_DONE;
	default:
		return 0;
	}
}

/*
 * Checks the conditions for a path, and replaces the MACs of the message by those of this node's frames. Returns
 * NO_OBJECTION or the reason.
 */
static __noinline int check_path(struct __sk_buff *skb, struct probe_state *state, const struct node *n, int is_first)
{
	struct direct_probe *message = &state->body.message;
	__u8 macs[2 * ETH_ALEN] = {};
	int has_task = message->vni != VNI_MESH_RET && !state->packet.is_ipv6;
	int result = check_link(skb, n, macs, has_task ? state->packet.dst.word[3] : 0);

	if (result != NO_OBJECTION)
		return result;
	/* With proxy ARP, each node has the router's MAC for the other one. */
	if (!is_first && !(same_mac(macs, message->macs + ETH_ALEN) && same_mac(macs + ETH_ALEN, message->macs)))
		return DIRECT_OTHER_SEGMENT;
	if (state->was_rewritten)
		return DIRECT_REWRITTEN;
	/* `check_addresses` accepts only addresses for documentation in the connectivity test. */
	if (n->is_private_only && message->vni != VNI_PROBE && !has_private_ends(&state->packet))
		return DIRECT_PUBLIC;
	__builtin_memcpy(message->macs, macs, sizeof(macs));
	return check_addresses(&state->packet, state->node, message->vni);
}

/* Turns the frame into the step that the message names, and sends it. */
static __noinline int send_step(struct __sk_buff *skb, struct probe_state *state, const struct node *n)
{
	struct direct_probe *message = &state->body.message;
	int is_long = message->step == DIRECT_OFFER || message->step == DIRECT_CONFIRM;
	int is_fin = is_fin_step(message->step);
	__be16 client_port = bpf_htons(DIRECT_CLIENT_PORT + 2 * is_fin + (n->src > n->addr));

	if (is_from_server(&state->packet, message->vni))
		state->packet.dport = client_port;
	else
		state->packet.sport = client_port;
	if (write_direct_probe(skb, &state->packet, &state->body, is_long ? n->mtu : 0))
		DROP(DROP_HELPER_FAILED);
	if (!is_long && !is_fin)
		return set_macs(skb, vmac, vmac) ? drop(skb, DROP_HELPER_FAILED) : to_vxlan(skb, state->node, VNI_PROBE);
	if (bpf_skb_store_bytes(skb, 0, message->macs, sizeof(message->macs), 0))
		DROP(DROP_HELPER_FAILED);
	note(ACT_EGRESS, state->ifindex, message->vni, n->addr);
	return bpf_redirect(state->ifindex, 0);
}

/* Begins a probe for the packet in `state`; returns 1 if there is a step to send. */
static __always_inline int begin_probe(struct __sk_buff *skb, struct probe_state *state, const struct node *n)
{
	struct direct_probe *message = &state->body.message;
	int result = check_path(skb, state, n, 1);

	message->magic = SWN_ETH_PROBE;
	message->step = DIRECT_ASK;
	message->asked_ns = bpf_ktime_get_coarse_ns();
	if (result == NO_OBJECTION)
		result = expect_replies(&state->packet, message, state->node, state->ifindex);
	note_result(state, result == NO_OBJECTION ? DIRECT_NOT_RECEIVED : result, 0);
	message->nonce = nonce_of_path(state);
	return result == NO_OBJECTION;
}

/* Handles a received step, which `state` holds reversed; returns 1 if there is a step to send. */
static __always_inline int continue_probe(struct __sk_buff *skb, struct probe_state *state, const struct node *n,
					  int came_directly)
{
	struct direct_probe *message = &state->body.message;
	__u8 received = message->step;
	int is_answer = received != DIRECT_ASK && received != DIRECT_CONFIRM && received != DIRECT_CONFIRM_FIN;
	int result;

	if (is_answer && nonce_of_path(state) != message->nonce)
		return 0;
	if (received == DIRECT_REFUSE && message->result > DIRECT_PROVEN)
		return note_result(state, message->result, 1);
	message->step = next_step(received, came_directly);
	if (!message->step && received != DIRECT_DONE)
		return 0;
	result = check_path(skb, state, n, 0);
	/* A direct frame without this node's nonce must not prolong the acceptance of further ones. */
	if (result == NO_OBJECTION && (is_answer || received == DIRECT_ASK))
		result = expect_replies(&state->packet, message, state->node, state->ifindex);
	if (result != NO_OBJECTION) {
		note_result(state, result, 0);
		message->step = DIRECT_REFUSE;
		message->result = result;
		return !is_answer;
	}
	if (received == DIRECT_ASK)
		message->offered_ns = bpf_ktime_get_coarse_ns();
	else if (received == DIRECT_DONE || message->step == DIRECT_DONE)
		note_result(state, DIRECT_PROVEN, 0);
	else if (is_answer)
		note_result(state, DIRECT_NOT_DELIVERED, 0);
	return received != DIRECT_DONE;
}

/*
 * Handles a sample or a probe of `node`. `origin` is VNI_PROBE for a frame from the tunnel, and otherwise the
 * frame's network with its `enum injected`.
 */
static __noinline int direct_probe(struct __sk_buff *skb, __u32 node, __u32 origin)
{
	struct probe_state *state = SCRATCH(SCRATCH_NEW_FLOW, struct probe_state);
	__u32 vni = origin & ~(INJECT_SAMPLE | INJECT_DIRECT_PROBE);
	int came_directly = !!(origin & INJECT_DIRECT_PROBE);
	struct node *n = bpf_map_lookup_elem(&nodes, &node);
	int is_tcp;

	if (!state || !n || is_encrypted(node))
		DROP(DROP_VTEP_VNI);
	__builtin_memset(state, 0, sizeof(*state));
	state->node = node;
	state->ifindex = n->direct;
	is_tcp = read_direct_packet(skb, &state->packet);
	if (origin & INJECT_SAMPLE) {
		state->body.message.vni = vni;
		if (!is_tcp || !begin_probe(skb, state, n))
			return consume();
	} else {
		if (!read_direct_probe(skb, &state->packet, &state->body.message) ||
		    (came_directly && state->body.message.vni != vni))
			DROP(DROP_VTEP_VNI);
		if (!is_tcp) /* swarmnet 0.5 also probes UDP and ping */
			return consume();
		state->was_rewritten = came_directly && sum_of_headers(&state->packet) != state->body.message.headers;
		reverse_probe(state);
		if (!direct_probe_allowed(1) || !continue_probe(skb, state, n, came_directly))
			return consume();
	}
	return send_step(skb, state, n);
}

#endif /* SWN_DIRECT_PROBE_H */
