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
#include "lib/policy/tag.h"

#define VXLAN_HAS_VNI 0x08000000u
#define ECN_MARKED 1 /* the congestion mark must move to the inner packet, which the VXLAN device does */

/* Headers after the Ethernet header of the outer packet. */
struct outer {
	struct iphdr ip;
	__be16 sport, dport;
	__be16 len, check;
	__be32 flags, vni;
	struct ether eth;
	/* the needed part of the inner IP header; a struct would be aligned */
	__u8 inner_version, inner_tos;
	__be16 inner_len;
	__be16 inner_id, inner_frag;
	__u8 inner_ttl, inner_proto;
};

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
	       !(o->vni & bpf_htonl(0xff)) && o->eth.proto == bpf_htons(ETH_P_IP);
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
	__u32 len = bpf_ntohs(o->ip.tot_len), used = OUTER_LEN + bpf_ntohs(o->inner_len);
	__u32 segment = *(volatile __u32 *)&skb->gso_size;

	if (o->inner_frag & bpf_htons(0x3fff) || (segment && o->inner_proto != IPPROTO_TCP))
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
	struct iface *device = bpf_map_lookup_elem(&ifaces, &ifindex);

	return device && device->flags & IFACE_LOCAL;
}

/*
 * Decapsulates a frame from another node. Returns 1 and fills VNI and node if the frame is now the
 * inner frame, 0 if the frame is unchanged. `net_ip` then checks the inner packet, like packets
 * from the VXLAN device.
 */
static __noinline int decap(struct __sk_buff *skb, __u32 *vni, __u32 *from)
{
	__u64 keep = BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_NO_CSUM_RESET;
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
	/*
	 * A reply goes on to the client's interface. A GSO packet would keep its tunnel marks here,
	 * and virtio with tunnel offload would refuse the packet.
	 */
	if (*vni == VNI_MESH_RET && *(volatile __u32 *)&skb->gso_size)
		return 0;
	peer = bpf_map_lookup_elem(&peers, &o.ip.saddr);
	if (!peer || peer->ipv6)
		return 0;
	/*
	 * Nearly all frames arrive on the device with this node's address, which is no local
	 * bridge.
	 */
	if ((*holder != in_dev(skb) || o.ip.daddr != c->node_addr) && is_local_bridge(in_dev(skb)))
		return 0;
	*from = peer->node;
	if (bpf_skb_adjust_room(skb, -(int)OUTER_LEN, BPF_ADJ_ROOM_MAC, keep))
		return 0;
	read_tag(skb, &o.eth);
	bpf_csum_level(skb, BPF_CSUM_LEVEL_DEC); /* the first checksum that a NIC has checked was the outer one */
	return 1;
}

#endif /* SWN_DECAP_H */
