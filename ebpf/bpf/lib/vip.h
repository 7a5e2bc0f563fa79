/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * vip.h: load balancing of VIPs on the packet path, only on the node of the client's task (paths `vip`
 * and `hairpin`).
 */
#ifndef SWN_VIP_H
#define SWN_VIP_H

#include "lib/count.h"
#include "lib/ct_claim.h"
#include "lib/frag.h"
#include "lib/icmp.h"
#include "lib/hash.h"
#include "lib/ipv6/icmp6.h"
#include "lib/outcomes.h"
#include "lib/policy/enforce.h"

/* Marks an endpoint: from now on, packets to it need a look-up of VIP_REV. */
static __always_inline void mark_vip_flows(__u32 endpoint_index)
{
	__u32 *f = bpf_map_lookup_elem(&lflags, &endpoint_index);

	if (f && !(*f & ENDPOINT_HAS_VIP_FLOWS))
		*f |= ENDPOINT_HAS_VIP_FLOWS;
}

/*
 * Claims the tuple of a task that is its own backend. Packets of both directions go from the task
 * to the VIP, so there are two forward entries and no reverse one.
 */
static __noinline int vip_claim_hairpin(const struct ct_key *k, struct ct_val *v)
{
	struct ct_key back = {};
	long rc;

	v->flags |= CT_HAIRPIN | CT_HAIRPIN_BACK;
	ct_pair(k, v, &back);
	rc = table_update(ct_new, &back, v, BPF_ANY);
	ct_remove(&back);
	v->flags &= ~CT_HAIRPIN_BACK;
	return rc ? DROP_CT_FULL : 0;
}

/* Chooses a backend and creates both entries of the flow; returns 0 or a drop reason. */
CHECKED_ONCE int vip_create(const struct ct_key *k, __u32 index, const struct pkt *p)
{
	struct service *s = bpf_map_lookup_elem(&svc, &index);
	struct ct_flow *flow = k ? ct_new_flow(k) : 0;
	struct ct_val *v;
	struct backend *b;
	int rc;

	if (!s || !flow || !p)
		return DROP_VIP_NO_BACKEND;
	v = &flow->val;
	v->backend_id = vip_pick(s, flow_hash(k), port_for_choice(p, k->vni, k->dport));
	b = table_lookup(backends, &v->backend_id);
	if (!b)
		return DROP_VIP_NO_BACKEND;
	v->service_index = index;
	v->new_server_addr = b->addr;
	ct_start(v, k->proto);
	if (b->addr == k->src) {
		rc = vip_claim_hairpin(k, v);
	} else {
		ct_pair(k, v, &flow->other);
		v->new_server_addr = k->dst;
		rc = ct_claim(&flow->other, v, claim_of(p) | CLAIM_CLOSED); /* a VIP flow cannot get another client port */
		v->new_server_addr = flow->other.src;
	}
	if (rc)
		return rc;
	count_flow(index, 0);
	return ct_add(flow);
}

/* Finds or creates the flow, and fills the rewrite and the destination; returns 0 or a drop reason. */
static __noinline int vip_flow(struct pkt *p, __u32 vni, __u32 index, struct xlate *x, struct hop *h)
{
	struct ct_val *v;
	struct ct_key k;
	struct backend *b;
	int rc, use;
	__u32 id;

	ct_key_of(&k, p, vni, 0, CT_VIP_FWD);
	v = ct_find(&k);
	use = v ? ct_usable(&k, v, p) : RESELECT;
	if (use == RESET)
		return DROP_ENDPOINT_GONE;
	if (use == RESELECT) {
		if (p->err)
			return DROP_ICMP_BAD_INNER;
		if (v)
			ct_forget(&k, v);
		rc = vip_create(&k, index, p);
		if (rc)
			return rc;
		v = ct_find(&k);
	}
	if (!v)
		return DROP_CT_FULL;
	id = v->backend_id;
	b = table_lookup(backends, &id);
	if (!b)
		return DROP_VIP_NO_BACKEND;
	hop_of_backend(h, b);
	x->saddr = v->flags & CT_HAIRPIN ? k.dst : k.src;
	x->daddr = v->new_server_addr;
	x->sport = k.sport;
	x->dport = k.dport;
	ct_update(&k, v, p, v->flags & CT_HAIRPIN_BACK);
	return 0;
}

/* Returns 0 if a task's packet may go to the address `dst` at `h`, else the verdict of the policy. */
static __always_inline int enforce_from_task(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p,
					const struct hop *h, __be32 dst, const struct ep *remote)
{
	struct ends e = { .from = ifc->endpoint_index, .to = h->endpoint_index, .dst = dst };

	return dst == ifc->addr ? 0 : enforce(skb, p, &e, ifc->vni, h->has_policy, remote);
}

