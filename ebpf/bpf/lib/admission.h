/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* admission.h: the published port that a client has called, and whether the client may use it. */
#ifndef SWN_ADMISSION_H
#define SWN_ADMISSION_H

#include "lib/bans.h"
#include "lib/host_sockets.h"
#include "lib/vip.h"

/* Flag of an entry whose client uses IPv6. Its flow gets the same bit: replies take the hop of the request. */
#define ENTRY_IPV6 CT_SAME_HOP

/* Published port that a client has called, and the way back to the client. */
struct entry {
	__u32 service_index;
	__u32 ifindex;      /* device towards the client */
	__be16 target_port;
	__u16 port_flags;
	__u16 flags;        /* CT_TO_HOST, CT_TO_TASK, ENTRY_IPV6, enum ct_path */
	__u8 mac[6];        /* next hop towards the client */
};

/* True if the client is outside this host, uses IPv4, and has not passed netfilter. */
static __always_inline int is_external_ipv4(const struct entry *e)
{
	return !(e->flags & (CT_TO_HOST | CT_TO_TASK | ENTRY_IPV6 | CT_NETFILTER));
}

/* True if a process of the host calls from an address that no task can answer: 127.0.0.0/8, or an IPv6 address. */
static __always_inline int needs_host_address(const struct entry *e, __be32 client)
{
	return e->ifindex == LOOPBACK_INDEX && (is_loopback(client) || is_host_alias(client));
}

static __always_inline void enter_port(struct entry *e, const struct port *port)
{
	e->service_index = port->service_index;
	e->target_port = port->target_port;
	e->port_flags = port->flags;
}

/* Finds the published port of a packet; returns 0 if the port is not published. */
static __noinline int find_port(const struct pkt *p, struct entry *e)
{
	struct port *port = published_port(p->dst, p->dport, p->proto);

	if (!port)
		return 0;
	enter_port(e, port);
	return 1;
}

/* Returns the owner of a port's allow list. The other ports of a service with a private port have their own list. */
static __always_inline __u32 allow_list_of(__u32 service_index, __u32 port_flags)
{
	return port_flags & PORT_PRIVATE ? LIST_PRIVATE : service_index;
}

/* Returns the drop reason for a client that is not in a port's allow list. */
static __always_inline int not_allowed(__u32 port_flags)
{
	return port_flags & PORT_PRIVATE ? DROP_PRIVATE_PORT : DROP_NOT_ALLOWED;
}

/*
 * True if the client's address is in the allow list. This address may be forged. So a flow begins,
 * or moves to another device, only if answers to the address leave by the device that the packet
 * came from. The host itself is always allowed, but not the clients that its firewall sends the
 * same way. A task of this node counts with the node's address, as its backend sees it.
 */
static __always_inline int client_allowed(const struct pkt *p, const struct entry *e)
{
	struct allow_key k = { .prefixlen = 64, .addr = p->src };
	struct conf *c = the_conf();

	if (!(e->port_flags & PORT_ALLOWLIST))
		return 1;
	if ((e->flags & (CT_TO_HOST | CT_NETFILTER)) == CT_TO_HOST && bpf_map_lookup_elem(&local_addrs, &k.addr))
		return 1;
	if (c && e->flags & CT_TO_TASK)
		k.addr = c->node_addr;
	k.service_index = allow_list_of(e->service_index, e->port_flags);
	return !!bpf_map_lookup_elem(&allow_src, &k);
}

/* Returns 0 if a client may use a port, else a drop reason. `admit_packet` has checked the bans of IPv6 clients. */
CHECKED_ONCE int client_refusal(const struct pkt *p, const struct entry *e)
{
	__be32 client;

	if (!p || !e || p->err || needs_host_address(e, p->src))
		return 0;
	client = p->src;
	/* The task's answer would go from this node to a node's tunnel port. An alias may stand for a node. */
	if (is_tunnel_port(p->proto, p->sport) &&
	    (e->flags & ENTRY_IPV6 || table_lookup(peers, &client) || bpf_map_lookup_elem(&local_addrs, &client)))
		return DROP_VTEP_PEER;
	if (!(e->flags & (CT_TO_TASK | ENTRY_IPV6)) && is_banned(client, e->service_index, e->port_flags) &&
	    !bpf_map_lookup_elem(&local_addrs, &client))
		return DROP_BANNED;
	return client_allowed(p, e) ? 0 : not_allowed(e->port_flags);
}

#endif
