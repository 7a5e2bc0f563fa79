/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* alias.h: IPv4 aliases of IPv6 addresses. An alias is a hash, so no table hands aliases out. */
#ifndef SWN_ALIAS_H
#define SWN_ALIAS_H

#include "lib/guard.h"

static __always_inline int same_addr6(const struct addr6 *a, const struct addr6 *b)
{
	return !((a->word[0] ^ b->word[0]) | (a->word[1] ^ b->word[1]) | (a->word[2] ^ b->word[2]) |
		 (a->word[3] ^ b->word[3]));
}

/* Returns the alias of an address of this host; `host_alias` in src/alias.rs is the same. */
static __always_inline __be32 host_alias(const struct addr6 *addr)
{
	__u32 hash = 0;
	int i;

#pragma unroll
	for (i = 0; i < 4; i++)
		hash = (hash ^ hash >> 16 ^ bpf_ntohl(addr->word[i])) * 0x9e3779b1u;
	return bpf_htonl(SWN_HOST_ALIASES | hash >> 5);
}

/* Returns the alias of a node. It differs from `host_alias`, which marks the flows of clients. */
static __always_inline __be32 node_alias(const struct addr6 *addr)
{
	return host_alias(addr) ^ bpf_htonl(1);
}

static __always_inline int is_host_alias(__be32 addr)
{
	return in_net(addr, bpf_htonl(SWN_HOST_ALIASES), bpf_htonl(SWN_ALIAS_MASK));
}

static __always_inline int is_client6_alias(__be32 addr)
{
	return in_net(addr, bpf_htonl(SWN_CLIENT6_ALIASES), bpf_htonl(SWN_ALIAS_MASK));
}

/* Returns the alias of an address if this host has the address, else 0. */
static __always_inline __be32 own_alias(const struct addr6 *addr)
{
	__be32 alias = host_alias(addr);
	struct addr6 *own = bpf_map_lookup_elem(&local_addrs6, &alias);

	return own && same_addr6(own, addr) ? alias : 0;
}

static __always_inline __u64 rotate(__u64 word, int bits)
{
	return word << bits | word >> (64 - bits);
}

static __always_inline void sip_round(__u64 *v)
{
	v[0] += v[1];
	v[1] = rotate(v[1], 13) ^ v[0];
	v[0] = rotate(v[0], 32);
	v[2] += v[3];
	v[3] = rotate(v[3], 16) ^ v[2];
	v[0] += v[3];
	v[3] = rotate(v[3], 21) ^ v[0];
	v[2] += v[1];
	v[1] = rotate(v[1], 17) ^ v[2];
	v[2] = rotate(v[2], 32);
}

static __always_inline void sip_word(__u64 *v, __u64 word)
{
	v[3] ^= word;
	sip_round(v);
	v[0] ^= word;
}

/*
 * Returns the alias of a client: SipHash-1-3 of the address. All nodes have the same key, so they
 * choose the same backend. Clients lack the key, so they cannot compute an address with the alias of
 * another client.
 */
CHECKED_ONCE __u32 client6_alias(const struct addr6 *addr)
{
	__u64 v[4] = { 0x736f6d6570736575, 0x646f72616e646f6d, 0x6c7967656e657261, 0x7465646279746573 };
	struct conf *c = the_conf();
	__u32 alias;

	if (!addr || !c)
		return 0;
	v[0] ^= c->alias_key[0];
	v[1] ^= c->alias_key[1];
	v[2] ^= c->alias_key[0];
	v[3] ^= c->alias_key[1];
	sip_word(v, (__u64)addr->word[1] << 32 | addr->word[0]);
	sip_word(v, (__u64)addr->word[3] << 32 | addr->word[2]);
	sip_word(v, (__u64)sizeof(*addr) << 56);
	v[2] ^= 0xff;
	sip_round(v);
	sip_round(v);
	sip_round(v);
	alias = SWN_CLIENT6_ALIASES | (v[0] ^ v[1] ^ v[2] ^ v[3]);
	return bpf_htonl(alias == 0xffffffff ? alias - 1 : alias); /* not the broadcast address */
}

/*
 * Marks a packet for `finish_for_client6`. META_PORTS gets its ports, by which a client is found:
 * fragments lack them.
 */
static __always_inline void mark_for_ipv6(struct __sk_buff *skb, __u32 mark, __be16 sport, __be16 dport)
{
	store_meta(skb, META_PORTS, (__u32)dport << 16 | sport);
	remove_marks(skb, MARKS_TO_IPV6);
	add_mark(skb, mark);
}

/* True if a flow's published address stands for an IPv6 address. Some hosts use 240.0.0.0/4, too. */
static __always_inline int is_for_client6(const __be32 *published)
{
	return is_host_alias(*published) && !bpf_map_lookup_elem(&local_addrs, published);
}

#define IPV6_GROWTH 20 /* bytes by which the header of IPv6 is longer */

/* Returns the bytes that IPv6 adds to a packet: a longer header, and for datagrams that of fragments. */
static __always_inline __u32 ipv6_growth(__u8 proto)
{
	return proto == IPPROTO_TCP ? IPV6_GROWTH : IPV6_GROWTH + 8;
}

#endif /* SWN_ALIAS_H */
