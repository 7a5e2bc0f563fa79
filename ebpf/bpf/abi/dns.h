/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* dns.h: layouts for DNS clients; the rules of common.h hold. */
#ifndef SWN_ABI_DNS_H
#define SWN_ABI_DNS_H

#include "abi/common.h"

struct dns_client { /* attachment, for answers of the resolver */
	__u32 ifindex;
	__be32 addr;
	__u8 mac[6];
	__u16 pad;
};
SWN_SIZE(dns_client, 16);

struct asked { /* per attachment, reset each second */
	__u32 second;
	__u32 waiting; /* UDP queries without an answer */
	__u32 floods;  /* broadcasts and multicasts for other nodes */
};

#endif /* SWN_ABI_DNS_H */