/* Does the work of `enforce_from_task` for the backend of a VIP. */
static __noinline int enforce_to_backend(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p,
					 const struct hop *h, __be32 backend)
{
	return enforce_from_task(skb, ifc, p, h, backend, 0);
}

/* Sends a task's packet for a VIP to one of the backends. */
static __noinline int vip_forward(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p,
				  __u32 index)
{
	struct xlate x = {};
	struct hop h = {};
	__u32 limit;
	int rc;

	rc = p->frag ? ordered_frag_ports(p, ifc->vni) : 0;
	if (rc)
		DROP(rc);
	rc = vip_flow(p, ifc->vni, index, &x, &h);
	if (rc == DROP_VIP_NO_BACKEND)
		count_flow(index, 1);
	if (rc == DROP_VIP_NO_BACKEND || rc == DROP_ENDPOINT_GONE)
		return refuse_on_overlay(skb, ifc, p, rc, 0);
	if (rc)
		DROP(rc);
	if (would_leak(ifc, h.node))
		DROP(DROP_ENCRYPT_REQUIRED);
	limit = h.node ? tunnel_limit(skb, p, h.node, 1) : 0;
	if (limit)
		return refuse_on_overlay(skb, ifc, p, DROP_TOO_BIG, limit);
	rc = enforce_to_backend(skb, ifc, p, &h, x.daddr);
	if (rc)
		return reject(skb, ifc, p, rc);
	mark_vip_flows(ifc->endpoint_index);
	count_svc(skb, index);
	probe_nodes(skb, p, h.node);
	if (x.saddr == p->src) /* the two directions of a hairpin have different addresses */
		follow(p, &x, ifc->vni, ifc->endpoint_index, h.node);
	rc = apply_on_overlay(skb, p, &x);
	if (rc)
		DROP(rc);
	return to_hop(skb, &h, ifc->vni);
}

/* Returns the VIP of the flow that a packet replies to, and updates the flow; 0 for other packets. */
static __noinline __be32 vip_of_reply(struct pkt *p, __u32 vni)
{
	struct ct_val *v;
	struct ct_key k;
	__be32 vip;

	if (ordered_frag_ports(p, vni)) /* may be a direct flow: delivered unchanged */
		return 0;
	ct_key_of(&k, p, vni, 0, CT_VIP_REV);
	v = ct_find(&k);
	if (!v)
		return 0;
	/* A closed flow gives its ports to a new connection that calls the backend's own address. */
	if (!p->err && p->tcp & TCP_SYN && ct_is_closed(v)) {
		ct_forget(&k, v);
		return 0;
	}
	vip = v->new_server_addr;
	ct_update(&k, v, p, 1);
	return vip;
}

/*
 * Removes the flow to a VIP whose backend a task now calls itself, from the same UDP port. The answer would
 * otherwise come from the VIP.
 */
CHECKED_ONCE int forget_vip_flow(const struct pkt *p, __u32 vni, __u32 endpoint_index)
{
	__u32 index = endpoint_index;
	__u32 *flags = bpf_map_lookup_elem(&lflags, &index);
	struct ct_key k = { .vni = vni, .proto = IPPROTO_UDP, .dir = CT_VIP_REV };
	struct ct_val *v;

	if (!p || p->err || !flags || !(*flags & ENDPOINT_HAS_VIP_FLOWS))
		return 0;
	k.is_ipv6 = p->v6;
	k.src = p->dst;
	k.dst = p->src;
	k.sport = p->dport;
	k.dport = p->sport;
	v = ct_find(&k);
	return v ? ct_forget(&k, v) : 0;
}

/* Handles a packet for a local task that has VIP flows: a reply gets the VIP as its source again. */
static __always_inline int vip_reverse(struct __sk_buff *skb, struct pkt *p, __u32 vni)
{
	__be32 vip = vip_of_reply(p, vni);
	struct xlate x = { .saddr = vip, .daddr = p->dst, .sport = p->sport, .dport = p->dport };

	return vip ? apply_on_overlay(skb, p, &x) : 0;
}

/* Sends a packet to an overlay address of this or another node (paths `local` and `remote`). */
static __always_inline int to_overlay(struct __sk_buff *skb, struct pkt *p, const struct hop *h)
{
	__u32 endpoint_index = h->endpoint_index;
	__u32 *flags;
	int rc;

	if (h->node)
		return to_node(skb, h->node, h->vni);
	flags = bpf_map_lookup_elem(&lflags, &endpoint_index);
	if (flags && *flags & ENDPOINT_HAS_VIP_FLOWS) {
		rc = vip_reverse(skb, p, h->vni);
		if (rc)
			DROP(rc);
	}
	return to_peer(skb, h->ifindex, h->mac);
}

#endif /* SWN_VIP_H */
