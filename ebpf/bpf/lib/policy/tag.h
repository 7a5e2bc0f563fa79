/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * tag.h: the sending task in a frame between nodes. A node without a daemon or without managers still has the
 * former holder of an address in `eps`. The tag keeps the next holder from being judged in its name. It
 * replaces the destination MAC, which the receiving node sets anyway.
 */
#ifndef SWN_TAG_H
#define SWN_TAG_H

#include "lib/packet.h"

#define TAG_PREFIX 0x0673 /* locally administered, unicast */

/* Writes the tag; returns 0 on success. Only the tunnel carries it, but no direct segment needs one. */
static __always_inline int write_tag(struct __sk_buff *skb, __u32 task)
{
	__be16 mac[3] = { bpf_htons(TAG_PREFIX), task, task >> 16 };

	return bpf_skb_store_bytes(skb, 0, mac, sizeof(mac), 0);
}

/* Keeps the tag of a frame from another node in META_SENDER. */
static __always_inline void read_tag(struct __sk_buff *skb, const struct ether *eth)
{
	const __u16 *mac = (const void *)eth->dst;

	if (mac[0] == bpf_htons(TAG_PREFIX))
		store_meta(skb, META_SENDER, (__u32)mac[2] << 16 | mac[1]);
}

/* True if the frame's tag names another task than `known`. */
static __always_inline int is_of_other_task(struct __sk_buff *skb, const struct identity *known)
{
	__u32 task = load_meta(skb, META_SENDER);

	return task && task != known->task;
}

#endif /* SWN_TAG_H */
