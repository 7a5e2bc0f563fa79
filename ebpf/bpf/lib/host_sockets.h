/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * host_sockets.h: connections of the host itself that use a published port.
 *
 * Programs of the host, and clients behind its masquerading, may have a published port as source
 * port: since before the port was published, or because they have asked for it. For a packet without a
 * known flow, but never for a client's SYN, the programs look for a socket, and for an entry that
 * `open_of_stack` has made. The host's stack gets such a packet. If conntrack does not know it after all, it
 * comes back as a client's, by the path `netfilter`.
 */
#ifndef SWN_HOST_SOCKETS_H
#define SWN_HOST_SOCKETS_H

#include "lib/conntrack.h"

/* Value of `opens` for a SYN+ACK, which may be forged. Its entry gets the flag CT_SEEN_REPLY. */
#define OPENS_UNCONFIRMED 2
/* Most such entries in `ct_open`; further ones stay in `ct_new`. */
#define UNCONFIRMED_MAX 2048

static __always_inline int charge_stack_share(const struct ct_flow *flow)
{
	__u32 share = share_of(0, flow->key.proto);
	__s64 *used = share_count(&ct_shares, share);

	return used && (!(flow->val.flags & CT_SEEN_REPLY) || *used < UNCONFIRMED_MAX) && charge_share(&ct_shares, share, 1);
}

/* Returns the state of such a connection. The programs see only one direction, so a single FIN closes it. */
static __always_inline enum ct_state state_of_stack(__u32 flags, __u32 tcp)
{
	if (flags & CT_RST)
		return CT_STATE_CLOSED;
	return tcp & TCP_SYN ? CT_STATE_NEW : CT_STATE_ESTABLISHED;
}

/*
 * Updates the entry of a connection of the host's stack for one of its packets; returns 0 if there is
 * none. `inbound` is the tuple towards the published port. Only a packet that `opens` makes an entry.
 */
CHECKED_ONCE int track_of_stack(const struct ct_key *inbound, __u32 tcp, __u32 opens)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);
	struct ct_val *v, *known;

	if (!inbound || !flow)
		return 0;
	flow->key = (struct ct_key){
		.src = inbound->dst, .dst = inbound->src, .sport = inbound->dport, .dport = inbound->sport,
		.proto = inbound->proto, .dir = CT_VIP_FWD,
	};
	known = ct_find(&flow->key);
	if (known && known->expires < now_s())
		known = 0;
	if (opens && known && !(known->flags & CT_SEEN_REPLY))
		opens = 1; /* the program at the egress has seen the SYN */
	if (tcp & TCP_SYN)
		known = 0;
	if (!known && !opens)
		return 0;
	v = &flow->val;
	*v = (struct ct_val){};
	v->flags = (known ? known->flags : 0) | (tcp & (TCP_FIN | TCP_RST) ? CT_RST : 0);
	v->expires = now_s() + ct_timeout(inbound->proto, state_of_stack(v->flags, tcp));
	if (!known) {
		v->flags |= opens == OPENS_UNCONFIRMED ? CT_SEEN_REPLY : 0;
		table_update(ct_new, &flow->key, v, BPF_ANY);
		ct_remove(&flow->key); /* the entry of an earlier connection would hide the new one */
	} else if (known->expires != v->expires) {
		*known = *v;
		if (!table_lookup(ct_open, &flow->key) && charge_stack_share(flow))
			table_update(ct_open, &flow->key, v, BPF_ANY);
	}
	return 1;
}

static __always_inline int is_syn_ack(__u8 tcp)
{
	return (tcp & (TCP_SYN | TCP_ACK)) == (TCP_SYN | TCP_ACK);
}

/*
 * Records a connection that began in the host's stack, unless a client has its tuple; returns 1 if it did.
 * `inbound` is the tuple towards the published port.
 */
static __noinline int open_of_stack(const struct ct_key *inbound, __u32 tcp)
{
	struct ct_val *flow = ct_find(inbound);

	if (flow && !ct_has_ended(flow))
		return 0;
	if (flow)
		ct_forget(inbound, flow);
	return track_of_stack(inbound, tcp, is_syn_ack(tcp) ? OPENS_UNCONFIRMED : 1);
}

/* Records the connection that a SYN+ACK answers; returns 1 if the segment is for the host's stack. */
static __noinline int accept_syn_ack(const struct pkt *p)
{
	struct ct_key k;

	ct_key_of(&k, p, VNI_HOST, 0, CT_ENTRY_FWD);
	return open_of_stack(&k, p->tcp);
}

/* True if the host has the packet's TCP connection; a listening socket has no connection yet. */
static __always_inline int has_tcp(struct __sk_buff *skb, const struct pkt *p, struct bpf_sock_tuple *t)
{
	struct bpf_sock *sk;
	int found;

	if (p->tcp & TCP_SYN)
		return 0;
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
	found = !!READ_CTX(sk, dst_ip4);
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
 * stack does that: a redirect would send it in clear text. Such clients take the path `netfilter`.
 */
static __noinline int is_from_ipsec(struct __sk_buff *skb)
{
	struct bpf_xfrm_state state;

	return swn_ipsec && !bpf_skb_get_xfrm_state(skb, 0, &state, sizeof(state), 0);
}

/* True if a packet from outside without a known flow is for the host's stack. */
static __noinline int is_of_host(struct __sk_buff *skb, const struct pkt *p)
{
	union {
		struct ct_key key;
		struct bpf_sock_tuple tuple;
	} ends;

	ct_key_of(&ends.key, p, VNI_HOST, 0, CT_ENTRY_FWD);
	if (is_from_ipsec(skb) || track_of_stack(&ends.key, p->tcp, 0))
		return 1;
	ends.tuple.ipv4.saddr = p->src;
	ends.tuple.ipv4.daddr = p->dst;
	ends.tuple.ipv4.sport = p->sport;
	ends.tuple.ipv4.dport = p->dport;
	if (p->proto == IPPROTO_TCP)
		return has_tcp(skb, p, &ends.tuple);
	return p->proto == IPPROTO_UDP && has_udp(skb, &ends.tuple);
}

#endif /* SWN_HOST_SOCKETS_H */
