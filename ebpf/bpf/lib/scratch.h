/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * scratch.h: per-CPU memory in place of the stack, for the large variables of cold paths.
 *
 * Only tc programs may use it: they run with bottom halves disabled, while a socket program can be
 * interrupted. The content is that of an earlier packet, so a user writes every byte that it reads. No
 * content lasts over `bpf_clone_redirect`, which may run another program on this CPU.
 */
#ifndef SWN_SCRATCH_H
#define SWN_SCRATCH_H

#include "abi/maps.h"

/* Buffers of a CPU. Two functions of one call chain need different buffers. */
enum scratch_slot {
	SCRATCH_NEW_FLOW, /* functions that create a flow */
	SCRATCH_LEAF,     /* functions that call no other user of a buffer */
	SCRATCH_HELD,     /* a fragment on its way into the table `held` */
	SCRATCH_SLOTS,
};

struct {
	__uint(type, PERCPU);
	__uint(max_entries, SCRATCH_SLOTS);
	__type(key, __u32);
	__type(value, struct held); /* the largest user */
} scratch SEC(".maps");

/* Returns a buffer of this CPU as a pointer to `type`. The verifier demands a test for null. */
#define SCRATCH(slot, type)                                                 \
	({                                                                  \
		_Static_assert(sizeof(type) <= sizeof(struct held), #type); \
		__u32 slot_ = (slot);                                       \
		(type *)bpf_map_lookup_elem(&scratch, &slot_);              \
	})

#endif /* SWN_SCRATCH_H */
