/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* flood.h: broadcast and multicast packets of a task, to the other tasks of its network (path `multicast`). */
#ifndef SWN_FLOOD_H
#define SWN_FLOOD_H

#include "lib/policy/enforce.h"

/* Receivers of a broadcast or multicast on this node. */
struct ring {
	__u32 vni;
	__u32 next, stop;  /* interface indexes; `next` is 0 at the end */
	__u32 sender;      /* endpoint index; 0: on another node */
};

/*
 * Judges a packet for the next attachment of a ring, and advances the ring; returns 0 or a drop reason.
 * While the agent changes the ring, an index may belong to another device for a moment.
 */
CHECKED_ONCE int advance_ring(struct pkt *p, struct ring *ring)
{
	struct iface *ifc;
	__u32 index;

	if (!p || !ring)
		return DROP_MCAST_BCAST;
	index = ring->next;
	ring->next = 0;
	ifc = table_lookup(ifaces, &index);
	if (!ifc || ifc->vni != ring->vni || ifc->flags & (IFACE_GW | IFACE_UPLINK) || !copy_allowed())
		return DROP_MCAST_BCAST;
	index = ifc->next;
	ring->next = index == ring->stop ? 0 : index;
	return takes_multicast(p, ring->sender, ifc->endpoint_index, ring->vni) ? 0 : DROP_POLICY;
}

/*
 * Sends the frame to the attachments of a network on this node, from `next` along the ring up to
 * `stop`: copies to all but the last one, which gets the frame itself.
 */
static __always_inline int flood_ring(struct __sk_buff *skb, struct pkt *p, struct ring *ring)
{
	__u32 at;
	int i, rc;

	/* Not bpf_loop: kernels without JIT refuse it. The verifier walks each turn, so the body is short. */
	for (i = 1;; i++) {
		at = ring->next;
		rc = advance_ring(p, ring);
		if (!ring->next || i == SWN_MAX_FLOODED)
			break;
		if (!swn_test && !rc)
			bpf_clone_redirect(skb, at, 0);
	}
	if (rc)
		DROP(rc);
	note(ACT_EGRESS, at, 0, 0);
	return bpf_redirect(at, 0);
}

/*
 * Hands a copy to the agent, which sends it to the other nodes of the network. The copy names the
 * network in its source address, which begins with 1 if the network is encrypted.
 */
static __noinline int flood_agent(struct __sk_buff *skb, const struct iface *ifc)
{
	struct conf *c = the_conf();
	struct ep_policy *own = policy_of(ifc->endpoint_index);
	struct ether eth, marked;

	if (swn_test || !c || READ_CTX(skb, gso_size) || load_ether(skb, &eth) || !flood_allowed(ifc->endpoint_index))
		return 0;
	marked = eth;
	marked.proto = bpf_htons(SWN_ETH_FLOOD);
	marked.src[0] = !!(ifc->flags & IFACE_ENCRYPTED);
	__builtin_memcpy(marked.src + 2, &ifc->vni, sizeof(ifc->vni));
	if (bpf_skb_store_bytes(skb, 0, &marked, sizeof(marked), 0))
		return 0;
	if (own && (!own->tags || !write_tag(skb, own->identity.task)))
		bpf_clone_redirect(skb, c->resolver_if, 0);
	return bpf_skb_store_bytes(skb, 0, &eth, sizeof(eth), 0);
}

/* Sends a task's broadcast or multicast to the other tasks of its network. */
static __noinline int flood_from_task(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p)
{
	struct ring ring = { .vni = ifc->vni, .next = ifc->next, .stop = in_dev(skb), .sender = ifc->endpoint_index };

	flood_agent(skb, ifc);
	return flood_ring(skb, p, &ring);
}

/*
 * Sends a packet from another node to the tasks of the network, if it is a broadcast or multicast.
 * The frame may have the addresses of a network card.
 */
static __noinline int flood_from_net(struct __sk_buff *skb, struct pkt *p, __u32 vni, __u32 first)
{
	const __u8 everybody[6] = { 0xff, 0xff, 0xff, 0xff, 0xff, 0xff };
	struct iface *ifc = table_lookup(ifaces, &first);
	struct ring ring = { .vni = vni, .next = first, .stop = first };
	__be32 dst = p->odst;

	if (!ifc || (!is_mcast_bcast(dst) && dst != (ifc->addr | ~ifc->mask)))
		DROP(DROP_VTEP_DST);
	if (set_macs(skb, everybody, vmac))
		DROP(DROP_HELPER_FAILED);
	return flood_ring(skb, p, &ring);
}

#endif /* SWN_FLOOD_H */
