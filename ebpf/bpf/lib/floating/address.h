/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* address.h: look-ups of floating addresses. */
#ifndef SWN_FLOATING_ADDRESS_H
#define SWN_FLOATING_ADDRESS_H

#include "lib/ipv6/alias.h"

static __always_inline int holds(const struct floating *f)
{
	return f->role >= ROLE_TAKING && f->role <= ROLE_LEAVING;
}

static __always_inline struct floating *find_floating6(const struct addr6 *addr)
{
	__be32 alias = host_alias(addr);
	struct floating *f = bpf_map_lookup_elem(&floating, &alias);

	return f && same_addr6(&f->addr, addr) ? f : 0;
}

/* Returns the alias of a floating address; 0 for any other address. */
static __noinline __be32 floating_alias(const struct addr6 *addr)
{
	return has_floating() && find_floating6(addr) ? host_alias(addr) : 0;
}

#endif /* SWN_FLOATING_ADDRESS_H */
