/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * decap.h: decapsulates a VXLAN frame of another node on the uplink.
 *
 * This saves the UDP receive path, the VXLAN device and a second run of the backlog. Frames that
 * differ in any way from those of our nodes still take that path, and all frames do while
 * `conf.vxlan_port` is 0.
 */
#ifndef SWN_DECAP_H
#define SWN_DECAP_H

#include "lib/guard.h"
#include "lib/ipv6/packet6.h"
#include "lib/policy/tag.h"
#include "lib/router.h"
#include "lib/tunnel.h"

#define VXLAN_HAS_VNI 0x08000000u
#define ECN_MARKED 1 /* the congestion mark must move to the inner packet, which the VXLAN device does */
/* BPF_F_ADJ_ROOM_DECAP_L3_IPV6 of Linux 6.3. Older kernels refuse it, and leave the frame as it is. */
#define DECAP_TO_IPV6 (1ull << 8)
/* BPF_F_ADJ_ROOM_DECAP_L4_UDP of Linux 7.3. Older kernels refuse it in the same way. */
#define CLEAR_TUNNEL_MARKS (1ull << 10)

/* Headers after the Ethernet header of the outer packet. */
struct outer {
	struct iphdr ip;
	__be16 sport, dport;
	__be16 len, check;
	__be32 flags, vni;
	struct ether eth;
	/* the needed part of the inner IP header; a struct would be aligned */
	__u8 inner_version, inner_tos;
	union {
		struct {
			__be16 len, id, frag;
			__u8 ttl, proto;
		} inner4;
		struct {
			__be16 label, len;
			__u8 next;
		} inner6;
	};
};

static __always_inline int carries_ipv6(const struct outer *o)
{
	return o->eth.proto == bpf_htons(ETH_P_IPV6);
}

static __always_inline int carries_ip(const struct outer *o)
{
	return o->eth.proto == bpf_htons(ETH_P_IP) || (carries_ipv6(o) && o->inner_version >> 4 == 6);
}

static __always_inline int carries_tcp(const struct outer *o)
{
	return (carries_ipv6(o) ? o->inner6.next : o->inner4.proto) == IPPROTO_TCP;
}

static __always_inline int carries_fragment(const struct outer *o)
{
	return carries_ipv6(o) ? o->inner6.next == NEXT_FRAGMENT : o->inner4.frag & bpf_htons(0x3fff);
}

/* Returns the length of the inner packet, as its header states it. */
static __always_inline __u32 carried_len(const struct outer *o)
{
	return carries_ipv6(o) ? sizeof(struct ip6) + bpf_ntohs(o->inner6.len) : bpf_ntohs(o->inner4.len);
}

/*
 * Length of the removed headers: IP, UDP, VXLAN, inner Ethernet. The outer Ethernet header stays
 * and serves the inner packet.
 */
#define OUTER_LEN offsetof(struct outer, inner_version)

static __always_inline int is_vxlan(const struct outer *o, __be16 port)
{
	if (o->ip.version != 4 || o->ip.ihl != 5 || o->ip.protocol != IPPROTO_UDP)
		return 0;
	if (o->ip.frag_off & bpf_htons(0x3fff) || o->ip.tos & ECN_MARKED)
		return 0;
	return o->dport == port && !o->check && o->flags == bpf_htonl(VXLAN_HAS_VNI) &&
	       !(o->vni & bpf_htonl(0xff)) && carries_ip(o);
}

/*
 * True if the frame is a single outer packet with consistent lengths. This includes a frame of
 * several segments (GSO), unless each segment has its own outer packet. Datagrams in such a frame
 * have marks that only the VXLAN device removes. Fragments take the VXLAN device, too, so that they
 * stay in order: the first fragment is usually too long for an outer packet and is reassembled in
 * the host's stack, and a short last fragment would overtake it here.
 */
