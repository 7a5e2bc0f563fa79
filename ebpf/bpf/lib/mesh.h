/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * mesh.h: published ports (paths `mesh-local`, `mesh-remote`, `host-client`, `loopback`, `task-client`).
 * The entry node chooses a backend and rewrites only the destination; the backend's node remembers the
 * client's entry node.
 */
#ifndef SWN_MESH_H
#define SWN_MESH_H

#include "lib/admission.h"
#include "lib/ipv6/client_ip_option.h"
#include "lib/host_sockets.h"
#include "lib/input_rules.h"
#include "lib/mss.h"
#include "lib/netfilter.h"
#include "lib/policy/client_flows.h"
#include "lib/vip.h"

/* Bytes that every device towards clients carries: the least MTU that IPv6 allows. */
#define ANY_DEVICE 1280

/*
 * True if the task cannot answer this client, because it would look for the client's address in its
 * own overlay.
 */
static __always_inline int client_is_inside(const struct mesh_target *t, __be32 client)
{
	int i;

	for (i = 0; i < SWN_MAX_SUBNETS; i++) {
		if (i >= t->nets)
			return 0;
		if (in_net(client, t->net[i].addr, t->net[i].mask))
			return 1;
	}
	return 0;
}

/* Returns the client address that a backend of this node can answer. */
CHECKED_ONCE __be32 client_for(__be32 gw_addr, __u32 port, __u32 proto, __be32 client)
{
	struct mesh_key mk = { .gw_addr = gw_addr, .port = port, .proto = proto, .pad = 0 };
	struct mesh_target *t = table_lookup(mesh_local, &mk);

	return t && client_is_inside(t, client) ? bpf_htonl(SWN_STAND_IN) : client;
}

/*
 * Claims the tuple that a backend answers to, and completes the forward entry; returns 0 or a drop
 * reason.
 */
static __always_inline int entry_claim(struct ct_flow *flow, const struct backend *b, const struct entry *e, __u32 how)
{
	struct conf *c = the_conf();
	struct ct_key *k = &flow->key, *rev = &flow->other;
	struct ct_val *v = &flow->val;
	int rc;

	if (!c)
		return DROP_HELPER_FAILED;
	*rev = *k;
	rev->node = v->node;
	rev->src = b->addr;
	rev->sport = e->target_port;
	rev->dport = k->sport;
	rev->dir = v->node ? CT_ENTRY_REV : CT_BACK_REV;
	rev->dst = e->flags & CT_TO_TASK ? c->node_addr : k->src;
	if (needs_host_address(e, k->src))
		rev->dst = c->host_addr;
	if (!v->node)
		rev->dst = client_for(rev->src, rev->sport, rev->proto, rev->dst);
	if (rev->dst != k->src) {
		v->flags |= CT_CLIENT_REWRITTEN;
		rev->dport = substitute_port(k->src, k->sport, 0);
	}
	v->new_server_addr = k->dst;
	v->new_server_port = k->dport;
	v->new_client_addr = k->src;
	v->new_client_port = k->sport;
	rc = ct_claim_client(rev, v, how);
	v->new_server_addr = rev->src;
	v->new_server_port = rev->sport;
	v->new_client_addr = rev->dst;
	v->new_client_port = rev->dport;
	return rc;
}

/*
 * Chooses a backend for a new client and creates both entries of the flow; returns 0 or a drop
 * reason.
 */
static __noinline int entry_create(struct __sk_buff *skb, const struct ct_key *k,
				   const struct pkt *p, const struct entry *e)
{
	struct ct_flow *flow = ct_new_flow(k);
	struct ct_val *v;
	struct service *s;
	struct backend *b;
	int rc;

	if (!flow)
		return DROP_HELPER_FAILED;
	v = &flow->val;
	v->service_index = e->service_index;
	s = bpf_map_lookup_elem(&svc, &v->service_index);
	if (!s)
		return DROP_PORT_NO_BACKEND;
	v->backend_id = mesh_pick(s, e->port_flags, k, port_for_choice(p, VNI_HOST, e->target_port));
	b = table_lookup(backends, &v->backend_id);
	if (!b)
		return DROP_PORT_NO_BACKEND;
	v->node = b->node;
	v->ifindex = e->ifindex;
	v->flags = e->flags | (b->node ? 0 : CT_LOCAL_ENTRY);
	if (is_external_ipv4(e) && !leads_back(skb, e->ifindex, k->dst, k->src)) {
		if (e->port_flags & PORT_ALLOWLIST)
			return DROP_NOT_ALLOWED;
		v->flags |= CT_SAME_HOP;
	}
	__builtin_memcpy(v->mac, e->mac, 6);
	ct_start(v, k->proto);
	rc = entry_claim(flow, b, e, claim_of(p));
	if (rc)
		return rc;
	count_flow(v->service_index, 0);
	return ct_add(flow);
}

