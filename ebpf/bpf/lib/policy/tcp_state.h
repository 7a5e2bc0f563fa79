/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * tcp_state.h: state of a TCP connection in the tables of network policy, with the transitions and timeouts of
 * ct_state.h. One entry serves both directions, and the endpoint of this node takes the part of the server.
 *
 * Overlays verify source addresses, and each caller has its own share of `policy_open`. So a connection needs
 * no confirmation by sequence numbers: it is established by its first segment without SYN.
 */
#ifndef SWN_TCP_STATE_H
#define SWN_TCP_STATE_H

#include "lib/ct_state.h"

#define ESTABLISHED_FLAGS CT_SEEN_REPLY

/* Segment as an endpoint of this node sees it. */
struct segment {
	__u8 tcp; /* TCP flags */
	__u8 inbound : 1;
	__u8 has_data : 1;
};

static __always_inline struct segment segment_of(const struct pkt *p, int inbound)
{
	return (struct segment){ .tcp = p->tcp, .inbound = !!inbound, .has_data = !!p->data_len };
}

/* Returns the flags of a connection after a segment without SYN. */
static __always_inline __u32 flags_after(__u32 flags, const struct segment *segment, int is_renewed)
{
	struct ct_event event = {
		.tcp = segment->tcp,
		.is_reply = !segment->inbound,
		.awaits_ack = segment->has_data && ct_watches_data(flags, is_renewed),
	};

	return ct_transition(flags, &event);
}

static __always_inline __u16 renewal_at(__u32 second)
{
	return second | POLICY_HAS_STATE;
}

static __always_inline __u32 stored_flags(const struct policy_ct *known)
{
	return known->tcp.renewed & POLICY_HAS_STATE ? known->tcp.flags : ESTABLISHED_FLAGS;
}

/* Two CPUs may lose a flag here. The FIN that it stands for is repeated, or the other FIN starts a timeout. */
static __always_inline void store_flags(struct policy_ct *known, __u32 flags)
{
	known->tcp.flags = flags;
	known->tcp.renewed = renewal_at(now_s());
}

static __always_inline void retry_with_next_segment(struct policy_ct *known)
{
	known->tcp.renewed = renewal_at(now_s() - 1);
}

/* True if a segment changes neither the state nor the expiry of its connection. */
static __always_inline int changes_nothing(const struct policy_ct *known, const struct segment *segment)
{
	__u32 flags = known->tcp.flags;

	return known->tcp.renewed == renewal_at(now_s()) && flags_after(flags, segment, 1) == flags;
}

/* Returns the value of `policy_open.expires` for a connection whose last segment is now. */
static __always_inline __u32 open_expiry(__u32 flags)
{
	return (now_s() + ct_timeout(IPPROTO_TCP, ct_state_of(flags))) | POLICY_HAS_TIMEOUT;
}

#endif /* SWN_TCP_STATE_H */
