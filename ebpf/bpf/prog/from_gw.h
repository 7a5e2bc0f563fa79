/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * from_gw.h: program for frames that a task sends to its gateway (paths `mesh-local` and `mesh-remote`
 * back, `egress`, `task-client`, `dns`, `client-ip6`, `egress6`).
 */
#ifndef SWN_FROM_GW_H
#define SWN_FROM_GW_H

#include "lib/egress_source.h"
#include "lib/ipv6/egress6.h"
#include "prog/from_task.h"
#include "lib/ipv6/fragment_reply.h"
#include "lib/ipv6/listeners.h"
#include "lib/mesh.h"
#include "lib/mss.h"

/*
 * True for an address of this host. The next hop of the default route counts, as the gateway of any
 * container does.
 */
static __always_inline int is_this_host(__be32 addr)
{
	return addr == bpf_htonl(SWN_NEXT_HOP) || bpf_map_lookup_elem(&local_addrs, &addr);
}

/* Handles a task's call of a published port of its own node (path `task-client`). */
static __always_inline int gw_entry(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p)
{
	struct entry e = { .ifindex = in_dev(skb), .flags = CT_TO_TASK };
	int is_own = is_this_host(p->odst);

	if ((!is_own && !is_floating(&p->odst)) || !find_port(p, &e) || !(is_own || e.port_flags & PORT_FLOATING))
		return PASS_ON;
	__builtin_memcpy(e.mac, ifc->mac, 6);
	return mesh_entry(skb, p, &e);
}

/* True if a task sends a TCP segment from a port that it publishes. */
static __always_inline int is_served(const struct iface *ifc, const struct pkt *p)
{
	struct mesh_key port = {
		.gw_addr = p->src, .port = p->sport, .proto = IPPROTO_TCP, .pad = 0,
	};

	return ifc->flags & IFACE_PUBLISHES && p->proto == IPPROTO_TCP && !p->err &&
	       p->frag != FRAG_LATER && table_lookup(mesh_local, &port);
}

/*
 * True if the host's stack knows the connection of a published port. This is so if the task has
 * opened the connection (as in FTP), if a process of the host calls the task's gateway address, or
 * if a rule of the operator translates to this address. Such a connection begins with a SYN that
 * belongs to no flow, and is remembered from then on.
 */
static __noinline int is_of_stack(const struct pkt *p)
{
	struct ct_key inbound = { .src = p->dst, .dst = p->src, .sport = p->dport, .dport = p->sport, .proto = p->proto };

	/* A reset for a closed port passes: the stack makes no connection of it. */
	return track_of_stack(&inbound, p->tcp, !!(p->tcp & TCP_SYN)) || p->tcp & TCP_RST;
}

/*
 * Sends a packet outside or to this host (path `egress`), unless the destination is another task's gateway
 * address or the network is internal. A rule of the host's firewall replaces the next hop by an
 * address of the host.
 */
static __noinline int gw_egress(struct __sk_buff *skb, const struct iface *ifc,
				const struct pkt *p)
{
	struct conf *c = the_conf();

	if (!c || ifc->flags & IFACE_INTERNAL || in_gw_pool(c, p->odst) ||
	    (is_ours(p->odst) && p->odst != bpf_htonl(SWN_NEXT_HOP)))
		DROP(DROP_GW_ISOLATION);
	/* Masquerading keeps the port, so the other node's answer would arrive as tunnel traffic. */
	if (p->proto == IPPROTO_UDP && p->sport && p->sport == c->tunnel_port && !p->err &&
	    table_lookup(peers, &p->odst))
		DROP(DROP_VTEP_PEER);
	/*
	 * The flow was evicted. The host's stack would treat the segment as a connection of its
	 * own, and the client would reset it. After the drop, the server repeats the segment until
	 * the client's next packet has created the flow again.
	 */
	if (is_served(ifc, p) && !is_of_stack(p))
		DROP(DROP_CT_INVALID);
	require_source_rules(skb, ifc, IFACE_SOURCE4);
	return TC_ACT_OK;
}

/*
 * Removes an ended flow with the tuple of a task's SYN or SYN+ACK. That segment belongs to a connection of
 * the host's stack, because a client's SYN through the routing mesh would have renewed the flow.
 */