/*
 * Updates the next hop towards the client in both entries, because the client's router may change.
 * Returns 0 or a drop reason.
 */
static __noinline int entry_learn(struct __sk_buff *skb, const struct ct_key *k, struct ct_val *v,
				  const struct entry *e)
{
	struct ct_key other = {};
	struct ct_val *o;

	if (e->flags & CT_NETFILTER)
		return v->flags & CT_NETFILTER ? 0 : ct_add_path(k, v, e->flags & (CT_REDIRECTED | CT_TARGET_PORT));
	if (same_mac(v->mac, e->mac) && v->ifindex == e->ifindex)
		return 0;
	if (v->ifindex != e->ifindex && e->port_flags & PORT_ALLOWLIST && is_external_ipv4(e) &&
	    !leads_back(skb, e->ifindex, k->dst, k->src))
		return DROP_NOT_ALLOWED;
	__builtin_memcpy(v->mac, e->mac, 6);
	v->ifindex = e->ifindex;
	o = ct_other(k, v, &other);
	if (o) {
		__builtin_memcpy(o->mac, e->mac, 6);
		o->ifindex = e->ifindex;
	}
	return 0;
}

/* Fills the rewrite of a client's packet from the forward entry of its flow. */
static __always_inline void fill_forward_rewrite(struct xlate *x, const struct ct_val *v)
{
	x->saddr = v->new_client_addr;
	x->sport = v->new_client_port;
	x->daddr = v->new_server_addr;
	x->dport = v->new_server_port;
}

/*
 * Finds or creates the flow; fills the rewrite and the destination of the packet. Returns 0, a drop
 * reason, or PASS_ON for a packet of the host's stack.
 */
static __always_inline int entry_flow(struct __sk_buff *skb, const struct pkt *p,
				      const struct entry *e, struct xlate *x, struct hop *h)
{
	struct ct_val *v;
	struct ct_key k;
	struct backend *b;
	int rc, use;
	__u32 id;

	ct_key_of(&k, p, VNI_HOST, 0, CT_ENTRY_FWD);
	v = ct_find(&k);
	if (v && v->flags & CT_NETFILTER && is_external_ipv4(e) && !p->err && stays_with_flow(v, p->proto, p->tcp)) {
		__builtin_memcpy(v->mac, e->mac, 6); /* for the next holder of a floating address */
		return PASS_ON;
	}
	use = v ? ct_usable(&k, v, p) : RESELECT;
	if (use == RESET)
		return DROP_ENDPOINT_GONE;
	if (is_external_ipv4(e) && awaits_input_rules(skb, p, use == RESELECT ? 0 : v))
		return PASS_ON;
	if (use == RESELECT) {
		if (p->err || (is_external_ipv4(e) && (is_filtered(NETFILTER_IPV4) || (!v && is_of_host(skb, p)))))
			return PASS_ON;
		if (v)
			ct_forget(&k, v);
		rc = entry_create(skb, &k, p, e);
		if (rc)
			return rc;
		v = ct_find(&k);
	}
	if (!v)
		return DROP_CT_FULL;
	id = v->backend_id;
	b = table_lookup(backends, &id);
	if (!b)
		return DROP_PORT_NO_BACKEND;
	hop_of_backend(h, b);
	fill_forward_rewrite(x, v);
	if (!h->node)
		count_client(p, k.src, h->ifindex, x->dport, use == RESELECT);
	rc = p->err ? 0 : entry_learn(skb, &k, v, e);
	if (rc)
		return rc;
	follow(p, x, SCOPE_BACKEND | v->backend_id, 0, h->node);
	ct_update(&k, v, p, 0);
	return 0;
}

/* Repeats netfilter's DNAT, so that conntrack knows the refusal of the packet; returns 0 or a drop reason. */
static __always_inline int repeat_dnat(struct __sk_buff *skb, struct pkt *p, const struct entry *e)
{
	return set_destination(skb, p, e->flags & ENTRY_IPV6 ? p->dst : bpf_htonl(SWN_DNAT_ADDR),
			       e->flags & CT_TARGET_PORT ? e->target_port : p->dport);
}

