/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* guard.h: drops with a reason, rate limits, and checks of addresses. */
#ifndef SWN_GUARD_H
#define SWN_GUARD_H

#include "lib/packet.h"
#include "lib/table.h"

#define MAX_REPLIES 1000 /* generated RST and ICMP packets per second and CPU */

#define MAX_COPIES 100000 /* frames of a broadcast or multicast per second and CPU */

#define MAX_FLOODS 200 /* broadcasts and multicasts to other nodes per second and attachment */

#define MAX_PROBES 20000 /* probes sent back per second and CPU; a connectivity test of 200 nodes needs half */

#define MAX_NEW_PATHS 500 /* probes of unproven direct paths that begin per second and CPU */

#define MAX_PATH_STEPS 10000 /* other steps of these probes per second and CPU */

/* Drops the frame `skb` and counts the reason; every drop uses this macro. */
#define DROP(reason) return drop(skb, reason)

/* Adds a frame of `len` bytes to the counter of a drop reason. */
CHECKED_ONCE int add_drop(__u32 reason, __u32 len)
{
	struct counter *c = is_traced() ? 0 : bpf_map_lookup_elem(&drops, &reason);
	struct test_out *t = the_note();

	if (c) {
		c->packets += 1;
		c->bytes += len;
	}
	if (t)
		t->reasons |= 1ull << (reason & 63);
	return 0;
}

static __always_inline void count_drop(struct __sk_buff *skb, __u32 reason)
{
	store_meta(skb, META_DROP_REASON, reason); /* for count_traffic() */
	add_drop(reason, skb->len);
}

static __always_inline int drop(struct __sk_buff *skb, __u32 reason)
{
	count_drop(skb, reason);
	return TC_ACT_SHOT;
}

/* Ends a frame that the programs have sent for themselves. This is no drop of traffic, so nothing is counted. */
static __always_inline int consume(void)
{
	return TC_ACT_SHOT;
}

static __always_inline struct budget *this_second(void)
{
	__u32 zero = 0, now = now_s();
	struct budget *b = bpf_map_lookup_elem(&budget, &zero);

	if (b && b->second != now) {
		b->second = now;
		b->replies = 0;
		b->probes = 0;
		b->copies = 0;
		b->new_paths = 0;
		b->path_steps = 0;
	}
	return b;
}

/* True if another RST or ICMP packet may be generated this second. */
CHECKED_ONCE int reply_allowed(void)
{
	struct budget *b = this_second();

	return b && ++b->replies <= MAX_REPLIES;
}

/* True if another frame of the connectivity test may be sent back this second. */
static __noinline int probe_allowed(void)
{
	struct budget *b = this_second();

	return b && ++b->probes <= MAX_PROBES;
}

/* True if a probe of a direct path may take a step. Beginning new paths has a smaller share of its own. */
CHECKED_ONCE int direct_probe_allowed(__u32 is_in_use)
{
	struct budget *b = this_second();

	return b && (is_in_use ? ++b->path_steps <= MAX_PATH_STEPS : ++b->new_paths <= MAX_NEW_PATHS);
}

/* True if a broadcast or multicast may go to another task this second. */
CHECKED_ONCE int copy_allowed(void)
{
	struct budget *b = this_second();

	return b && ++b->copies <= MAX_COPIES;
}

/* Returns what an attachment has asked of the agent in this second. */
static __always_inline struct asked *asked_by(__u32 endpoint_index)
{
	struct asked *a = bpf_map_lookup_elem(&asked, &endpoint_index);
	__u32 now = now_s();

	if (a && a->second != now) {
		a->second = now;
		a->waiting = 0;
		a->floods = 0;
	}
	return a;
}

/* True if the attachment may send another broadcast or multicast to other nodes this second. */
static __noinline int flood_allowed(__u32 endpoint_index)
{
	struct asked *a = asked_by(endpoint_index);

	return a && ++a->floods <= MAX_FLOODS;
}

