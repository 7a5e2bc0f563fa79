/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * socket_guard.h: socket calls that processes of the host may not make: binding a port that a service
 * has published, and sending to the tunnel port without being root.
 */
#ifndef SWN_SOCKET_GUARD_H
#define SWN_SOCKET_GUARD_H

#include "lib/ipv6/alias.h"
#include "lib/guard.h"

#define SOCK_REFUSE 0
#define SOCK_ALLOW 1
#define ADDRESS_IN_USE 98 /* EADDRINUSE */
#define PLACEHOLDER_MARK 0x73776e70 /* of the daemon's own sockets; a mark needs CAP_NET_ADMIN or CAP_NET_RAW */
#define MAPPED_PREFIX bpf_htonl(0x0000ffff)

/* 1 if a program can choose the error of a call (Linux 6.1); else it is EPERM. Set at load and frozen. */
volatile const __u32 swn_sets_errors = 0;

/* bpf_set_retval, which the headers of older systems lack. */
static int (*const set_error)(int error) = (void *)187;

static __always_inline int is_socket_of_host(struct bpf_sock_addr *ctx)
{
	struct conf *c = the_conf();

	return c && c->host_netns_cookie == bpf_get_netns_cookie(ctx);
}

/* True if an unprivileged user would send datagrams that other nodes take for this node's tunnel traffic. */
static __always_inline int forges_tunnel(struct bpf_sock_addr *ctx)
{
	return is_tunnel_port(ctx->protocol, ctx->user_port) && (__u32)bpf_get_current_uid_gid() &&
	       is_socket_of_host(ctx);
}

/*
 * Refuses a bind if a service has the port at `addr`, unless the port is kept for a program there. A port
 * that is published only at some addresses has entries for the wildcards that include one of them: the alias
 * of ::, and for IPv4 the index of each interface.
 */
static __noinline int guard_bind(struct bpf_sock_addr *ctx, __be32 addr)
{
	__be16 number = ctx->user_port;
	struct port *port;

	if (!number || !is_socket_of_host(ctx))
		return SOCK_ALLOW;
	port = published_port(addr, number, ctx->protocol);
	if (!port || port->flags & PORT_FLOATING)
		return SOCK_ALLOW;
	if (swn_sets_errors)
		set_error(-ADDRESS_IN_USE);
	return SOCK_REFUSE;
}

/* The daemon's placeholder conflicts with every IPv4 socket that is not bound to an interface. */
static __always_inline int guard_bind4(struct bpf_sock_addr *ctx, __be32 addr)
{
	__u32 device = ctx->sk->bound_dev_if;

	if (!device || ctx->sk->mark == PLACEHOLDER_MARK)
		return SOCK_ALLOW;
	return guard_bind(ctx, addr ?: bpf_htonl(device));
}

/*
 * Shows the verifier that a verdict is 0 or 1. It loses the range of a result that a function has kept on the stack,
 * while clang 19 knows the range and would omit a plain test.
 */
static __always_inline int bounded_verdict(int verdict)
{
	BARRIER(verdict);
	return verdict & SOCK_ALLOW;
}

SEC("cgroup/bind4")
int sn_bind4(struct bpf_sock_addr *ctx)
{
	return bounded_verdict(guard_bind4(ctx, ctx->user_ip4));
}

SEC("cgroup/bind6")
int sn_bind6(struct bpf_sock_addr *ctx)
{
	volatile __u32 *word = ctx->user_ip6;
	struct addr6 addr = { { word[0], word[1], word[2], word[3] } };
	__u32 network = addr.word[0] | addr.word[1];
	int verdict;

	if (!network && addr.word[2] == MAPPED_PREFIX)
		verdict = guard_bind4(ctx, addr.word[3]);
	else
		verdict = guard_bind(ctx, host_alias(&addr));
	return bounded_verdict(verdict);
}

#endif /* SWN_SOCKET_GUARD_H */
