/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * bans.h: clients that this node has banned, or that a service denies. Each packet is checked, at the entry node
 * and at the task's node.
 */
#ifndef SWN_BANS_H
#define SWN_BANS_H

#include "lib/ipv6/alias.h"

#define WHOLE_PREFIX (32 + 128)

static __always_inline int has_ban(const struct prefix6_key *k)
{
	__u32 *end = bpf_map_lookup_elem(&bans, k);

	return end && *end > now_s();
}

/* Like `has_ban`, with a cache: a look-up in a large block list would take 2 % of a request at each node. */
static __always_inline int has_ban4(const struct prefix6_key *k, __be32 client)
{
	__u32 at = BANS_VERSION;
	volatile __u64 *word = bpf_map_lookup_elem(&unbanned, &at);
	__u64 entry = word ? *word << 32 : 0;

	if (!entry)
		return 0;
	entry |= client;
	at = bpf_ntohl(client) * 0x9e3779b1 >> (32 - UNBANNED_BITS);
	word = bpf_map_lookup_elem(&unbanned, &at);
	if (!word || *word == entry)
		return 0;
	if (has_ban(k))
		return 1;
	*word = entry;
	return 0;
}

static __always_inline int is_denied(struct prefix6_key *k, __u32 service_index, __u32 port_flags)
{
	k->owner |= LIST_DENY | service_index;
	return port_flags & PORT_DENYLIST && bpf_map_lookup_elem(&allow_src6, k);
}

/* True for a banned IPv4 client. A node is none, even if it has joined after the ban. */
CHECKED_ONCE int is_banned(__be32 client, __u32 service_index, __u32 port_flags)
{
	struct prefix6_key k = { .prefixlen = 64, .owner = LIST_IPV4, .addr = { { client } } };

	return (has_ban4(&k, client) || is_denied(&k, service_index, port_flags)) && !table_lookup(peers, &k.addr);
}

CHECKED_ONCE int is_banned6(const struct addr6 *client, __u32 service_index, __u32 port_flags)
{
	struct prefix6_key k = { .prefixlen = WHOLE_PREFIX };

	if (!client)
		return 0;
	k.addr = *client;
	return has_ban(&k) || is_denied(&k, service_index, port_flags);
}

/* True for an IPv6 client that is banned by its alias, as a task's log shows it. */
CHECKED_ONCE int is_banned_alias(__be32 alias)
{
	struct prefix6_key k = { .prefixlen = 64, .owner = LIST_IPV4 | LIST_ALIASES, .addr = { { alias } } };

	return has_ban(&k);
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
	struct aliased now = {}, *known = table_lookup(aliases, &key);

	if (!client || (known && same_addr6(&known->addr, client)))
		return 0;
	now.addr = *client;
	return table_update(aliases, &key, &now, BPF_ANY);
}

/* True for a banned client of another entry node. `take_introduction` checks a packet that has the real address. */
CHECKED_ONCE int is_banned_here(__be32 client, __u32 is_introduction)
{
	__be32 key = introduced(client);
	struct aliased *known;

	if (!is_client6_alias(client))
		return is_banned(client, 0, 0);
	if (is_banned_alias(client))
		return 1;
	known = is_introduction ? 0 : table_lookup(aliases, &key);
	return known && is_banned6(&known->addr, 0, 0);
}

#endif /* SWN_BANS_H */
