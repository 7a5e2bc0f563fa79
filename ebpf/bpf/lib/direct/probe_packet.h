/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * probe_packet.h: reads and writes the packets that test a direct path.
 *
 * A probe has the addresses and the server's port of a real segment, and valid checksums. It is the kind of
 * packet that a stateful filter is least likely to pass, because such a filter sees only parts of a connection:
 * a segment from the middle or the end of an unknown one.
 * Each direction and kind uses another port for the client, so that no probe opens the way for another one.
 */
#ifndef SWN_DIRECT_PROBE_PACKET_H
#define SWN_DIRECT_PROBE_PACKET_H

#include "lib/direct/packet.h"
#include "lib/probe.h"

#define DIRECT_CLIENT_PORT 61000 /* and the next three; Linux gives clients only lower ports */
#define TUNNEL_HEADERS_MAX 32 /* more than the UDP and VXLAN headers */
#define DONT_FRAGMENT 0x4000
#define TCP_PUSH 0x08

/* Probe after its IP header. Zeros follow, up to the packet's length. */
struct probe_body {
	struct l4_start head;
	__u16 check;
	__u16 zeros[3];
	struct direct_probe message;
};
SWN_SIZE(probe_body, 72);

static __always_inline int is_fin_step(__u8 step)
{
	return step == DIRECT_OFFER_FIN || step == DIRECT_CONFIRM_FIN;
}

/* Returns a sum that address translation changes. */
static __always_inline __u32 sum_of_headers(const struct direct_packet *p)
{
	return sum_of(p, offsetof(struct direct_packet, proto));
}

/* Reads the payload of a probe; returns 0 if the packet is none. */
static __always_inline int read_direct_probe(struct __sk_buff *skb, const struct direct_packet *p,
					     struct direct_probe *message)
{
	__u32 offset = L3 + ip_header_len(p) + offsetof(struct probe_body, message);

	return p->ttl == DIRECT_PROBE_TTL && !bpf_skb_load_bytes(skb, offset, message, sizeof(*message)) &&
	       message->magic == SWN_ETH_PROBE;
}

/* Fills the TCP header of a body that has `len` bytes with its zeros. */
CHECKED_ONCE int fill_probe_body(struct probe_body *body, const struct direct_packet *p, __u32 len)
{
	__u32 sum;

	if (!body || !p)
		return 0;
	__builtin_memset(body, 0, offsetof(struct probe_body, message));
	body->message.headers = sum_of_headers(p);
	body->head.sport = p->sport;
	body->head.dport = p->dport;
	body->head.seq = bpf_htonl(1);
	body->head.ack = bpf_htonl(1);
	body->head.data_offset = l4_head(IPPROTO_TCP) / 4 << 4;
	body->head.tcp = TCP_ACK | TCP_PUSH | (is_fin_step(body->message.step) ? TCP_FIN : 0);
	body->head.window = 0xffff;
	/* The pseudo header has the same sum in both IP versions. */
	sum = sum_of(&p->src, 2 * sizeof(struct addr6)) + bpf_htons(len) + bpf_htons(IPPROTO_TCP);
	body->check = ~fold(sum + sum_of(body, sizeof(*body)));
	return 0;
}

/* Writes the IP header of a probe with `len` bytes; returns 0 on success. */
static __noinline int write_probe_ip(struct __sk_buff *skb, const struct direct_packet *p, __u32 len)
{
	if (p->is_ipv6) {
		struct ip6 ip6 = { .first = bpf_htonl(6 << 28), .next = IPPROTO_TCP, .hops = DIRECT_PROBE_TTL };

		ip6.len = bpf_htons(len - sizeof(ip6));
		ip6.src = p->src;
		ip6.dst = p->dst;
		return bpf_skb_store_bytes(skb, L3, &ip6, sizeof(ip6), BPF_F_RECOMPUTE_CSUM);
	} else {
		struct iphdr ip = { .version = 4, .ihl = 5, .ttl = DIRECT_PROBE_TTL, .protocol = IPPROTO_TCP };

		ip.tot_len = bpf_htons(len);
		ip.frag_off = bpf_htons(DONT_FRAGMENT);
		ip.saddr = p->src.word[3];
		ip.daddr = p->dst.word[3];
		ip.check = ~sum_of(&ip, sizeof(ip));
		return bpf_skb_store_bytes(skb, L3, &ip, sizeof(ip), BPF_F_RECOMPUTE_CSUM);
	}
}

/*
 * Gives the frame's packet `len` bytes, of which those after the first `used` are zero; returns 0 on success.
 * Before 2025, `bpf_skb_change_tail` fails while the transport header is in front of the frame.
 */
static __always_inline int resize_probe(struct __sk_buff *skb, __u32 used, __u32 len, __u8 step)
{
	if (step == DIRECT_ASK)
		return shorten_to_probe(skb, used);
	/*
	 * A frame from the tunnel may still have the outer transport header, which this brings into the frame. Later
	 * steps must not repeat it: a veth pair keeps the offset, and the helper cannot cut a frame before that header.
	 */
	if ((step == DIRECT_OFFER || step == DIRECT_REFUSE) &&
	    bpf_skb_adjust_room(skb, TUNNEL_HEADERS_MAX, BPF_ADJ_ROOM_MAC, 0))
		return 1;
	return bpf_skb_change_tail(skb, L3 + used, 0) || bpf_skb_change_tail(skb, L3 + len, 0);
}

/* Replaces the frame's packet by a probe of at least `len` bytes; returns 0 on success. */
static __noinline int write_direct_probe(struct __sk_buff *skb, const struct direct_packet *p,
					 struct probe_body *body, __u32 len)
{
	__u32 head = ip_header_len(p);
	__u32 used = head + sizeof(*body);

	if (len < used)
		len = used;
	if (len > DIRECT_LEN_MAX)
		len = DIRECT_LEN_MAX;
	fill_probe_body(body, p, len - head);
	/* The header and the body overwrite all that is left of the old packet. */
	return resize_probe(skb, used, len, body->message.step) || write_probe_ip(skb, p, len) ||
	       bpf_skb_store_bytes(skb, L3 + head, body, sizeof(*body), BPF_F_RECOMPUTE_CSUM);
}

#endif /* SWN_DIRECT_PROBE_PACKET_H */
