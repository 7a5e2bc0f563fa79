/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * send.h: sends a packet for another node without the tunnel, while its path is proven (path `direct`).
 *
 * Bulk data itself starts the probes (probe.h), and other segments use a path while it is valid. So a path without
 * bulk data costs nothing, and neither the use of a path nor the return to the tunnel needs a daemon.
 */
#ifndef SWN_DIRECT_SEND_H
#define SWN_DIRECT_SEND_H

#include "lib/direct/pause.h"
#include "lib/direct/receive.h"

/* Shortest frame that starts a probe: more than TCP's first window. Older kernels take no such frame in a test run. */
#define BULK_BYTES_MIN (swn_test ? 2048 : 16384)

/* True for a long train of segments. Only those gain much without the tunnel. */
static __always_inline int is_bulk_data(struct __sk_buff *skb)
{
	return skb->len >= BULK_BYTES_MIN && READ_CTX(skb, gso_size);
}

/* Notes the start of a probe; returns 0 if the path must wait, or cannot be added. */
CHECKED_ONCE int claim_direct_probe(const struct direct_key *wanted, __u32 is_valid)
{
	__u64 now = bpf_ktime_get_coarse_ns();
	struct direct_pause *pause;
	struct direct_path *path;
	struct direct_key key;
	__u32 retry_ms;

	if (!wanted)
		return 0;
	key = *wanted;
	pause = pause_of(key.node);
	if (!pause)
		return 0;
	if (!is_valid && now < pause->until_ns) {
		path = table_lookup(direct_paths, &key);
		if (path) /* the connectivity test lists the paths that have failed recently */
			path->next_probe_ns = now;
		return 0;
	}
	if (!direct_probe_allowed(is_valid))
		return 0;
	path = find_or_add_path(&key);
	if (!path)
		return 0;
	if (!is_valid)
		take_turn(pause, path, now);
	retry_ms = path->retry_ms;
	path->next_probe_ns = now + retry_ms * NS_PER_MS;
	path->retry_ms = retry_ms < DIRECT_RETRY_MAX_MS ? 2 * retry_ms : DIRECT_RETRY_MAX_MS;
	return 1;
}

static __noinline int send_on_path(struct __sk_buff *skb, const struct node *n)
{
	struct direct_packet p = {};
	struct direct_key key = {};
	struct direct_path *path;
	__u8 macs[2 * ETH_ALEN] = {};
	int is_valid;
	__u64 now;

	if (!read_direct_packet(skb, &p) || p.ttl <= DIRECT_PROBE_TTL ||
	    !has_usual_client_port(&p, load_meta(skb, META_VNI)))
		return TO_NODE;
	if (p.longest > n->mtu || p.longest > DIRECT_LEN_MAX || (n->is_private_only && !has_private_ends(&p)))
		return TO_NODE;
	direct_key_of(&p, load_meta(skb, META_NODE), load_meta(skb, META_VNI), &key);
	path = table_lookup(direct_paths, &key);
	now = bpf_ktime_get_coarse_ns();
	is_valid = path && now < path->valid_until_ns && path->ifindex == n->direct;
	if (path) /* copied now, because the table may reuse the entry during the probe */
		__builtin_memcpy(macs, path->macs, sizeof(macs));
	if ((!path || now >= path->next_probe_ns) && is_bulk_data(skb) && claim_direct_probe(&key, is_valid) && !swn_test)
		inject_copy(skb, key.node, key.vni | INJECT_SAMPLE);
	/* No probe stands for a SYN, which is the one segment that many filters drop. */
	if (!is_valid || p.tcp & TCP_SYN || bpf_skb_store_bytes(skb, 0, macs, sizeof(macs), 0))
		return TO_NODE;
	note(ACT_EGRESS, n->direct, key.vni, n->addr);
	return bpf_redirect(n->direct, 0);
}

/* Sends a frame with the verdict TO_NODE directly; returns TO_NODE if the frame is unchanged. */
static __always_inline int send_direct(struct __sk_buff *skb)
{
	__u32 index = load_meta(skb, META_NODE);
	struct node *n = bpf_map_lookup_elem(&nodes, &index);

	/* A trace continues in the tunnel program of the other node, which applies the same checks. */
	if (!n || !n->direct || is_encrypted(index) || has_mark(skb, MARK_NEEDS_TUNNEL) || is_traced())
		return TO_NODE;
	/* No path is valid while this node expects no direct frames. */
	return is_bulk_data(skb) || expects_direct_frames() ? send_on_path(skb, n) : TO_NODE;
}

#endif /* SWN_DIRECT_SEND_H */
