/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* barrier.h: code that must reach the verifier as it is written, whatever the optimizer of a clang knows. */
#ifndef SWN_BARRIER_H
#define SWN_BARRIER_H

#include "abi/maps.h"

/* Compiler barrier for a variable: the optimizer forgets all that it knows about the value. */
#define BARRIER(variable) asm volatile("" : "+r"(variable))

/* Keeps a struct in one piece on the stack. Otherwise clang may give each of its fields eight bytes there. */
#define KEEP_WHOLE(variable) asm volatile("" : : "r"(&(variable)) : "memory")

/*
 * True if a number is within the bounds; the verifier then knows them, too. A variable length or index
 * needs this check just before its use. Without it, clang may test a copy, or 32 bits, or `n - min`, or nothing.
 */
static __always_inline int is_within(__u64 *n, const __u64 min, const __u64 max)
{
	BARRIER(*n);
	if (*n < min)
		return 0;
	BARRIER(*n);
	if (*n > max)
		return 0;
	BARRIER(*n);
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
