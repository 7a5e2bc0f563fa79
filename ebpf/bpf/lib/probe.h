/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * probe.h: frames of the connectivity test between nodes (path `probe`).
 *
 * A node's agent builds a VXLAN datagram in VNI_PROBE and sends it without fragmentation, so its
 * size shows what the underlay carries. The other node sends the frame back through its tunnel
 * device, like frames of tasks, and stores only the number of the test. The frames reach no task
 * and no socket. Messages about floating addresses share the VNI: floating/heartbeat.h.
 *
 * The frames have their own ethertype, SWN_ETH_PROBE. A request says whether the answer keeps its
 * padding. The time of an answer is recorded only if the agent is waiting for it from that node.
 */
#ifndef SWN_PROBE_H
#define SWN_PROBE_H

#include "lib/floating/heartbeat.h"
#include "lib/node_health.h"
#include "lib/tunnel.h"

#define PROBE_LEN 64
/* Bytes that contain the start of every L4 header. Without them, no NIC tries to complete a checksum. */
#define HEADERS_MAX 128

/* Probe of node_health.h, which has no nonce, and a stamp in place of the test. */
static const __u8 health_probe[L3 + PROBE_LEN] = {
	0x02, 0x73, 0x77, 0x6e, 0x00, 0x01, 0x02, 0x73, 0x77, 0x6e, 0x00, 0x01,
	SWN_ETH_PROBE >> 8, SWN_ETH_PROBE & 0xff, PROBE_WHOLE,
};

/* Leaves `len` arbitrary bytes of an IP packet, without offloads; returns 0 on success. */
static __always_inline int shorten_to_probe(struct __sk_buff *skb, __u32 len)
{
	return bpf_skb_change_tail(skb, HEADERS_MAX + L3 + len, 0) ||
	       bpf_skb_adjust_room(skb, -HEADERS_MAX, BPF_ADJ_ROOM_MAC, 0);
}

/* Turns an injected IP packet into a probe of a node. */
static __always_inline int send_probe(struct __sk_buff *skb, __u32 node)
{
	__u64 stamp = next_stamp(node);

	if (shorten_to_probe(skb, PROBE_LEN) || bpf_skb_store_bytes(skb, 0, health_probe, sizeof(health_probe), 0))
		DROP(DROP_PROBE);
	if (bpf_skb_store_bytes(skb, L3 + __builtin_offsetof(struct probe_header, test), &stamp, sizeof(stamp), 0))
		DROP(DROP_PROBE);
	note_probe(node);
	return to_vxlan(skb, node, VNI_PROBE);
}

static __noinline int probe_back(struct __sk_buff *skb, struct probe_header *h, __u32 from)
{
	__u64 test = h->test;

	if (h->nonce)
		bpf_map_update_elem(&heard, &from, &test, BPF_ANY);
	if (!probe_allowed())
		DROP(DROP_PROBE);
	if (h->kind == PROBE_REQUEST && bpf_skb_change_tail(skb, L3 + sizeof(*h), 0))
		DROP(DROP_HELPER_FAILED);
	h->kind = PROBE_REPLY;
	if (bpf_skb_store_bytes(skb, L3, h, sizeof(*h), 0))
		DROP(DROP_HELPER_FAILED);
	return to_vxlan(skb, from, VNI_PROBE);
}

/* Records an answer from the node that was asked, while the agent still waits. */
static __noinline int probe_answered(struct __sk_buff *skb, const struct probe_header *h, __u32 from)
{
	__u64 nonce = h->nonce;
	struct probe *p = bpf_map_lookup_elem(&probes, &nonce);

	end_silence(from);
	if (!nonce)
		count_answer(from, h->test);
	if (nonce && (!p || p->node != from))
		DROP(DROP_PROBE);
	if (p && !p->answered_ns)
		p->answered_ns = bpf_ktime_get_ns();
	return TC_ACT_UNSPEC; /* no part of the stack handles this ethertype */
}

/* True if a call contains an address and a port at which a manager can listen. */
static __always_inline int is_place(__u64 place)
{
	__be32 addr = bpf_htonl(place >> 16);

	return !(place >> 48) && place & 0xffff && addr && !is_loopback(addr) && !is_mcast_bcast(addr);
}

/*
 * Handles the call of a manager to a node that has lost the managers. The manager may have a new
 * address, so the sender need not be a known node. The agent reads the address from the call and
 * connects; the certificate shows whether a manager answers.
 */
static __noinline int is_call(struct __sk_buff *skb, const struct ether *eth)
{
	struct probe_header h;
	__u32 self = 0;

	if (eth->proto != bpf_htons(SWN_ETH_PROBE) || is_tagged(skb, eth))
		return 0;
	if (bpf_skb_load_bytes(skb, L3, &h, sizeof(h)) || h.kind != PROBE_CALL || !is_place(h.test))
		return 0;
	bpf_map_update_elem(&heard, &self, &h.test, BPF_ANY);
	return 1;
}

static __noinline int net_probe(struct __sk_buff *skb, const struct ether *eth, __u32 from)
{
	struct probe_header h;

	if (eth->proto != bpf_htons(SWN_ETH_PROBE))
		DROP(DROP_VTEP_VNI);
	if (bpf_skb_load_bytes(skb, L3, &h, sizeof(h)))
		DROP(DROP_MALFORMED);
	if (h.kind == PROBE_REPLY)
		return probe_answered(skb, &h, from);
	if (h.kind == PROBE_QUERY)
		return answer_query(skb, &h, from);
	if (h.kind == PROBE_HEARTBEAT || h.kind == PROBE_ANSWER || h.kind == PROBE_FLOWS)
		return to_agent(skb, &h, from);
	if (h.kind != PROBE_REQUEST && h.kind != PROBE_WHOLE)
		DROP(DROP_MALFORMED);
	return probe_back(skb, &h, from);
}

#endif /* SWN_PROBE_H */
