/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * socket.h: load balancing when a process connects, or sends a datagram without a connection (paths
 * `socket-lb` and `host-client`), without state per packet. The hooks run for all processes of the
 * machine, so each program first checks the network namespace. Balancing never fails a call: the packet
 * path handles every destination that a hook leaves unchanged. So the hooks translate only where the process
 * cannot notice it. For example, a connected UDP socket may outlive any backend or published port.
 */
#ifndef SWN_SOCKET_H
#define SWN_SOCKET_H

#include "lib/ipv6/alias.h"
#include "lib/ipv6/overlay6.h"
#include "lib/conntrack.h"
#include "lib/count.h"
#include "lib/floating/address.h"
#include "lib/hash.h"
#include "lib/loopback.h"
#include "prog/socket_guard.h"

#define ADDRESS_FAMILY_V6 10

/* Kind of the call in which a process names the destination. */
enum sock_call {
	SOCK_CONNECT, /* for all packets of the socket */
	SOCK_SENDMSG, /* for one datagram */
};

struct sock_dst {
	__be32 addr;
	__be16 port;
	__u8 proto;
	__u8 pad;
	__u32 service_index;
};

/*
 * Returns the hash for the choice of a backend: random for TCP; constant for a UDP socket, so that
 * all datagrams reach the same backend.
 */
static __always_inline __u32 sock_hash(struct bpf_sock_addr *ctx, __u8 proto)
{
	__u64 cookie;

	if (proto == IPPROTO_TCP)
		return bpf_get_prandom_u32();
	cookie = bpf_get_socket_cookie(ctx);
	return mix(mix(0x73776e02, cookie), cookie >> 32);
}

/* Returns the attachment whose subnet contains an address, or null. */
static __always_inline const struct subnet *sock_subnet(const struct netns *ns, __be32 addr)
{
	int i;

	for (i = 0; i < SWN_MAX_SUBNETS; i++) {
		if (i >= ns->n)
			break;
		if (!((addr ^ ns->subnet[i].addr) & ns->subnet[i].mask))
			return &ns->subnet[i];
	}
	return 0;
}

/*
 * True if a datagram without a connection belongs to a flow of the packet path. The socket may
 * still be connected to this VIP. Or the task is a backend that has called itself, and answers a
 * packet from the VIP.
 */
static __always_inline int sock_has_flow(struct bpf_sock_addr *ctx, const struct subnet *own,
					 const struct sock_dst *d)
{
	struct ct_key k = {
		.vni = own->vni, .src = own->addr, .dst = d->addr, .dport = d->port,
		.proto = d->proto, .dir = CT_VIP_FWD,
	};

	if (ctx->sk->dst_ip4 == d->addr)
		return 1;
	k.sport = bpf_htons(ctx->sk->src_port);
	return !!ct_find(&k);
}

/* Replaces a VIP on the network of the attachment `own`, if any, by the address of a backend. */
static __noinline int sock_vip(struct bpf_sock_addr *ctx, const struct subnet *own,
			       struct sock_dst *d)
{
	struct ep_key k = { .addr = d->addr };
	struct ep *ep;
	struct service *s;
	struct backend *b;
	__u32 id;

	if (!own)
		return 0;
	k.vni = own->vni;
	ep = table_lookup(eps, &k);
	if (!ep || ep->kind != EP_VIP || (d->proto == IPPROTO_UDP && sock_has_flow(ctx, own, d)))
		return 0;
	d->service_index = ep->service_index;
	s = bpf_map_lookup_elem(&svc, &d->service_index);
	if (!s)
		return 0;
	id = vip_pick(s, sock_hash(ctx, d->proto), d->proto == IPPROTO_TCP ? watched_port(k.vni, d->port) : 0);
	b = table_lookup(backends, &id);
	if (!b)
		return 0;
	if (d->proto == IPPROTO_TCP) /* this hook runs for every datagram */
		count_flow(d->service_index, 0);
	d->addr = b->addr;
	return 1;
}

/*
 * Replaces the address of Docker's resolver by that of our resolver, whatever the engine's rules
 * say. A container with NET_ADMIN asks inside an overlay, see `asks_on_link`.
 */
static __always_inline int sock_resolver(const struct netns *ns, struct sock_dst *d)
{
	if (d->addr != bpf_htonl(SWN_DOCKERS) || d->port != bpf_htons(SWN_DNS_PORT))
		return 0;
	if (ns->flags & NETNS_NET_ADMIN)
		d->addr = ns->subnet[0].addr & ns->subnet[0].mask;
	else
		d->addr = bpf_htonl(SWN_RESOLVER);
	return 1;
}

