/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* from_tunnel.h: program for frames out of a tunnel (path `remote`, mesh forward and mesh return). */
#ifndef SWN_FROM_TUNNEL_H
#define SWN_FROM_TUNNEL_H

#include "lib/direct/probe.h"
#include "lib/flood.h"
#include "lib/ipv6/listeners.h"
#include "lib/mesh.h"
#include "lib/mss.h"
#include "lib/probe.h"
#include "lib/router.h"

/* Answers a TCP segment from another node with a reset; returns `dropped` for other packets. */
static __always_inline int reset_from_net(struct __sk_buff *skb, const struct pkt *p, __u32 vni, __u32 from, int dropped)
{
	if (turn_into_reset(skb, p) || set_macs(skb, vmac, vmac))
		return dropped;
	if (has_mark(skb, MARK_ROUTED) && write_hops(skb, p->odst, p->osrc))
		return dropped;
	return to_vxlan(skb, from, vni);
}

/* Rejects a packet from another node. That node does not know the verdict, so the drop is counted here. */
static __noinline int reject_from_net(struct __sk_buff *skb, struct pkt *p, __u32 vni, __u32 from, int verdict)
{
	struct traffic_key pair = { .vni = vni, .src = p->osrc, .dst = p->odst };
	int dropped = drop(skb, DROP_POLICY);

	count_traffic(skb, &pair, p);
	return verdict == FLOW_DENIED ? reset_from_net(skb, p, vni, from, dropped) : dropped;
}

/* Delivers an overlay packet to the task at `h`, if its policy allows the sender. */
static __noinline int net_to_task(struct __sk_buff *skb, struct pkt *p, const struct hop *h, const struct ep *sender,
				  __u32 from)
{
	struct ends e = { .to = h->endpoint_index };
	int denied;

	p->random = sample_random();
	denied = enforce(skb, p, &e, h->vni, 0, sender);
	if (denied)
		return reject_from_net(skb, p, h->vni, from, denied);
	follow(p, 0, h->vni, 0, 0);
	return to_overlay(skb, p, h);
}

/*
 * Delivers an overlay packet. The sender must be the node of the source address, and the
 * destination must be on this node.
 */
static __always_inline int net_overlay(struct __sk_buff *skb, struct pkt *p, __u32 vni, __u32 from)
{
	struct ep_key k = { .vni = vni };
	struct vni *net = table_lookup(vnis, &vni);
	struct ep *sender, *ep;
	struct hop h = {};

	if (!net)
		DROP(DROP_VTEP_VNI);
	if (!!(net->flags & VNI_ENCRYPTED) != is_encrypted(from))
		DROP(DROP_ENCRYPT_REQUIRED);
	if (has_mark(skb, MARK_ROUTED) && route_from_net(skb, p, net->first))
		DROP(DROP_NO_ROUTER);
	k.addr = p->osrc;
	sender = table_lookup(eps, &k);
	if (!sender || sender->kind != EP_REMOTE || sender->node != from || is_of_other_task(skb, &sender->identity))
		DROP(DROP_VTEP_SRC);
	k.addr = p->odst;
	ep = table_lookup(eps, &k);
	if (!ep && p->tcp & TCP_ACK && !is_mcast_bcast(p->odst))
		return reset_from_net(skb, p, vni, from, drop(skb, DROP_ENDPOINT_GONE));
	if (!ep)
		return flood_from_net(skb, p, vni, net->first);
	if (ep->kind != EP_LOCAL || ep->addr != k.addr)
		DROP(DROP_VTEP_DST);
	h.vni = vni;
	h.ifindex = ep->ifindex;
	h.endpoint_index = ep->endpoint_index;
	__builtin_memcpy(h.mac, ep->mac, 6);
	return net_to_task(skb, p, &h, sender, from);
}

/*
 * Delivers a fragment from an entry node that has overtaken the first fragment. The fragment has no
 * ports, but a gateway address belongs to a single task, and the client's address usually stays the
 * same.
 */
