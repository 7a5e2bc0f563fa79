/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * packet.h: recognises the packets that can travel without the tunnel, and finds their path.
 *
 * A path is what one probe stands for: the TCP segments with the same node, task and server port. A filter in a
 * switch or a hypervisor may treat any two paths differently.
 */
#ifndef SWN_DIRECT_PACKET_H
#define SWN_DIRECT_PACKET_H

#include "lib/ipv6/overlay6.h"

/* TTL of probes. No host or router forwards them, and packets of tasks with this TTL take the tunnel. */
#define DIRECT_PROBE_TTL 1
/* Longest direct packet: the largest jumbo frames. A probe cannot be much longer. */
#define DIRECT_LEN_MAX 9216

/* Headers of a packet. IPv4 addresses are in the last word. */
struct direct_packet {
	struct addr6 src, dst;
	__be16 sport, dport;
	__u8 proto;
	__u8 is_ipv6;
	__u8 ttl;
	__u8 tcp;      /* TCP flags */
	__u32 longest; /* length of the packet, or of its longest segment */
};

static __always_inline __u32 ip_header_len(const struct direct_packet *p)
{
	return p->is_ipv6 ? sizeof(struct ip6) : sizeof(struct iphdr);
}

/* Reads the IP header; returns 0 if there is none. Packets with options and fragments get no protocol. */
static __noinline int read_direct_ip(struct __sk_buff *skb, struct direct_packet *p)
{
	struct iphdr ip;
	struct ip6 ip6;

	if (skb->protocol == bpf_htons(ETH_P_IP)) {
		if (bpf_skb_load_bytes(skb, L3, &ip, sizeof(ip)))
			return 0;
		p->src.word[3] = ip.saddr;
		p->dst.word[3] = ip.daddr;
		p->ttl = ip.ttl;
		p->proto = ip.ihl == 5 && !(ip.frag_off & bpf_htons(0x3fff)) ? ip.protocol : 0;
		return 1;
	}
	if (skb->protocol != bpf_htons(ETH_P_IPV6) || bpf_skb_load_bytes(skb, L3, &ip6, sizeof(ip6)))
		return 0;
	p->src = ip6.src;
	p->dst = ip6.dst;
	p->ttl = ip6.hops;
	p->proto = ip6.next;
	p->is_ipv6 = 1;
	return 1;
}

/* Reads a whole TCP segment into the zeroed `p`; returns 0 for other packets. */
static __noinline int read_direct_packet(struct __sk_buff *skb, struct direct_packet *p)
{
	__u32 segment = READ_CTX(skb, gso_size);
	struct l4_start head = {};

	if (!read_direct_ip(skb, p) || p->proto != IPPROTO_TCP ||
	    bpf_skb_load_bytes(skb, L3 + ip_header_len(p), &head, sizeof(head)))
		return 0;
	p->sport = head.sport;
	p->dport = head.dport;
	p->tcp = head.tcp;
	p->longest = segment ? ip_header_len(p) + (head.data_offset >> 4) * 4 + segment : skb->len - L3;
	return 1;
}

/* True if the source port is the server's. On an overlay, this is taken to be the lower one. */
static __always_inline int is_from_server(const struct direct_packet *p, __u32 vni)
{
	if (vni == VNI_MESH_FWD || vni == VNI_MESH_RET)
		return vni == VNI_MESH_RET;
	return bpf_ntohs(p->sport) < bpf_ntohs(p->dport);
}

/*
 * True if a probe can stand for the client's port. Stateless firewalls treat low client ports differently, and some
 * switches drop packets with equal ports.
 */
static __always_inline int has_usual_client_port(const struct direct_packet *p, __u32 vni)
{
	__be16 port = is_from_server(p, vni) ? p->dport : p->sport;

	return bpf_ntohs(port) >= DIRECT_HIGH_PORTS && p->sport != p->dport;
}

static __always_inline int is_rfc1918(__be32 addr)
{
	return IN_RANGE(addr, 10, 0, 8) || IN_RANGE(addr, 172, 16, 12) || IN_RANGE(addr, 192, 168, 16);
}

/* True for an address that the internet does not route. The alias of an IPv6 client may stand for any address. */
static __always_inline int is_private_end(const struct direct_packet *p, const struct addr6 *end)
{
	__be32 addr = end->word[3];

	if (p->is_ipv6)
		return IN_RANGE(end->word[0], 0xfc, 0, 7);
	return is_rfc1918(addr) || IN_RANGE(addr, 100, 64, 10) || IN_RANGE(addr, 169, 254, 16);
}

CHECKED_ONCE int has_private_ends(const struct direct_packet *p)
{
	return p && is_private_end(p, &p->src) && is_private_end(p, &p->dst);
}

/* Returns the clients that share a path with this one. Filters distinguish private subnets, but seldom others. */
static __always_inline __be32 group_of_client(__be32 addr)
{
	if (IN_RANGE(addr, 240, 0, 4))
		return addr & bpf_htonl(0xf0000000);
	return is_rfc1918(addr) ? addr & bpf_htonl(0xffffff00) : 0;
}

/* Fills the key of a packet that this node sends to `node` in the network `vni`. */
CHECKED_ONCE int direct_key_of(const struct direct_packet *p, __u32 node, __u32 vni, struct direct_key *key)
{
	__be16 port;

	if (!p || !key)
		return 0;
	port = is_from_server(p, vni) ? p->sport : p->dport;
	key->addr = vni == VNI_MESH_RET ? p->src : p->dst;
	key->vni = vni;
	key->node = node;
	key->port = bpf_ntohs(port) < DIRECT_HIGH_PORTS ? port : 0;
	key->proto = p->proto;
	key->is_ipv6 = p->is_ipv6;
	key->clients = 0;
	key->pad = 0;
	if (vni == VNI_MESH_FWD || vni == VNI_MESH_RET)
		key->clients = group_of_client(vni == VNI_MESH_FWD ? p->src.word[3] : p->dst.word[3]);
	return 0;
}

/* Returns the path of a key, and adds it if it is new; null if that fails. */
static __always_inline struct direct_path *find_or_add_path(const struct direct_key *key)
{
	struct direct_path *path = table_lookup(direct_paths, key);
	struct direct_path unproven = { .retry_ms = DIRECT_RETRY_MS };

	if (path)
		return path;
	unproven.nonce = bpf_get_prandom_u32();
	table_update(direct_paths, key, &unproven, BPF_NOEXIST);
	return table_lookup(direct_paths, key);
}

#endif /* SWN_DIRECT_PACKET_H */