static __always_inline int is_one_packet(struct __sk_buff *skb, const struct outer *o)
{
	__u32 len = bpf_ntohs(o->ip.tot_len), used = OUTER_LEN + carried_len(o);
	__u32 segment = READ_CTX(skb, gso_size);

	if (carries_fragment(o) || (segment && !carries_tcp(o)))
		return 0;
	if (L3 + len != skb->len || sizeof(o->ip) + bpf_ntohs(o->len) != len)
		return 0;
	/* A client's card pads short frames to 60 bytes, and its entry node sends the padding along. */
	return used == len || (used < len && !segment);
}

/* Returns the sum over the outer IP header, checksum included: 0xffff if the checksum is right. */
static __always_inline __u16 header_sum(struct outer *o)
{
	__s64 sum = bpf_csum_diff(0, 0, (__be32 *)&o->ip, sizeof(o->ip), 0);

	sum = (sum & 0xffff) + (sum >> 16 & 0xffff);
	return (sum & 0xffff) + (sum >> 16);
}

/*
 * True if a device is a bridge of this host's own containers and machines. No node of the swarm is
 * behind such a bridge, whatever source address an outer packet has.
 */
static __noinline int is_local_bridge(__u32 ifindex)
{
	struct iface *device = table_lookup(ifaces, &ifindex);

	return device && device->flags & IFACE_LOCAL;
}

/* Returns the flags with which `bpf_skb_adjust_room` removes the outer headers. */
static __always_inline __u64 decap_flags(struct __sk_buff *skb, const struct outer *o, __u32 vni)
{
	__u64 flags = BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_NO_CSUM_RESET;

	if (carries_ipv6(o))
		flags |= DECAP_TO_IPV6;
	/*
	 * A reply continues to the client's interface, and virtio with tunnel offload refuses a GSO
	 * packet that still has its tunnel marks. If the kernel cannot clear them here, the reply
	 * takes the VXLAN device, and single segments of its connection may overtake it. Packets for
	 * tasks keep their marks, so that older kernels decapsulate them here, too, in a single call.
	 */
	if (vni == VNI_MESH_RET && READ_CTX(skb, gso_size))
		flags |= CLEAR_TUNNEL_MARKS;
	return flags;
}

/*
 * Decapsulates a frame from another node. Returns 1 and fills VNI and node if the frame is now the
 * inner frame, 0 if the frame is unchanged. `net_ip` then checks the inner packet, like packets
 * from the VXLAN device.
 */
static __noinline int decap(struct __sk_buff *skb, __u32 *vni, __u32 *from)
{
	struct conf *c = the_conf();
	struct peer *peer;
	struct outer o;
	__u32 *holder;

	if (!c || !c->vxlan_port || bpf_skb_load_bytes(skb, L3, &o, sizeof(o)))
		return 0;
	if (!is_vxlan(&o, c->vxlan_port) || !is_one_packet(skb, &o) || header_sum(&o) != 0xffff)
		return 0;
	*vni = bpf_ntohl(o.vni) >> 8;
	holder = bpf_map_lookup_elem(&local_addrs, &o.ip.daddr);
	if (*vni == VNI_PROBE || !holder)
		return 0;
	peer = table_lookup(peers, &o.ip.saddr);
	if (!peer || peer->ipv6 || refuses_clear_text(peer->node))
		return 0;
	/*
	 * Nearly all frames arrive on the device with this node's address, which is no local
	 * bridge.
	 */
	if ((*holder != in_dev(skb) || o.ip.daddr != c->node_addr) && is_local_bridge(in_dev(skb)))
		return 0;
	*from = peer->node;
	if (bpf_skb_adjust_room(skb, -(int)OUTER_LEN, BPF_ADJ_ROOM_MAC, decap_flags(skb, &o, *vni)))
		return 0;
	if (carries_ipv6(&o)) /* cannot fail: the helper above has made the header writable */
		bpf_skb_store_bytes(skb, offsetof(struct ether, proto), &o.eth.proto, sizeof(o.eth.proto), 0);
	read_tag(skb, &o.eth);
	read_hops(skb, &o.eth);
	bpf_csum_level(skb, BPF_CSUM_LEVEL_DEC); /* the first checksum that a NIC has checked was the outer one */
	return 1;
}

#endif /* SWN_DECAP_H */