static __noinline int net_early_fragment(struct __sk_buff *skb, const struct pkt *p, __u32 from)
{
	struct conf *c = the_conf();
	struct iface *ifc;
	__u32 ifindex;

	if (!c || !is_client(c, p->osrc))
		DROP(DROP_MESH_CLIENT);
	ifindex = route_to(skb, in_dev(skb), p->osrc, p->odst);
	ifc = table_lookup(ifaces, &ifindex);
	if (!ifc || !(ifc->flags & IFACE_GW) || ifc->addr != p->odst)
		DROP(DROP_FRAG_NO_FIRST);
	if (ifc->flags & IFACE_ENCRYPTED && !is_encrypted(from))
		DROP(DROP_ENCRYPT_REQUIRED);
	return to_peer(skb, ifindex, ifc->mac);
}

/* Delivers a packet from an entry node to a published task of this node. */
static __noinline int net_mesh_forward(struct __sk_buff *skb, struct pkt *p, __u32 from)
{
	struct mesh_key k = { .gw_addr = p->dst, .pad = 0 };
	struct conf *c = the_conf();
	struct mesh_target *t;
	struct xlate x = {};
	struct hop h = {};
	int rc;

	rc = p->frag ? ordered_frag_ports(p, VNI_MESH_FWD) : 0;
	if (rc)
		return net_early_fragment(skb, p, from);
	k.port = p->dport;
	k.proto = p->proto;
	t = table_lookup(mesh_local, &k);
	if (!t)
		DROP(DROP_MESH_NOT_PUBLISHED);
	if (t->encrypted && !is_encrypted(from))
		DROP(DROP_ENCRYPT_REQUIRED);
	if (!c || !is_client(c, p->osrc) || !is_client(c, p->src))
		DROP(DROP_MESH_CLIENT);
	if (is_banned_here(p->src, p->ihl == INTRODUCTION_IHL))
		DROP(DROP_BANNED);
	h.ifindex = t->ifindex;
	__builtin_memcpy(h.mac, t->mac, 6);
	rc = back_flow(p, from, t->service_index, h.ifindex, &x);
	if (!rc)
		rc = apply(skb, p, &x);
	if (!rc && p->tcp & TCP_SYN)
		rc = clamp_mss(skb, p, from & NODE_ENCRYPTED);
	if (rc)
		DROP(rc);
	if (is_client6_alias(x.saddr))
		mark_for_ipv6(skb, MARK_TO_LISTENER, x.sport, x.dport);
	return to_hop(skb, &h, VNI_HOST);
}

/* Delivers a packet from a backend's node to a client of this entry node. */
static __always_inline int net_mesh_return(struct __sk_buff *skb, struct pkt *p, __u32 from)
{
	struct ct_val *v;
	struct ct_key k;
	int rc;

	rc = p->frag ? ordered_frag_ports(p, VNI_MESH_RET) : 0;
	if (rc)
		DROP(rc);
	ct_key_of(&k, p, VNI_HOST, from, from ? CT_ENTRY_REV : CT_BACK_REV);
	v = ct_find(&k);
	if (!v)
		DROP(p->err ? DROP_ICMP_BAD_INNER : DROP_CT_INVALID);
	follow(p, 0, SCOPE_BACKEND | v->backend_id, 0, 0);
	return mesh_reply(skb, p, &k, v);
}

static __always_inline int net_ip(struct __sk_buff *skb, __u32 vni, __u32 from, int v6)
{
	struct pkt p = {};
	int rc = v6 ? parse_overlay6(skb, vni, &p) : parse(skb, &p);

	if (rc)
		DROP(rc);
	if (vni == VNI_MESH_FWD)
		return net_mesh_forward(skb, &p, from);
	if (vni == VNI_MESH_RET)
		return net_mesh_return(skb, &p, from);
	return net_overlay(skb, &p, vni, from);
}

/* Verdict for a frame whose IP packet is to be delivered. */
#define DELIVER 65
/* Verdict for a frame that `direct_probe` handles. */
#define TEST_PATH 66

