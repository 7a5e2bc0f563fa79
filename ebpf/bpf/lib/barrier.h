/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* barrier.h: code that must reach the verifier as it is written, whatever the optimizer of a clang knows. */
#ifndef SWN_BARRIER_H
#define SWN_BARRIER_H

#include "abi/maps.h"

/* Compiler barrier for a variable: the optimizer forgets all that it knows about the value. */
#define BARRIER(variable) asm volatile("" : "+r"(variable))

/*
 * True if a length is within the bounds; the verifier then knows them, too. Each variable length for a
 * helper needs this check. Without it, clang may test a copy, or 32 bits, or `len - min`, or nothing.
 */
static __always_inline int is_within(__u64 *len, const __u64 min, const __u64 max)
{
	BARRIER(*len);
	if (*len < min)
		return 0;
	BARRIER(*len);
	if (*len > max)
		return 0;
	BARRIER(*len);
	return 1;
}

/* Reads a field of the context. Otherwise clang may keep the field's address, which the verifier refuses. */
#define READ_CTX(ctx, field)                  \
	({                                    \
		typeof(ctx) base_ = (ctx);    \
		__u32 value_;                 \
		BARRIER(base_);               \
		value_ = base_->field;        \
		BARRIER(value_);              \
		value_;                       \
	})

#endif /* SWN_BARRIER_H */
