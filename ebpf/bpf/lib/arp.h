/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* arp.h: answers a task's ARP requests in place; requests are never flooded. */
#ifndef SWN_ARP_H
#define SWN_ARP_H

#include "lib/deliver.h"

struct arp {
	__be16 hw, proto;
	__u8 hw_len, proto_len;
	__be16 op;
	__u8 sha[6];
	__u8 spa[4];
	__u8 tha[6];
	__u8 tpa[4];
};

static __always_inline __be32 addr_of(const __u8 *bytes)
{
	__be32 addr;

	__builtin_memcpy(&addr, bytes, 4);
	return addr;
}

/* Loads an ARP request of the interface's owner; returns 0 or a drop reason. */
static __noinline int load_arp(struct __sk_buff *skb, const struct iface *ifc, struct arp *a)
{
	__be32 spa, tpa;

	if (bpf_skb_load_bytes(skb, L3, a, sizeof(*a)))
		return DROP_MALFORMED;
	if (a->hw != bpf_htons(1) || a->proto != bpf_htons(ETH_P_IP) || a->hw_len != 6 ||
	    a->proto_len != 4)
		return DROP_MALFORMED;
	spa = addr_of(a->spa);
	tpa = addr_of(a->tpa);
	if (a->op != bpf_htons(1) || !same_mac(a->sha, ifc->mac))
		return DROP_SPOOF_ARP;
	if (spa && (spa != ifc->addr || spa == tpa)) /* foreign or gratuitous */
		return DROP_SPOOF_ARP;
	return 0;
}

/* Turns the request into the reply "the target has `mac`", and sends it back. */
static __noinline int answer_arp(struct __sk_buff *skb, struct arp *a, const __u8 *mac)
{
	__u8 dns_client[6], dns_client_addr[4];

	__builtin_memcpy(dns_client, a->sha, 6);
	__builtin_memcpy(dns_client_addr, a->spa, 4);
	a->op = bpf_htons(2);
	__builtin_memcpy(a->sha, mac, 6);
	__builtin_memcpy(a->spa, a->tpa, 4);
	__builtin_memcpy(a->tha, dns_client, 6);
	__builtin_memcpy(a->tpa, dns_client_addr, 4);
	if (bpf_skb_store_bytes(skb, L3, a, sizeof(*a), BPF_F_RECOMPUTE_CSUM))
		DROP(DROP_HELPER_FAILED);
	return send_back(skb, dns_client, mac);
}

/*
 * Answers an ARP request on an overlay: for any address of the network except the sender's own, and
 * for the resolver. An unassigned address answers, too, so that its clients get their resets; but not to
 * a probe for a free address.
 */
static __noinline int arp_overlay(struct __sk_buff *skb, const struct iface *ifc)
{
	struct arp a;
	struct ep_key key;
	__u8 mac[6] = { 0x02, 0x42 };
	int rc = load_arp(skb, ifc, &a);

	if (rc)
		DROP(rc);
	key.vni = ifc->vni;
	key.addr = addr_of(a.tpa);
	if (key.addr != bpf_htonl(SWN_RESOLVER) &&
	    (key.addr == ifc->addr || (key.addr ^ ifc->addr) & ifc->mask ||
	     (!addr_of(a.spa) && !table_lookup(eps, &key))))
		DROP(DROP_ARP_UNKNOWN);
	__builtin_memcpy(mac + 2, a.tpa, 4);
	return answer_arp(skb, &a, mac);
}

/* Answers an ARP request on a gateway veth: only for the next hop of the default route. */
static __noinline int arp_gateway(struct __sk_buff *skb, const struct iface *ifc)
{
	struct arp a;
	int rc = load_arp(skb, ifc, &a);

	if (rc)
		DROP(rc);
	if (addr_of(a.tpa) != bpf_htonl(SWN_NEXT_HOP))
		DROP(DROP_ARP_UNKNOWN);
	return answer_arp(skb, &a, vmac);
}

#endif /* SWN_ARP_H */
