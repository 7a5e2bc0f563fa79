/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * to_loopback.h: program at the egress of lo (path `input`). It returns a client's packet that has passed the input
 * rules to the uplink on which it arrived. The way leads through lo because output rules accept that device.
 */
#ifndef SWN_TO_LOOPBACK_H
#define SWN_TO_LOOPBACK_H

#include "lib/deliver.h"
#include "lib/input_rules.h"
#include "lib/ipv6/packet6.h"

static __always_inline struct last_hop *find_last_hop(struct __sk_buff *skb)
{
	struct addr6 client6;
	__be32 client;

	if (skb->protocol == bpf_htons(ETH_P_IPV6)) {
		if (bpf_skb_load_bytes(skb, L3 + offsetof(struct ip6, src), &client6, sizeof(client6)))
			return 0;
		client = last_hop_key6(&client6);
	} else if (bpf_skb_load_bytes(skb, L3 + offsetof(struct iphdr, saddr), &client, sizeof(client))) {
		return 0;
	}
	return bpf_map_lookup_elem(&last_hops, &client);
}

SEC("classifier")
int sn_to_lo(struct __sk_buff *skb)
{
	struct last_hop *hop;
	struct iface *uplink;
	__u32 ifindex;
	__u64 mac = 0;

	if (skb->mark != PASSED_INPUT_MARK)
		return PASS_ON;
	start(skb);
	ifindex = skb->ingress_ifindex;
	hop = find_last_hop(skb);
	/* The fragments of an IPv6 packet have lost its device. */
	if (hop && !ifindex)
		ifindex = hop->ifindex;
	if (hop && hop->ifindex == ifindex)
		mac = hop->mac;
	uplink = table_lookup(ifaces, &ifindex);
	if (!uplink || !(uplink->flags & IFACE_UPLINK))
		DROP(DROP_NO_IFACE);
	if (set_macs(skb, uplink->mac, (__u8 *)&mac))
		DROP(DROP_HELPER_FAILED);
	return bpf_redirect(ifindex, BPF_F_INGRESS);
}

#endif /* SWN_TO_LOOPBACK_H */
