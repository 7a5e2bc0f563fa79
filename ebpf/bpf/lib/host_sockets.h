/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * host_sockets.h: connections of the host itself that use a published port.
 *
 * Programs of the host, and clients behind its masquerading, may have a published port as source
 * port: since before the port was published, or because they have asked for it. Only the kernel
 * knows these connections. The programs ask the kernel about packets without a known flow, but
 * never about a client's SYN.
 */
#ifndef SWN_HOST_SOCKETS_H
#define SWN_HOST_SOCKETS_H

#include "lib/packet.h"

/*
 * True if the host has the packet's TCP connection. A SYN+ACK answers a connection that began here;
 * a listening socket has no connection yet.
 */
static __always_inline int has_tcp(struct __sk_buff *skb, const struct pkt *p, struct bpf_sock_tuple *t)
{
	struct bpf_sock *sk;
	int found;

	if (p->tcp & TCP_SYN)
		return !!(p->tcp & TCP_ACK);
	sk = bpf_skc_lookup_tcp(skb, t, sizeof(t->ipv4), BPF_F_CURRENT_NETNS, 0);
	if (!sk)
		return 0;
	found = sk->state != BPF_TCP_LISTEN;
	bpf_sk_release(sk);
	return found;
}

/*
 * True if the host has a connected UDP socket for the packet. The placeholder that holds a
 * published port is not connected.
 */
static __always_inline int has_udp(struct __sk_buff *skb, struct bpf_sock_tuple *t)
{
	struct bpf_sock *sk = bpf_sk_lookup_udp(skb, t, sizeof(t->ipv4), BPF_F_CURRENT_NETNS, 0);
	int found;

	if (!sk)
		return 0;
	found = !!sk->dst_ip4;
	bpf_sk_release(sk);
	return found;
}

/* True if a network namespace has any IPv6 socket for the tuple; `ctx` is a frame or the call of a socket. */
static __always_inline int finds_socket6(void *ctx, struct bpf_sock_tuple *t, __u8 proto, __u64 netns)
{
	struct bpf_sock *sk = 0;

	if (proto == IPPROTO_TCP)
		sk = bpf_skc_lookup_tcp(ctx, t, sizeof(t->ipv6), netns, 0);
	else if (proto == IPPROTO_UDP)
		sk = bpf_sk_lookup_udp(ctx, t, sizeof(t->ipv6), netns, 0);
	if (!sk)
		return 0;
	bpf_sk_release(sk);
	return 1;
}

/* 1 if the kernel has IPsec; other kernels refuse the helper. Set at load and frozen. */
volatile const __u32 swn_ipsec = 1;

/*
 * True if the packet came out of IPsec. The answer must be encrypted again, and only the host's
 * stack does that: a redirect would send it in clear text. The firewall sends such clients into the
 * mesh through swn-host.
 */
static __noinline int is_from_ipsec(struct __sk_buff *skb)
{
	struct bpf_xfrm_state state;

	return swn_ipsec && !bpf_skb_get_xfrm_state(skb, 0, &state, sizeof(state), 0);
}

/* True if a packet from outside without a known flow is for the host's stack. */
static __noinline int is_of_host(struct __sk_buff *skb, const struct pkt *p)
{
	struct bpf_sock_tuple t = {};

	if (is_from_ipsec(skb))
		return 1;
	t.ipv4.saddr = p->src;
	t.ipv4.daddr = p->dst;
	t.ipv4.sport = p->sport;
	t.ipv4.dport = p->dport;
	if (p->proto == IPPROTO_TCP)
		return has_tcp(skb, p, &t);
	return p->proto == IPPROTO_UDP && has_udp(skb, &t);
}

#endif /* SWN_HOST_SOCKETS_H */
