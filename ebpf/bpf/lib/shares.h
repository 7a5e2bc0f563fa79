/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * shares.h: admission to a table of established connections, which then never has to evict one.
 *
 * Each service has a share for TCP, and one for other protocols. A share may grow up to a multiple of the
 * table's free entries, as with the dynamic thresholds of a switch's buffer. So a single service gets 8/9 of
 * the table for TCP or 1/3 for UDP, and always leaves room for the next. Element 0 of a map of shares counts
 * the free entries. The agent corrects all counts with each sweep.
 */
#ifndef SWN_SHARES_H
#define SWN_SHARES_H

#include "lib/packet.h"

static __always_inline __u32 share_of(__u32 owner, __u8 proto)
{
	return 2 * (owner % SHARE_OWNERS) + (proto == IPPROTO_TCP ? 1 : 2);
}

static __always_inline __s64 *share_count(void *shares, __u32 index)
{
	return bpf_map_lookup_elem(shares, &index);
}

/* Adds entries to a share, or subtracts them; returns 0 if the share has no room for more. */
static __always_inline int charge_share(void *shares, __u32 share, __s64 entries)
{
	__s64 *free = share_count(shares, 0), *used = share_count(shares, share);

	if (!free || !used || (entries > 0 && 2 * *used >= *free * (share % 2 ? SHARE_TCP_HALVES : SHARE_OTHER_HALVES)))
		return 0;
	__sync_fetch_and_add(used, entries);
	__sync_fetch_and_add(free, -entries);
	return 1;
}

#endif /* SWN_SHARES_H */