/* Handles a client's packet to a published port. */
static __noinline int mesh_entry(struct __sk_buff *skb, struct pkt *p, const struct entry *e)
{
	struct xlate x = {};
	struct hop h = {};
	int rc;

	rc = client_refusal(p, e);
	if (rc) {
		if (is_external_ipv4(e) && is_of_host(skb, p))
			return PASS_ON;
		if (rc == DROP_PRIVATE_PORT)
			add_private_refusal(p->proto, bpf_ntohs(p->dport));
		DROP(rc);
	}
	if (p->ttl <= 1)
		DROP(DROP_TTL_EXPIRED);
	rc = entry_flow(skb, p, e, &x, &h);
	if (rc == PASS_ON)
		return PASS_ON;
	end_input_check(skb);
	if (rc == DROP_PORT_NO_BACKEND)
		count_flow(e->service_index, 1);
	if (rc == DROP_PORT_NO_BACKEND || rc == DROP_ENDPOINT_GONE) {
		if (e->flags & ENTRY_IPV6) {
			mark_for_ipv6(skb, MARK_TO_CLIENT6, p->dport, p->sport);
			if (withdraw_introduction(skb, p))
				DROP(DROP_HELPER_FAILED);
		}
		if (has_own_dnat(e->flags) && repeat_dnat(skb, p, e))
			DROP(DROP_HELPER_FAILED);
		return refuse(skb, p, rc, 1);
	}
	if (rc)
		DROP(rc);
	KEEP_WHOLE(h);
	count_svc(skb, e->service_index);
	probe_nodes(skb, p, h.node);
	if (h.node) /* clients outside get no ICMP error: their packet is delivered whole */
		tunnel_limit(skb, p, h.node, 0);
	rc = e->flags & CT_NETFILTER ? 0 : dec_ttl(skb, p);
	if (!rc)
		rc = apply(skb, p, &x);
	if (!rc && !h.node && p->tcp & TCP_SYN)
		rc = clamp_mss(skb, p, tunnel_of(table_lookup(ifaces, &h.ifindex)));
	if (rc)
		DROP(rc);
	if (e->flags & ENTRY_IPV6 && !h.node)
		mark_for_ipv6(skb, MARK_TO_LISTENER, x.sport, x.dport);
	return to_hop(skb, &h, VNI_MESH_FWD);
}

/*
 * Tells a task that its reply is too long for the client's device, also without DF: nothing here
 * fragments the reply, but the task's stack does, as soon as it knows the MTU. A task of another node
 * is told as by a router between this node and the client.
 */
static __always_inline int refuse_reply(struct __sk_buff *skb, struct pkt *p, __u32 node, __u32 mtu)
{
	int rc;

	if (!node)
		return refuse_too_big(skb, p, mtu);
	if (!may_answer(p, DROP_TOO_BIG))
		DROP(DROP_TOO_BIG);
	count_drop(skb, DROP_TOO_BIG);
	rc = make_unreach(skb, p, UNREACH_FRAG_NEEDED, mtu, node);
	if (rc)
		DROP(rc);
	return to_vxlan(skb, node, VNI_MESH_FWD);
}

/*
 * Handles a reply at the entry node: restores the published address, and sends the packet to the
 * client.
 */
static __noinline int mesh_reply(struct __sk_buff *skb, struct pkt *p, const struct ct_key *k,
				 struct ct_val *v)
{
	struct xlate x = {};
	struct hop client = {};
	__u32 flags, limit, growth, spare;
	int rc;

	x.saddr = v->new_server_addr;
	x.sport = v->new_server_port;
	x.daddr = v->new_client_addr;
	x.dport = v->new_client_port;
	flags = v->flags;
	client.ifindex = v->ifindex;
	__builtin_memcpy(client.mac, v->mac, 6);
	growth = flags & CT_SAME_HOP && is_for_client6(&x.saddr) ? ipv6_growth(p->proto) : 0;
	if (p->len + growth > ANY_DEVICE && !(flags & (CT_TO_TASK | CT_TO_HOST | CT_NETFILTER))) {
		/* A whole datagram needs no fragment header, but the limit leaves room for one. */
		spare = growth && !p->frag ? growth - IPV6_GROWTH : 0;
		limit = device_limit(skb, p, client.ifindex, growth - spare);
		if (limit)
			return refuse_reply(skb, p, k->node, limit - spare);
	}
	ct_update(k, v, p, 1);
	if (growth)
		mark_for_ipv6(skb, MARK_TO_CLIENT6, x.sport, x.dport);
	if (has_own_dnat(flags))
		reply_from_dnat(skb, p, &x, flags);
	rc = flags & CT_NETFILTER ? 0 : dec_ttl(skb, p);
	if (!rc)
		rc = apply(skb, p, &x);
	if (rc)
		DROP(rc);
	if (flags & CT_TO_TASK)
		return to_peer(skb, client.ifindex, client.mac);
	if (flags & (CT_TO_HOST | CT_NETFILTER))
		return client.ifindex == LOOPBACK_INDEX ? to_loopback(skb) : to_host(skb);
	if (flags & CT_SAME_HOP)
		return to_same_hop(skb, client.ifindex, client.mac);
	if (k->dir == CT_BACK_REV)
		return to_client_neigh(client.ifindex);
	return to_client_fib(skb, &x, client.ifindex, &client);
}