/* Network and sending node of such a frame. */
struct arrival {
	__u32 vni;
	__u32 from;
	__u32 v6;
};

/* Checks a frame of another node; returns DELIVER, TEST_PATH or the final verdict. */
static __always_inline int admit_from_node(struct __sk_buff *skb, const struct ether *eth,
					   const struct tunnel_source *outer, struct arrival *a)
{
	struct peer *peer;

	if (outer->vni == VNI_PROBE && is_call(skb, eth))
		return TC_ACT_UNSPEC; /* no part of the stack handles this ethertype */
	peer = table_lookup(peers, &outer->remote);
	if (!peer)
		DROP(DROP_VTEP_PEER);
	a->vni = outer->vni;
	a->from = peer->node;
	if (came_through_wireguard(skb)) {
		if (!(outer->tos & TOS_OF_CLEAR_TUNNEL))
			a->from |= NODE_ENCRYPTED;
	} else if (peer->ipv6 != outer->ipv6) { /* aliases travel only inside WireGuard */
		DROP(DROP_VTEP_PEER);
	} else if (refuses_clear_text(peer->node)) {
		DROP(DROP_ENCRYPT_REQUIRED);
	}
	if (outer->vni == VNI_PROBE && (eth->proto == bpf_htons(ETH_P_IP) || a->v6))
		return TEST_PATH;
	if (outer->vni == VNI_PROBE)
		return net_probe(skb, eth, a->from);
	if (is_tagged(skb, eth))
		DROP(DROP_VLAN);
	if (eth->proto != bpf_htons(ETH_P_IP) && eth->proto != bpf_htons(ETH_P_IPV6))
		DROP(DROP_ETHERTYPE);
	read_tag(skb, eth);
	read_hops(skb, eth);
	end_silence(a->from);
	return DELIVER;
}

/*
 * Handles an injected frame; returns DELIVER, TEST_PATH or the final verdict. In VNI_MESH_RET the frame counts
 * as a backend's reply from its node; all others without a flag go to the node.
 */
static __always_inline int admit_injected(struct __sk_buff *skb, struct arrival *a)
{
	struct injection header;

	if (bpf_skb_load_bytes(skb, 0, &header, sizeof(header)) || !same_mac(header.mac, inject_mac))
		DROP(DROP_VTEP_NO_KEY);
	if (header.vni == INJECT_FOR_AGENT)
		return TC_ACT_UNSPEC;
	if (header.vni == VNI_PROBE && skb->protocol != bpf_htons(SWN_ETH_PROBE))
		return send_probe(skb, header.node);
	if (set_macs(skb, vmac, vmac))
		DROP(DROP_HELPER_FAILED);
	a->vni = header.vni;
	a->from = header.node;
	if (header.vni & (INJECT_SAMPLE | INJECT_DIRECT_PROBE))
		return TEST_PATH;
	return header.vni == VNI_MESH_RET ? DELIVER : to_vxlan(skb, header.node, header.vni);
}

static __noinline int admit_from_device(struct __sk_buff *skb, struct arrival *a)
{
	struct tunnel_source outer = {};
	struct ether eth;

	if (load_ether(skb, &eth))
		DROP(DROP_MALFORMED);
	a->v6 = eth.proto == bpf_htons(ETH_P_IPV6);
	return tunnel_source(skb, &outer) ? admit_injected(skb, a) : admit_from_node(skb, &eth, &outer, a);
}

SEC("classifier")
int sn_from_net(struct __sk_buff *skb)
{
	struct arrival a = {};
	int verdict;

	start(skb);
	verdict = admit_from_device(skb, &a);
	if (verdict == TEST_PATH)
		return direct_probe(skb, a.from, a.vni);
	return verdict == DELIVER ? finish_for_client6(skb, net_ip(skb, a.vni, a.from, a.v6)) : verdict;
}

#endif /* SWN_FROM_TUNNEL_H */