CHECKED_ONCE int forget_if_ended(const struct pkt *p)
{
	struct ct_val *v;
	struct ct_key k;

	if (!p)
		return 0;
	ct_key_of(&k, p, VNI_HOST, 0, CT_BACK_REV);
	v = ct_find(&k);
	return v && !p->err && ct_has_ended(v) && !is_client6_alias(p->dst) ? ct_forget(&k, v) : 0;
}

/*
 * Sends a packet to a client of a published port, to a port of this node, or outside. `pair` gets
 * the destination for the traffic counters.
 */
static __always_inline int gw_route(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p,
				    struct traffic_key *pair)
{
	int rc, lacks_ports = host_frag_ports(skb, p) != 0;

	if (!lacks_ports) {
		struct ct_val *v;
		struct ct_key k;

		ct_key_of(&k, p, VNI_HOST, 0, CT_BACK_REV);
		v = ct_find(&k);
		if (v) {
			pair->dst = bpf_htonl(SWN_MESH_SELF);
			/* As the first answer to a client, a reset or an ICMP error means that the port is closed. */
			if (!(v->flags & CT_SEEN_REPLY) && (p->err || p->tcp & TCP_RST))
				add_refusal(pair);
			if (p->tcp & TCP_SYN && clamp_mss(skb, p, tunnel_of(ifc)))
				DROP(DROP_HELPER_FAILED);
			count_reply_to_client(skb, p, v);
			follow_mesh_reply(p, v, ifc->endpoint_index);
			return v->flags & CT_LOCAL_ENTRY ? mesh_reply(skb, p, &k, v) : mesh_return(skb, p, &k, v);
		}
	}
	rc = enforce_egress(skb, ifc->endpoint_index, p, 0);
	if (rc) /* a reset would end a client's connection whose flow was only evicted */
		return reject(skb, ifc, p, is_served(ifc, p) ? FLOW_UNKNOWN : rc);
	/* The stack reassembles fragments that belong to no published port. */
	rc = lacks_ports ? PASS_ON : gw_entry(skb, ifc, p);
	return rc == PASS_ON ? gw_egress(skb, ifc, p) : rc;
}

static __noinline int gw_ip(struct __sk_buff *skb, const struct iface *ifc)
{
	struct traffic_key pair = { .vni = VNI_HOST, .src = ifc->addr };
	struct pkt p = {};
	int rc = parse(skb, &p);

	if (rc)
		DROP(rc);
	if (p.osrc != ifc->addr)
		DROP(DROP_SPOOF_IP);
	if (quotes_foreign(&p, ifc->addr))
		DROP(DROP_ICMP_BAD_INNER);
	if (is_mcast_bcast(p.odst))
		DROP(DROP_MCAST_BCAST);
	if (p.odst == bpf_htonl(SWN_RESOLVER))
		return ask_resolver(skb, ifc, &p);
	if (p.tcp & TCP_SYN)
		forget_if_ended(&p);
	rc = outgrows_ipv6_minimum(skb, &p) ? fragment_reply(skb, &p) : 0;
	if (rc)
		DROP(rc);
	p.random = sample_random();
	rc = gw_route(skb, ifc, &p, &pair);
	count_traffic(skb, &pair, &p);
	return rc;
}

SEC("classifier")
int sn_from_gw(struct __sk_buff *skb)
{
	struct iface *ifc = iface_of_sender(skb);
	__be16 proto;
	int rc;

	start(skb);
	if (!ifc || !(ifc->flags & IFACE_GW))
		DROP(DROP_NO_IFACE);
	rc = limit_sending(skb);
	if (rc != PASS_ON)
		return rc;
	rc = check_ether(skb, ifc, &proto);
	if (rc)
		DROP(rc);
	if (proto == bpf_htons(ETH_P_ARP))
		return arp_gateway(skb, ifc);
	if (proto == bpf_htons(ETH_P_IPV6)) {
		if (is_discovery(skb))
			return advertise_neighbor(skb, ifc);
		rc = reply_to_ipv4(skb, ifc->addr);
		if (rc && !has_mark(skb, MARK_TO_LISTENER) && ifc->flags & IFACE_IPV6)
			return egress6(skb, ifc);
	}
	if (rc)
		DROP(rc);
	return finish(skb, finish_for_client6(skb, gw_ip(skb, ifc)));
}

#endif /* SWN_FROM_GW_H */
