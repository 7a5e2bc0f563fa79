/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * queues.h: programs around the queues of a task with a bandwidth limit (path `bandwidth`).
 *
 * The queues are the qdiscs at the two ends of one veth pair, so a frame that has waited arrives at the other end.
 */
#ifndef SWN_QUEUES_H
#define SWN_QUEUES_H

#include "lib/bandwidth.h"
#include "lib/policy/egress.h"

#define PKT_OTHERHOST 3

/* Frees the frame. Unlike a drop, this reports no error to a sender on this host; tcx has no TC_ACT_STOLEN. */
static __always_inline int discard_as_sent(void)
{
	return bpf_redirect(0, 0);
}

/*
 * Runs at the egress of a host side, which all frames for a task with a limit pass. Each gateway has it, too,
 * because no other program sees the IPv4 replies to egress.
 */
SEC("classifier")
int sn_to_task(struct __sk_buff *skb)
{
	__u32 ifindex = in_dev(skb);
	__u32 queue = receive_queue(ifindex);

	count_egress_reply(skb, ifindex);
	if (!queue)
		return PASS_ON;
	/* The NIC may have hashed the tunnel's header, which many flows share. */
	bpf_set_hash_invalid(skb);
	label_for_queue(skb, ifindex, queue);
	/*
	 * A copy belongs to no socket. The frame itself would occupy the send buffer of a local server while
	 * it waits, and so one slow task could block that server, or the resolver, for all clients.
	 */
	bpf_clone_redirect(skb, queue, 0);
	return discard_as_sent();
}

/* Returns a frame to the host side on which the task has sent it. */
SEC("classifier")
int sn_after_send(struct __sk_buff *skb)
{
	return bpf_redirect(skb->mark, BPF_F_INGRESS);
}

/* Delivers a frame into its task. */
SEC("classifier")
int sn_after_recv(struct __sk_buff *skb)
{
	__u32 ifindex = skb->mark;

	skb->mark = 0;
	/* The frame has the task's MAC, and not that of this device. */
	if (skb->pkt_type == PKT_OTHERHOST && bpf_skb_change_type(skb, PKT_HOST))
		DROP(DROP_HELPER_FAILED);
	return bpf_redirect_peer(ifindex, 0);
}

#endif /* SWN_QUEUES_H */
