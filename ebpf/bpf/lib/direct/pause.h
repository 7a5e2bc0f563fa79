/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * pause.h: limits the probes between two nodes whose direct frames get lost. A cloud may treat them as spoofing.
 *
 * The invalid paths to a node take turns for their probes. A probe counts as failed from its start, because a lost
 * frame gives no result.
 */
#ifndef SWN_DIRECT_PAUSE_H
#define SWN_DIRECT_PAUSE_H

#include "lib/direct/packet.h"

/* The pause doubles this often, and then quadruples. So the first hour has eleven probes. */
#define PAUSE_DOUBLINGS 3
/* More than enough failures for the longest pause. */
#define PAUSE_FAILURES_MAX 12

/* Returns the pause of the node that has this index now, or null. */
static __always_inline struct direct_pause *pause_of(__u32 index)
{
	struct direct_pause *pause = bpf_map_lookup_elem(&direct_pauses, &index);
	struct node *n = bpf_map_lookup_elem(&nodes, &index);

	if (pause && n && pause->addr != n->addr)
		*pause = (struct direct_pause){ .addr = n->addr };
	return pause;
}

/* Gives the turn to a probe of `path`, and begins the pause after it. */
static __always_inline void take_turn(struct direct_pause *pause, const struct direct_path *path, __u64 now)
{
	__u32 failures = pause->failures;
	__u32 doublings = failures <= PAUSE_DOUBLINGS ? failures : 2 * failures - PAUSE_DOUBLINGS;
	__u64 pause_ms = (__u64)DIRECT_RETRY_MS << doublings;

	pause->until_ns = now + (pause_ms < DIRECT_PAUSE_MAX_MS ? pause_ms : DIRECT_PAUSE_MAX_MS) * NS_PER_MS;
	pause->nonce = path->nonce;
	pause->failures = failures < PAUSE_FAILURES_MAX ? failures + 1 : failures;
}

/* Applies the result of a probe to the pause of its node. `nonce` is that of the probe's path. */
CHECKED_ONCE int update_pause(__u32 node, __u32 nonce, __u32 result)
{
	struct direct_pause *pause = pause_of(node);

	if (!pause)
		return 0;
	switch (result) {
	case DIRECT_PROVEN:
	case DIRECT_OFF:
	case DIRECT_OTHER_SEGMENT:
	case DIRECT_NO_NEIGHBOR:
	case DIRECT_GATEWAY:
		pause->until_ns = 0;
		pause->failures = 0;
		break;
	case DIRECT_AMBIGUOUS:
	case DIRECT_NO_TASK:
	case DIRECT_FULL:
	case DIRECT_PUBLIC:
		/* The refusal of one path says nothing about the others, so that path returns its turn. */
		if (pause->until_ns && pause->failures && pause->nonce == (__u16)nonce) {
			pause->until_ns = 0;
			pause->failures -= 1;
		}
		break;
	}
	return 0;
}

#endif /* SWN_DIRECT_PAUSE_H */
