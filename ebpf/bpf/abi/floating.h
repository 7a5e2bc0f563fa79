/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* floating.h: layouts for floating addresses; the rules of common.h hold. */
#ifndef SWN_ABI_FLOATING_H
#define SWN_ABI_FLOATING_H

#include "abi/common.h"

enum floating_role { /* `Role` in the agent's floating/state.rs explains them */
	ROLE_STANDBY = 0,
	ROLE_CLAIMING = 1,
	ROLE_TAKING = 2,
	ROLE_HOLDING = 3,
	ROLE_LEAVING = 4,
	ROLE_YIELDED = 5,
};

/* State of a floating address on a node, by address or alias. Nodes exchange it, so the layout is fixed. */
struct floating {
	struct addr6 addr; /* an IPv4 address as ::ffff:a.b.c.d */
	__u64 since;       /* time of the last takeover, in nanoseconds since 1970 */
	__u32 term;        /* grows with each takeover */
	__be32 holder;     /* address of the node; 0: none is known */
	__be32 previous;   /* holder before the last takeover */
	__u32 ifindex;     /* interface of this node in the subnet; 0: none */
	__u8 mac[6];       /* of that interface */
	__u8 role;         /* enum floating_role */
	__u8 is_handover;  /* 1 if the previous holder still answered */
};
SWN_SIZE(floating, 48);

#endif /* SWN_ABI_FLOATING_H */