/*
 * True if a host process's call of one of the host's addresses may skip the device lo. A source that the
 * process has chosen may not be valid on swn-host. A UDP socket may outlive the port, or call several addresses.
 */
static __always_inline int may_skip_loopback(struct bpf_sock_addr *ctx, const struct sock_dst *d)
{
	struct conf *c = the_conf();

	return c && !c->filters_processes && d->proto == IPPROTO_TCP && !ctx->sk->src_ip4 && !ctx->sk->bound_dev_if;
}

/*
 * Handles a host process's call of a published port at an address of the host or a floating address. The call
 * goes through swn-host, even if the task is on this node. If the task was called directly, its answer
 * could match the flow entry of an earlier call from the same client port, and would go to a
 * process that has ended.
 */
static __noinline int sock_host(struct bpf_sock_addr *ctx, struct sock_dst *d)
{
	__be32 addr = d->addr;
	int is_own = addr == LOCALHOST || bpf_map_lookup_elem(&local_addrs, &addr);
	struct port *port;

	if (is_own ? !may_skip_loopback(ctx, d) : !is_floating(&addr))
		return 0;
	port = published_port(addr, d->port, d->proto);
	if (!port || !(is_own || port->flags & PORT_FLOATING))
		return 0;
	d->service_index = port->service_index;
	d->addr = bpf_htonl(SWN_MESH_SELF);
	return 1;
}

/* Remembers the destination that the process has asked for. */
static __always_inline void sock_remember(struct bpf_sock_addr *ctx, const struct sock_dst *to,
				     const struct sock_dst *asked)
{
	struct sock_key k = { .cookie = bpf_get_socket_cookie(ctx), .addr = to->addr,
			      .port = to->port, .proto = to->proto, .pad = 0 };
	struct sock_val v = { .addr = asked->addr, .port = asked->port, .pad = 0,
			      .service_index = to->service_index };
	struct sock_val *old = table_lookup(sock_rev, &k);

	if (old && old->addr == v.addr && old->port == v.port && old->service_index == v.service_index)
		return;
	table_update(sock_rev, &k, &v, BPF_ANY);
}

/* Forgets that an address stands for a VIP, because a UDP socket now calls the address itself. */
static __noinline int sock_forget(struct bpf_sock_addr *ctx, const struct sock_dst *d)
{
	struct sock_key k = { .cookie = bpf_get_socket_cookie(ctx), .addr = d->addr,
			      .port = d->port, .proto = d->proto, .pad = 0 };

	if (table_lookup(sock_rev, &k)) /* unlike a deletion, this takes no lock */
		table_delete(sock_rev, &k);
	return 0;
}

/*
 * Translates a destination; returns 0 if it stays the same. If a UDP socket connects to a VIP, the
 * socket keeps the VIP. A backend's address would stay in the socket for life, and many programs
 * open one socket for their metrics and never connect again.
 */
static __noinline int sock_forward(struct bpf_sock_addr *ctx, struct sock_dst *d, enum sock_call call)
{
	struct conf *c = the_conf();
	struct sock_dst asked;
	struct netns *ns;
	__u64 cookie;
	int done;

	if (!is_tcp_or_udp(d->proto))
		return 0;
	cookie = bpf_get_netns_cookie(ctx);
	ns = table_lookup(netns, &cookie);
	if (!ns && (!c || c->host_netns_cookie != cookie))
		return 0;
	asked = *d;
	if (!ns)
		done = is_in_port_bitmap(d->port) && sock_host(ctx, d);
	else if (ns->flags & NETNS_KEEPS_VIPS || (d->proto == IPPROTO_UDP && call == SOCK_CONNECT))
		done = sock_resolver(ns, d);
	else
		done = sock_resolver(ns, d) || sock_vip(ctx, sock_subnet(ns, d->addr), d);
	if (done)
		sock_remember(ctx, d, &asked);
	else if (ns && d->proto == IPPROTO_UDP && sock_subnet(ns, d->addr))
		sock_forget(ctx, d);
	return done;
}

/*
 * Translates a source back while the service exists; returns 0 if it stays the same. The resolver
 * always exists.
 */
