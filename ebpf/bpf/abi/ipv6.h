/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* ipv6.h: layouts for IPv6 clients of published ports; the rules of common.h hold. */
#ifndef SWN_ABI_IPV6_H
#define SWN_ABI_IPV6_H

#include "abi/common.h"

/* Aliases: IPv4 addresses that stand for IPv6 addresses in flows and tasks (host byte order). */
#define SWN_HOST_ALIASES 0xf0000000u    /* 240.0.0.0/5: addresses of this host */
#define SWN_CLIENT6_ALIASES 0xf8000000u /* 248.0.0.0/5 */
#define SWN_ALIAS_MASK 0xf8000000u

/* fd73:776e::/96, followed by an IPv4 address: IPv6 on gateway devices (host byte order) */
#define SWN_GATEWAYS6 0xfd73776eu

struct prefix6_key { /* longest prefix match: prefixlen includes owner (32 + n) */
	__u32 prefixlen;
	__u32 owner; /* allow_src6: service; routes6: device, 0 for all devices */
	struct addr6 addr;
};
SWN_SIZE(prefix6_key, 24);

/* Real addresses in the key of a flow entry: ENTRY_FWD, and BACK_REV if the task gets IPv6. */
struct client6 {
	struct addr6 src;
	struct addr6 dst;
};
SWN_SIZE(client6, 32);

struct listener { /* task that can receive IPv6 clients, by its gateway address */
	__u32 netns; /* id of its network namespace in the host's */
	__u32 udp;   /* 1: also by UDP */
};
SWN_SIZE(listener, 8);

struct aliased { /* the last client with an alias */
	struct addr6 addr;
	__u32 time; /* seconds, CLOCK_MONOTONIC_COARSE */
};
SWN_SIZE(aliased, 20);

#endif /* SWN_ABI_IPV6_H */
