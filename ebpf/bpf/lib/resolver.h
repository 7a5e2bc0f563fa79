/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * resolver.h: DNS queries of tasks to the resolver of their node, and its answers (path `dns`). The
 * address by which the resolver sees a task stands for the attachment; the only state is the number
 * of waiting queries.
 */
#ifndef SWN_RESOLVER_H
#define SWN_RESOLVER_H

#include "lib/deliver.h"

/*
 * Highest number of queries of one attachment that wait for an answer. All tasks share the
 * resolver's socket, which has room for ten times as many: a task that floods it would stop name
 * resolution for all tasks.
 */
#define MAX_WAITING 2048

/* MAC address of the device in the resolver's namespace. */
static const __u8 resolver_mac[6] = { 0x02, 0x42, 0xa9, 0xfe, 0x4d, 0x35 };

/*
 * True for a DNS packet. Fragments are refused: a query is small, and answers are not fragmented
 * within the node.
 */
static __always_inline int is_dns(const struct pkt *p, __be16 port)
{
	return !p->err && p->frag == FRAG_NONE && port == bpf_htons(SWN_DNS_PORT) &&
	       (p->proto == IPPROTO_UDP || p->proto == IPPROTO_TCP);
}

/*
 * True if a packet is for the first address of the subnet, which is never assigned. A container with
 * NET_ADMIN reaches the resolver there, too: its own firewall may allow only this subnet.
 */
CHECKED_ONCE int asks_on_link(const struct iface *ifc, const struct pkt *p)
{
	return ifc && p && !p->v6 && p->odst == (ifc->addr & ifc->mask) && p->osrc == ifc->addr;
}

/* True if the attachment may have one more waiting query, which is then counted. */
static __noinline int may_ask(__u32 endpoint_index)
{
	struct asked *a = asked_by(endpoint_index);

	/* Signed, because answers on two CPUs may both subtract the last query. */
	if (!a || (int)a->waiting >= MAX_WAITING)
		return 0;
	__sync_fetch_and_add(&a->waiting, 1);
	return 1;
}

static __noinline int note_answer(__u32 endpoint_index)
{
	struct asked *a = asked_by(endpoint_index);

	if (a && (int)a->waiting > 0)
		__sync_fetch_and_add(&a->waiting, -1);
	return 0;
}

/* Sends a task's query into the resolver's namespace. */
static __noinline int ask_resolver(struct __sk_buff *skb, const struct iface *ifc, struct pkt *p)
{
	struct conf *c = the_conf();
	__u32 client = SWN_DNS_CLIENTS + ifc->endpoint_index;
	int rc;

	if (!is_dns(p, p->dport))
		DROP(DROP_RESOLVER_ONLY);
	if (!c || !c->resolver_if || !ifc->endpoint_index || ifc->endpoint_index >= SWN_MAX_DNS_CLIENTS)
		DROP(DROP_NO_IFACE);
	if (p->proto == IPPROTO_UDP && !may_ask(ifc->endpoint_index))
		DROP(DROP_ASKER_FLOOD);
	if (p->odst != bpf_htonl(SWN_RESOLVER)) {
		client += SWN_DNS_ON_LINK;
		rc = set_flow_addr(skb, p, IP_DADDR, bpf_htonl(SWN_RESOLVER));
		if (rc)
			DROP(rc);
	}
	rc = set_flow_addr(skb, p, IP_SADDR, bpf_htonl(client));
	if (rc)
		DROP(rc);
	return to_peer(skb, c->resolver_if, resolver_mac);
}

/* Sends an answer of the resolver to the task with this stand-in address. */
static __noinline int answer_dns_client(struct __sk_buff *skb, struct pkt *p)
{
	__u32 client = bpf_ntohl(p->odst) - SWN_DNS_CLIENTS;
	__u32 endpoint_index = client & ~SWN_DNS_ON_LINK;
	struct dns_client *a;
	struct hop h = {};
	int rc;

	if (p->osrc != bpf_htonl(SWN_RESOLVER) || !is_dns(p, p->sport))
		DROP(DROP_RESOLVER_ONLY);
	a = table_lookup(askers, &endpoint_index);
	if (!a)
		DROP(DROP_ASKER_GONE);
	if (client & SWN_DNS_ON_LINK) {
		struct iface *ifc = table_lookup(ifaces, &a->ifindex);

		if (!ifc || !(ifc->flags & IFACE_ROUTER))
			DROP(DROP_ASKER_GONE);
		rc = set_flow_addr(skb, p, IP_SADDR, ifc->addr & ifc->mask);
		if (rc)
			DROP(rc);
	}
	if (p->proto == IPPROTO_UDP)
		note_answer(endpoint_index);
	h.ifindex = a->ifindex;
	__builtin_memcpy(h.mac, a->mac, 6);
	rc = set_flow_addr(skb, p, IP_DADDR, a->addr);
	if (rc)
		DROP(rc);
	return to_hop(skb, &h, 0);
}

#endif /* SWN_RESOLVER_H */