static __noinline int sock_reverse(struct bpf_sock_addr *ctx, struct sock_dst *d)
{
	struct sock_key k = { .cookie = bpf_get_socket_cookie(ctx), .addr = d->addr,
			      .port = d->port, .proto = d->proto, .pad = 0 };
	struct sock_val *v = table_lookup(sock_rev, &k);
	struct service *s;
	__u32 index;

	if (!v)
		return 0;
	index = v->service_index;
	s = bpf_map_lookup_elem(&svc, &index);
	if (index && (!s || !(s->flags & SVC_USED)))
		return 0;
	d->addr = v->addr;
	d->port = v->port;
	return 1;
}

static __always_inline void sock_read4(struct bpf_sock_addr *ctx, struct sock_dst *d)
{
	__builtin_memset(d, 0, sizeof(*d));
	d->addr = ctx->user_ip4;
	d->port = ctx->user_port;
	d->proto = ctx->protocol;
}

/* Reads an IPv4-mapped address (::ffff:a.b.c.d); returns 0 for every other address. */
static __always_inline int sock_read6(struct bpf_sock_addr *ctx, struct sock_dst *d)
{
	__builtin_memset(d, 0, sizeof(*d));
	if (ctx->user_ip6[0] || ctx->user_ip6[1] || ctx->user_ip6[2] != MAPPED_PREFIX)
		return 0;
	d->addr = ctx->user_ip6[3];
	d->port = ctx->user_port;
	d->proto = ctx->protocol;
	return 1;
}

static __always_inline void sock_write6(struct bpf_sock_addr *ctx, const struct addr6 *addr)
{
	volatile __u32 *word = ctx->user_ip6;

	word[0] = addr->word[0];
	word[1] = addr->word[1];
	word[2] = addr->word[2];
	word[3] = addr->word[3];
}

/* True if a socket is not bound to an IPv6 address, and so can reach an IPv4 address. */
static __always_inline int sock_is_unbound6(struct bpf_sock_addr *ctx)
{
	volatile __u32 *word = ctx->sk->src_ip6;

	return !(word[0] | word[1] | word[2] | word[3]);
}

/*
 * Handles a host process's call of a published port at a floating IPv6 address that no interface has: the
 * socket continues over IPv4. The kernel allows that only for sockets that connect.
 */
static __noinline int sock_host6(struct bpf_sock_addr *ctx)
{
	const struct addr6 mesh = { { 0, 0, MAPPED_PREFIX, bpf_htonl(SWN_MESH_SELF) } };
	struct sock_dst to = { .addr = mesh.word[3], .port = ctx->user_port, .proto = ctx->protocol }, asked = to;
	volatile __u32 *word = ctx->user_ip6;
	struct addr6 addr = { { word[0], word[1], word[2], word[3] } };
	struct port *port;

	if (!has_floating() || !is_socket_of_host(ctx) || !sock_is_unbound6(ctx) || own_alias(&addr))
		return 0;
	asked.addr = floating_alias(&addr);
	port = asked.addr && to.proto != IPPROTO_SCTP ? published_port(asked.addr, to.port, to.proto) : 0;
	if (!port || !(port->flags & PORT_FLOATING))
		return 0;
	to.service_index = port->service_index;
	sock_remember(ctx, &to, &asked);
	sock_write6(ctx, &mesh);
	return 1;
}

/*
 * Replaces an IPv6 VIP of one of the task's networks by the address of a backend, for TCP. Both addresses
 * have the network's prefix, so `sock_rev` needs only their last words.
 */
static __noinline int sock_vip6(struct bpf_sock_addr *ctx)
{
	struct sock_dst to = { .port = ctx->user_port, .proto = ctx->protocol }, asked = to;
	volatile __u32 *word = ctx->user_ip6;
	struct addr6 addr = { { word[0], word[1], word[2], word[3] } };
	__u64 cookie = bpf_get_netns_cookie(ctx);
	struct netns *ns = table_lookup(netns, &cookie);
	const struct subnet *own = 0;
	__be32 vip = 0;
	int i;

	if (!ns || ns->flags & NETNS_KEEPS_VIPS || to.proto != IPPROTO_TCP)
		return 0;
	for (i = 0; i < SWN_MAX_SUBNETS && i < ns->n && !vip; i++) {
		own = &ns->subnet[i];
		vip = twin_of(dual_stack(own->vni), &addr);
	}
	to.addr = vip;
	if (!vip || !sock_vip(ctx, own, &to))
		return 0;
	asked.addr = addr.word[3];
	to.addr ^= vip ^ asked.addr;
	sock_remember(ctx, &to, &asked);
	word[3] = to.addr;
	return 1;
}

