/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * from_task.h: program for frames that a task sends into an overlay (paths `local`, `remote`, `vip`,
 * `arp`, `hairpin`, `dns`, `overlay6`, `router`).
 *
 * Each key and header is a variable of a small function, so that they share the program's 64 bytes of stack.
 */
#ifndef SWN_FROM_TASK_H
#define SWN_FROM_TASK_H

#include "lib/ipv6/icmp6.h"
#include "lib/arp.h"
#include "lib/encap.h"
#include "lib/flood.h"
#include "lib/resolver.h"
#include "lib/router.h"
#include "lib/vip.h"

/* Sends the packet to the node or device of its destination, which is no VIP; `ep` is null if unassigned. */
static __noinline int to_endpoint(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p, const struct ep *ep)
{
	struct hop h = {};
	__u32 limit;
	int denied;

	if (!ep)
		return refuse_on_overlay(skb, ifc, p, DROP_ENDPOINT_GONE, 0);
	if (ep->kind != EP_LOCAL && ep->kind != EP_REMOTE)
		DROP(DROP_NO_ENDPOINT);
	h.vni = ifc->vni;
	h.node = ep->kind == EP_REMOTE ? ep->node : 0;
	h.ifindex = ep->ifindex;
	h.endpoint_index = ep->endpoint_index;
	h.has_policy = ep->has_policy;
	__builtin_memcpy(h.mac, ep->mac, 6);
	if (would_leak(ifc, h.node))
		DROP(DROP_ENCRYPT_REQUIRED);
	limit = h.node ? tunnel_limit(skb, p, h.node, 1) : 0;
	if (limit)
		return refuse_on_overlay(skb, ifc, p, DROP_TOO_BIG, limit);
	denied = enforce_from_task(skb, ifc, p, &h, p->odst, ep);
	if (denied)
		return reject(skb, ifc, p, denied);
	if (p->proto == IPPROTO_UDP)
		forget_vip_flow(p, ifc->vni, ifc->endpoint_index);
	probe_nodes(skb, p, h.node);
	follow(p, 0, ifc->vni, ifc->endpoint_index, h.node);
	return to_overlay(skb, p, &h);
}

/* Sends the packet to its destination address. */
static __always_inline int route_task(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p)
{
	struct ep_key k = { .vni = ifc->vni, .addr = p->odst };
	struct ep *ep = table_lookup(eps, &k);

	if (ep && ep->addr != k.addr)
		DROP(DROP_NO_ENDPOINT);
	return ep && ep->kind == EP_VIP ? vip_forward(skb, ifc, p, ep->service_index) : to_endpoint(skb, ifc, p, ep);
}

static __always_inline void count_from_task(struct __sk_buff *skb, const struct iface *ifc, const struct pkt *p)
{
	struct traffic_key pair = { .vni = ifc->vni, .src = ifc->addr, .dst = p->odst };

	count_traffic(skb, &pair, p);
}

static __always_inline int task_ip(struct __sk_buff *skb, const struct iface *ifc, int v6)
{
	struct pkt p = {};
	int rc = v6 ? parse_overlay6(skb, ifc->vni, &p) : parse(skb, &p);

	if (rc)
		DROP(rc);
	if (ifc->flags & IFACE_ROUTER && asks_on_link(ifc, &p))
		return ask_resolver(skb, ifc, &p);
	if (p.osrc != ifc->addr && !may_forward(ifc, &p, p.osrc))
		DROP(DROP_SPOOF_IP);
	if (quotes_foreign(&p, ifc->addr) && !may_forward(ifc, &p, p.src))
		DROP(DROP_ICMP_BAD_INNER);
	if (is_for_all(ifc, p.odst))
		return flood_from_task(skb, ifc, &p);
	if (p.odst == bpf_htonl(SWN_RESOLVER))
		return ask_resolver(skb, ifc, &p);
	rc = p.osrc != ifc->addr || is_off_link(ifc, p.odst) ? route_from_task(skb, ifc, &p) : PASS_ON;
	p.random = sample_random();
	if (rc == PASS_ON)
		rc = route_task(skb, ifc, &p);
	count_from_task(skb, ifc, &p);
	return rc;
}

static __always_inline struct iface *iface_of_sender(struct __sk_buff *skb)
{
	__u32 ifindex = in_dev(skb);

	return table_lookup(ifaces, &ifindex);
}

/* Checks the Ethernet header of a task's frame, and reads its `proto`; returns 0 or a drop reason. */
static __always_inline int check_ether(struct __sk_buff *skb, const struct iface *ifc, __be16 *proto)
{
	struct ether eth;

	if (load_ether(skb, &eth))
		return DROP_MALFORMED;
	if (is_tagged(skb, &eth))
		return DROP_VLAN;
	if (!same_mac(eth.src, ifc->mac))
		return DROP_SPOOF_MAC;
	if (eth.proto != bpf_htons(ETH_P_IP) && eth.proto != bpf_htons(ETH_P_ARP) &&
	    eth.proto != bpf_htons(ETH_P_IPV6))
		return DROP_ETHERTYPE;
	*proto = eth.proto;
	return 0;
}

SEC("classifier")
int sn_from_task(struct __sk_buff *skb)
{
	struct iface *ifc = iface_of_sender(skb);
	__be16 proto;
	int rc;

	start(skb);
	if (!ifc || ifc->flags & (IFACE_GW | IFACE_UPLINK))
		DROP(DROP_NO_IFACE);
	rc = limit_sending(skb);
	if (rc != PASS_ON)
		return rc;
	rc = check_ether(skb, ifc, &proto);
	if (rc)
		DROP(rc);
	if (proto == bpf_htons(ETH_P_ARP))
		return arp_overlay(skb, ifc);
	if (proto == bpf_htons(ETH_P_IPV6) && is_discovery(skb))
		return advertise_neighbor(skb, ifc);
	/* A router may forward a GSO packet that still has tunnel marks (decap.h), which some uplinks refuse. */
	if (ifc->flags & IFACE_ROUTER)
		add_mark(skb, MARK_NEEDS_TUNNEL);
	return finish(skb, task_ip(skb, ifc, proto == bpf_htons(ETH_P_IPV6)));
}

#endif /* SWN_FROM_TASK_H */