/*
 * Handles a reply at the backend's node: restores the client's address as the entry node knows it,
 * and sends the packet to that node.
 */
static __noinline int mesh_return(struct __sk_buff *skb, struct pkt *p, const struct ct_key *k,
				  struct ct_val *v)
{
	__u32 entry_node, limit;
	struct xlate x = {};
	int rc;

	x.saddr = p->src;
	x.sport = p->sport;
	x.daddr = v->new_client_addr;
	x.dport = v->new_client_port;
	entry_node = v->node;
	limit = tunnel_limit(skb, p, entry_node, 1);
	/* A task cannot make its IPv6 packets shorter than ANY_DEVICE. */
	if (limit && has_mark(skb, MARK_TO_LISTENER) && packet_len(skb, p) + IPV6_GROWTH <= ANY_DEVICE)
		limit = tunnel_limit(skb, p, entry_node, 0);
	if (limit)
		return refuse_too_big(skb, p, limit);
	ct_update(k, v, p, 1);
	rc = apply(skb, p, &x);
	if (rc)
		DROP(rc);
	return to_node(skb, entry_node, VNI_MESH_RET);
}

/* Creates both entries of a flow that came from an entry node; returns 0 or a drop reason. */
static __noinline int back_create(const struct ct_key *k, const struct pkt *p, __u32 index)
{
	struct ct_flow *flow = ct_new_flow(k);
	struct ct_key rev = *k;
	struct ct_val *v;
	int rc;

	if (!flow)
		return DROP_HELPER_FAILED;
	v = &flow->val;
	rev.node = 0;
	rev.src = k->dst;
	rev.sport = k->dport;
	rev.dst = k->src;
	rev.dport = k->sport;
	rev.dir = CT_BACK_REV;
	rev.dst = client_for(rev.src, rev.sport, rev.proto, k->src);
	if (rev.dst != k->src) {
		v->flags |= CT_CLIENT_REWRITTEN;
		rev.dport = substitute_port(k->src, k->sport, 0);
	}
	v->service_index = index;
	v->node = k->node;
	v->new_client_addr = k->src;
	v->new_client_port = k->sport;
	ct_start(v, k->proto);
	rc = ct_claim_client(&rev, v, claim_of(p));
	if (rc)
		return rc;
	v->new_server_addr = k->dst;
	v->new_server_port = k->dport;
	v->new_client_addr = rev.dst;
	v->new_client_port = rev.dport;
	return ct_add(flow);
}

/* Finds or creates the flow of a packet from an entry node, and fills the rewrite of the packet. */
CHECKED_ONCE int back_flow(const struct pkt *p, __u32 entry_node, __u32 index, __u32 ifindex, struct xlate *x)
{
	struct ct_val *v;
	struct ct_key k;
	int is_new;
	int rc;

	if (!p || !x)
		return DROP_HELPER_FAILED;
	ct_key_of(&k, p, VNI_HOST, entry_node, CT_BACK_FWD);
	v = ct_find(&k);
	is_new = !v || !ct_is_same_connection(&k, v, p);
	if (is_new) {
		if (p->err)
			return DROP_ICMP_BAD_INNER;
		if (v)
			ct_forget(&k, v);
		rc = back_create(&k, p, index);
		if (rc)
			return rc;
		v = ct_find(&k);
	}
	if (!v)
		return DROP_CT_FULL;
	fill_forward_rewrite(x, v);
	count_client(p, k.src, ifindex, k.dport, is_new);
	ct_update(&k, v, p, 0);
	follow(p, x, VNI_HOST, 0, 0);
	return 0;
}

#endif /* SWN_MESH_H */
