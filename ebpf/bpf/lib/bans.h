/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * bans.h: clients that this node has banned, or that a service denies. Each packet is checked, at the entry node
 * and at the task's node.
 */
#ifndef SWN_BANS_H
#define SWN_BANS_H

#include "lib/ipv6/alias.h"

#define WHOLE_PREFIX (32 + 128)

static __always_inline int is_listed(struct prefix6_key *k, __u32 svc, __u32 port_flags)
{
	__u32 *end = bpf_map_lookup_elem(&bans, k);

	if (end && *end > now_s())
		return 1;
	k->owner |= LIST_DENY | svc;
	return port_flags & PORT_DENYLIST && bpf_map_lookup_elem(&allow_src6, k);
}

/* True for a banned IPv4 client. A node is none, even if it has joined after the ban. */
CHECKED_ONCE int is_banned(__be32 client, __u32 svc, __u32 port_flags)
{
	struct prefix6_key k = { .prefixlen = 64, .owner = LIST_IPV4, .addr = { { client } } };

	return is_listed(&k, svc, port_flags) && !bpf_map_lookup_elem(&peers, &k.addr);
}

CHECKED_ONCE int is_banned6(const struct addr6 *client, __u32 svc, __u32 port_flags)
{
	struct prefix6_key k = { .prefixlen = WHOLE_PREFIX };

	if (!client)
		return 0;
	k.addr = *client;
	return is_listed(&k, svc, port_flags);
}

/* Returns the key under which a task's node has a client in `aliases`; the alias itself is for entry nodes. */
static __always_inline __be32 introduced(__be32 alias)
{
	return alias & ~bpf_htonl(SWN_CLIENT6_ALIASES);
}

/* Keeps the real address of an IPv6 client at its task's node: later packets have only the alias. */
CHECKED_ONCE int note_introduction(__be32 alias, const struct addr6 *client)
{
	__be32 key = introduced(alias);
	struct aliased now = {}, *known = bpf_map_lookup_elem(&aliases, &key);

	if (!client || (known && same_addr6(&known->addr, client)))
		return 0;
	now.addr = *client;
	return bpf_map_update_elem(&aliases, &key, &now, BPF_ANY);
}

/* True for a banned client of another entry node. `take_introduction` checks a packet that has the real address. */
CHECKED_ONCE int is_banned_here(__be32 client, __u32 is_introduction)
{
	__be32 key = introduced(client);
	struct aliased *known;

	if (!is_client6_alias(client))
		return is_banned(client, 0, 0);
	known = is_introduction ? 0 : bpf_map_lookup_elem(&aliases, &key);
	return known && is_banned6(&known->addr, 0, 0);
}

#endif /* SWN_BANS_H */