/* False if no published port has this number. Unlike a lookup in `ports`, this needs no call. */
static __always_inline int is_in_port_bitmap(__be16 port)
{
	__u32 number = bpf_ntohs(port), index = number / 64; /* successive ephemeral ports share a cache line */
	__u64 *word = bpf_map_lookup_elem(&port_bitmap, &index);

	return word && *word >> number % 64 & 1;
}

/* Returns a published port, or null. An entry for one address goes before the entry for all addresses. */
static __always_inline struct port *published_port(__be32 addr, __be16 number, __u8 proto)
{
	struct port_key k = { .addr = addr, .port = number, .proto = proto, .pad = 0 };
	struct port *port = table_lookup(ports, &k);

	if (!port) {
		k.addr = 0;
		port = table_lookup(ports, &k);
	}
	return port && !(port->flags & PORT_OF_HOST) ? port : 0;
}

/* True if the swarm has a floating address; other swarms skip all look-ups for them. */
static __always_inline int has_floating(void)
{
	struct conf *c = the_conf();

	return c && c->has_floating;
}

static __always_inline int is_floating(const __be32 *addr)
{
	return has_floating() && bpf_map_lookup_elem(&floating, addr);
}

/* True for an address of this host, and for a floating address. */
static __always_inline int is_served_address(const __be32 *addr)
{
	return bpf_map_lookup_elem(&local_addrs, addr) || is_floating(addr);
}

static __always_inline int in_net(__be32 addr, __be32 net, __be32 mask)
{
	return (addr & mask) == net;
}

/* True if an address is in a.b.0.0/bits. */
#define IN_RANGE(addr, a, b, bits) (bpf_ntohl(addr) >> (32 - (bits)) == ((a) << 8 | (b)) >> (16 - (bits)))

static __always_inline int is_mcast_bcast(__be32 addr)
{
	return (addr & bpf_htonl(0xf0000000)) == bpf_htonl(0xe0000000) || addr == 0xffffffff;
}

static __always_inline int is_loopback(__be32 addr)
{
	return (addr & bpf_htonl(0xff000000)) == bpf_htonl(0x7f000000);
}

static __always_inline int in_gw_pool(const struct conf *c, __be32 addr)
{
	return c->gw_mask && in_net(addr, c->gw_pool, c->gw_mask);
}

/* True for the UDP port at which nodes take datagrams for tunnel traffic. */
static __always_inline int is_tunnel_port(__u8 proto, __be16 port)
{
	struct conf *c = proto == IPPROTO_UDP && port ? the_conf() : 0;

	return c && port == c->tunnel_port;
}

/* True for the address of a task as the resolver sees it. */
static __always_inline int is_dns_client(__be32 addr)
{
	return in_net(addr, bpf_htonl(SWN_DNS_CLIENTS), bpf_htonl(SWN_DNS_CLIENTS_MASK));
}

/*
 * True for addresses that only this host may use; 169.254.169.254 (cloud metadata) is not among
 * them.
 */
static __always_inline int is_ours(__be32 addr)
{
	return in_net(addr, bpf_htonl(SWN_MESH_SELF & 0xffffff00), bpf_htonl(0xffffff00)) ||
	       addr == bpf_htonl(SWN_RESOLVER) || addr == bpf_htonl(SWN_NEXT_HOP) ||
	       is_dns_client(addr);
}

/* True for client addresses that another node may send to this one. */
static __always_inline int is_client(const struct conf *c, __be32 addr)
{
	return addr && !is_loopback(addr) && !is_mcast_bcast(addr) && !in_gw_pool(c, addr);
}

/*
 * True if a task's ICMP error quotes a packet that was not sent to this task. Flows are found by
 * the quoted packet, so the error would change another task's flow.
 */
static __always_inline int quotes_foreign(const struct pkt *p, __be32 own)
{
	return p->err && p->src != own;
}

#endif /* SWN_GUARD_H */
