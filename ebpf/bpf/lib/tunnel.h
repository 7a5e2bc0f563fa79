/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* tunnel.h: sends frames into the VXLAN devices, and reads the metadata of frames from them. */
#ifndef SWN_TUNNEL_H
#define SWN_TUNNEL_H

#include "lib/ipv6/alias.h"

#define OUTER_TTL 64

/* True if a node index stands for the encrypted tunnel to the node. */
static __always_inline int is_encrypted(__u32 node_index)
{
	return !!(node_index & NODE_ENCRYPTED);
}

/* True if an attachment of an encrypted network would send to another node in clear text. */
static __always_inline int would_leak(const struct iface *ifc, __u32 node_index)
{
	return node_index && ifc->flags & IFACE_ENCRYPTED && !is_encrypted(node_index);
}

static __always_inline int came_through_wireguard(struct __sk_buff *skb)
{
	struct conf *c = the_conf();

	return c && c->wx_if && in_dev(skb) == c->wx_if;
}

/* True if this node takes no clear text from a node. A trace arrives at the clear tunnel in any case. */
static __always_inline int refuses_clear_text(__u32 node_index)
{
	struct node *n = bpf_map_lookup_elem(&nodes, &node_index);

	return n && n->encryption == ENCRYPTION_REQUIRED && !is_traced();
}

/* Records the program's action in test builds and packet traces. */
static __always_inline void note(__u32 action, __u32 ifindex, __u32 vni, __be32 remote)
{
	struct test_out *t = the_note();

	if (t) {
		t->action = action;
		t->ifindex = ifindex;
		t->vni = vni;
		t->remote = remote;
	}
}

/*
 * Returns the length of the packet; for a frame of several segments (GSO), the length of the
 * longest segment.
 */
static __always_inline __u32 packet_len(struct __sk_buff *skb, const struct pkt *p)
{
	__u32 head = p->ihl * 4 + l4_head(p->proto);
	__u32 segment = READ_CTX(skb, gso_size);
	__u8 doff = 0;

	if (!segment)
		return p->len;
	if (p->proto == IPPROTO_TCP && !bpf_skb_load_bytes(skb, p->l4 + 12, &doff, 1))
		head = p->ihl * 4 + (doff >> 4) * 4;
	return head + segment;
}

/*
 * Returns the longest packet for a device if the packet is longer, else 0. A redirect checks no length,
 * and the device would drop the packet. `growth`: bytes that the packet gains before it leaves.
 */
static __noinline __u32 device_limit(struct __sk_buff *skb, const struct pkt *p, __u32 ifindex, __u32 growth)
{
	__u32 len = packet_len(skb, p) + growth, mtu = len;

	bpf_check_mtu(skb, ifindex, &mtu, 0, 0); /* leaves the length if the device is gone */
	return mtu < len ? mtu - growth : 0;
}

/*
 * Compares the packet with the longest packet that the tunnel to a node carries without fragments.
 * Returns 0 if the packet may be sent, else the MTU to report to its sender. `tell`: the sender can
 * get an ICMP error, if it has set DF. Otherwise the packet is sent all the same: the outer packet
 * is fragmented, and counted here.
 */
static __noinline __u32 tunnel_limit(struct __sk_buff *skb, const struct pkt *p, __u32 node_index,
				     __u32 tell)
{
	struct node *n = bpf_map_lookup_elem(&nodes, &node_index);

	if (!n || !n->mtu || packet_len(skb, p) <= n->mtu)
		return 0;
	if (tell && p->df)
		return n->mtu;
	count_drop(skb, COUNT_OUTER_FRAG);
	add_mark(skb, MARK_NEEDS_FRAGMENTS);
	return 0;
}

/*
 * Verdict for a frame to another node, with META_NODE and META_VNI. Programs that send such
 * frames end with `finish` (encap.h). So the traffic counters see the frame without its outer headers,
 * each program chooses its way into the tunnel, and the verifier walks that way once.
 */
#define TO_NODE 64

/* Addresses the frame to a node inside the network `vni`. */
static __always_inline int to_node(struct __sk_buff *skb, __u32 node_index, __u32 vni)
{
	store_meta(skb, META_NODE, node_index);
	store_meta(skb, META_VNI, vni);
	return TO_NODE;
}

/* True if a frame needs outer fragments. Only `tunnel_limit` knows the length of a train's segments. */
static __always_inline int is_too_long(struct __sk_buff *skb, __u32 mtu)
{
	if (READ_CTX(skb, gso_size))
		return has_mark(skb, MARK_NEEDS_FRAGMENTS);
	return skb->len - L3 > mtu;
}

/* `struct bpf_tunnel_key` of Linux 5.19; older headers lack the source address. */
struct tunnel_key {
	__u32 tunnel_id;
	__u32 remote[4];
	__u8 tunnel_tos, tunnel_ttl;
	__u16 tunnel_ext;
	__u32 tunnel_label;
	__u32 local[4];
};