/* Restores the floating address that `sock_host6` has replaced; returns 0 if `alias` stands for none. */
static __always_inline int sock_restore6(struct bpf_sock_addr *ctx, __be32 alias)
{
	struct floating *f = is_host_alias(alias) ? bpf_map_lookup_elem(&floating, &alias) : 0;

	if (!f)
		return 0;
	sock_write6(ctx, &f->addr);
	return 1;
}

static __always_inline int sock_call4(struct bpf_sock_addr *ctx, enum sock_call call)
{
	struct sock_dst d;

	if (forges_tunnel(ctx))
		return SOCK_REFUSE;
	sock_read4(ctx, &d);
	if (sock_forward(ctx, &d, call)) {
		ctx->user_ip4 = d.addr;
		ctx->user_port = d.port;
	}
	return 1;
}

static __always_inline int sock_call6(struct bpf_sock_addr *ctx, enum sock_call call)
{
	struct sock_dst d;

	if (forges_tunnel(ctx))
		return SOCK_REFUSE;
	if (!sock_read6(ctx, &d)) {
		if (call == SOCK_CONNECT) { /* one is for the host's sockets, the other for those of tasks */
			sock_host6(ctx);
			sock_vip6(ctx);
		}
	} else if (sock_forward(ctx, &d, call)) {
		ctx->user_ip6[3] = d.addr;
		ctx->user_port = d.port;
	}
	return 1;
}

static __always_inline int sock_seen4(struct bpf_sock_addr *ctx)
{
	struct sock_dst d;

	sock_read4(ctx, &d);
	if (sock_reverse(ctx, &d)) {
		ctx->user_ip4 = d.addr;
		ctx->user_port = d.port;
	}
	return 1;
}

static __always_inline int sock_seen6(struct bpf_sock_addr *ctx)
{
	struct sock_dst d;

	if (sock_read6(ctx, &d) && sock_reverse(ctx, &d) && !sock_restore6(ctx, d.addr)) {
		ctx->user_ip6[3] = d.addr;
		ctx->user_port = d.port;
	}
	return 1;
}

/* Like `sock_seen6`, and restores the address that `sock_vip6` has replaced. */
static __always_inline int sock_peer6(struct bpf_sock_addr *ctx)
{
	struct sock_dst d;

	if (sock_read6(ctx, &d))
		return sock_seen6(ctx);
	d.addr = ctx->user_ip6[3];
	d.port = ctx->user_port;
	d.proto = ctx->protocol;
	if (d.proto == IPPROTO_TCP && sock_reverse(ctx, &d))
		ctx->user_ip6[3] = d.addr;
	return 1;
}

#define SOCK_PROGRAM(hook, body, ...)                         \
	SEC("cgroup/" #hook)                                  \
	int sn_##hook(struct bpf_sock_addr *ctx)              \
	{                                                     \
		return body(ctx, ##__VA_ARGS__);              \
	}

SOCK_PROGRAM(connect4, sock_call4, SOCK_CONNECT)
SOCK_PROGRAM(connect6, sock_call6, SOCK_CONNECT)
SOCK_PROGRAM(sendmsg4, sock_call4, SOCK_SENDMSG)
SOCK_PROGRAM(sendmsg6, sock_call6, SOCK_SENDMSG)
SOCK_PROGRAM(recvmsg4, sock_seen4)
SOCK_PROGRAM(recvmsg6, sock_seen6)
SOCK_PROGRAM(getpeername4, sock_seen4)
SOCK_PROGRAM(getpeername6, sock_peer6)

/*
 * Removes the entry of a closed socket. Otherwise the LRU map would fill with closed sockets and
 * evict open ones.
 */
SEC("cgroup/sock_release")
int sn_sock_release(struct bpf_sock *sk)
{
	struct sock_key k = { .cookie = bpf_get_socket_cookie(sk), .addr = sk->dst_ip4,
			      .port = sk->dst_port, .proto = sk->protocol, .pad = 0 };

	if (sk->family == ADDRESS_FAMILY_V6)
		k.addr = READ_CTX(sk, dst_ip6[3]);
	if (k.addr)
		table_delete(sock_rev, &k);
	return 1;
}

#endif /* SWN_SOCKET_H */
