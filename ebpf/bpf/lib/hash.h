/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* hash.h: hashes of flows. */
#ifndef SWN_HASH_H
#define SWN_HASH_H

#include "lib/packet.h"

/*
 * Mixes a word into a hash. The mesh uses this hash on every node. If the constants change, flows
 * move between backends while nodes of both versions run.
 */
static __always_inline __u32 mix(__u32 h, __u32 word)
{
	h ^= word;
	h ^= h >> 16;
	h *= 0x7feb352d;
	h ^= h >> 15;
	h *= 0x846ca68b;
	h ^= h >> 16;
	return h;
}

static __always_inline __u32 flow_hash(const struct ct_key *k)
{
	__u32 h = mix(k->src, k->dst);

	return mix(mix(h, (__u32)k->sport << 16 | k->dport), k->proto);
}

/*
 * Returns the hash for published ports. It does not include the entry address, so that all entry
 * nodes choose the same backend.
 */
static __always_inline __u32 mesh_hash(const struct ct_key *k, __u32 port_flags)
{
	__u32 h = mix(0x73776e01, k->src);

	if (port_flags & PORT_STICKY)
		return h;
	return mix(mix(h, (__u32)k->sport << 16 | k->dport), k->proto);
}

#endif /* SWN_HASH_H */