/* Size of the key in older kernels. The route then chooses the source address. */
#define SHORT_KEY offsetof(struct tunnel_key, local)

/* 1 in tests that let the kernel refuse the long key, as Linux 5.15 does. Set at load and frozen. */
volatile const __u32 swn_short_key = 0;

/*
 * Returns the hash from which a frame gets its outer source port. It has 256 values: enough for ECMP and
 * RSS, and a bound for the conntrack entries of frames that pass a host's stack.
 */
static __always_inline __u32 tunnel_hash(struct __sk_buff *skb)
{
	return (bpf_get_hash_recalc(skb) >> 24) * 0x01000001 | 0x10000;
}

/*
 * Sends the frame to a node through the VXLAN device of its tunnel. If all traffic with the node is encrypted, the
 * frames of the clear tunnel take the other device, with a mark. So flows keep their node index when a pair switches.
 */
static __noinline int to_vxlan(struct __sk_buff *skb, __u32 node_index, __u32 vni)
{
	struct node *n = bpf_map_lookup_elem(&nodes, &node_index);
	struct conf *c = the_conf();
	struct tunnel_key key = {};
	__u64 flags = BPF_F_ZERO_CSUM_TX;
	__u32 device;

	if (!n || !c)
		DROP(DROP_NO_ENDPOINT);
	if ((is_encrypted(node_index) || n->encryption) && !c->wx_if)
		DROP(DROP_ENCRYPT_REQUIRED);
	if (n->encryption && !is_traced()) {
		key.tunnel_tos = TOS_OF_CLEAR_TUNNEL;
		node_index |= NODE_ENCRYPTED;
		n = bpf_map_lookup_elem(&nodes, &node_index);
	}
	device = is_encrypted(node_index) ? c->wx_if : c->vx_if;
	if (!n || !n->addr)
		DROP(DROP_NO_ENDPOINT);
	key.tunnel_id = vni;
	key.remote[0] = bpf_ntohl(n->addr);
	key.tunnel_ttl = OUTER_TTL;
	key.local[0] = bpf_ntohl(n->src);
	/* By IPv6 the device makes no fragments: a long frame goes to the alias, see `fragment_to_node`. */
	if (n->addr6.word[0])
		flags = is_too_long(skb, n->mtu) ? 0 : BPF_F_TUNINFO_IPV6;
	if (flags == BPF_F_TUNINFO_IPV6) {
		__builtin_memcpy(key.remote, &n->addr6, sizeof(n->addr6));
		__builtin_memcpy(key.local, &n->src6, sizeof(n->src6));
	}
	if (bpf_skb_set_tunnel_key(skb, (void *)&key, swn_short_key ? sizeof(key) - 4 : sizeof(key), flags) &&
	    bpf_skb_set_tunnel_key(skb, (void *)&key, SHORT_KEY, flags))
		DROP(DROP_HELPER_FAILED);
	bpf_set_hash(skb, tunnel_hash(skb));
	note(ACT_TUNNEL, device, vni, n->addr);
	return bpf_redirect(device, 0);
}

/* Returns the alias of the node with an IPv6 address; 0 if no node has the address. */
static __always_inline __be32 alias_of_peer(const struct addr6 *addr)
{
	__be32 alias = node_alias(addr);
	struct peer *peer = table_lookup(peers, &alias);
	struct node *n = peer ? bpf_map_lookup_elem(&nodes, &peer->node) : 0;

	return n && same_addr6(&n->addr6, addr) ? alias : 0;
}

/* Outer packet of a frame from a VXLAN device. */
struct tunnel_source {
	__u32 vni;
	__be32 remote; /* address, or alias */
	__u16 ipv6;
	__u16 tos;
};

/* Reads the outer packet of a frame; returns 0 or a drop reason. */
static __noinline int tunnel_source(struct __sk_buff *skb, struct tunnel_source *from)
{
	struct tunnel_key key = {};

	if (swn_test) {
		struct test_in *t = the_test();

		if (!t || !t->has_key)
			return DROP_VTEP_NO_KEY;
		from->vni = t->vni;
		from->remote = t->remote;
		return 0;
	}
	from->ipv6 = !!bpf_skb_get_tunnel_key(skb, (void *)&key, SHORT_KEY, 0);
	if (from->ipv6 &&
	    bpf_skb_get_tunnel_key(skb, (void *)&key, SHORT_KEY, BPF_F_TUNINFO_IPV6))
		return DROP_VTEP_NO_KEY;
	from->vni = key.tunnel_id;
	from->tos = key.tunnel_tos;
	from->remote = from->ipv6 ? alias_of_peer((void *)key.remote) : bpf_htonl(key.remote[0]);
	return 0;
}

#endif /* SWN_TUNNEL_H */
