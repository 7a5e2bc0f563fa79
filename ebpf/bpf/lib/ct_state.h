/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * ct_state.h: states of a flow, the transitions between them, and their timeouts. README.md has the diagram.
 * The tables of network policy use the same functions.
 *
 * An entry stores flags, and its state follows from them. Two CPUs may handle the two directions of a flow at
 * the same time, for example when both sides send their FIN. Each CPU adds its own flag, whereas one stored
 * state would overwrite the other.
 */
#ifndef SWN_CT_STATE_H
#define SWN_CT_STATE_H

#include "lib/packet.h"

#define CT_BOTH_FINS (CT_CLIENT_FIN | CT_SERVER_FIN)
#define CT_ENDS (CT_BOTH_FINS | CT_RST)
/* Flags that a packet can set, and flags that it can clear. Both entries of a flow have the same ones. */
#define CT_SET_BY_PACKETS (CT_SEEN_REPLY | CT_ENDS | CT_UNACKNOWLEDGED)
#define CT_CLEARED_BY_PACKETS (CT_UNCONFIRMED | CT_UNACKNOWLEDGED)
#define CT_STATE_FLAGS (CT_SET_BY_PACKETS | CT_CLEARED_BY_PACKETS)

enum ct_state {
	CT_STATE_NEW,            /* only the client has sent */
	CT_STATE_ANSWERED,       /* the server has answered, but the client's address may be forged */
	CT_STATE_ESTABLISHED,
	CT_STATE_UNACKNOWLEDGED, /* TCP: established, and data or a probe waits for its acknowledgement */
	CT_STATE_HALF_CLOSED,    /* TCP: established, and one side has sent its FIN */
	CT_STATE_CLOSED,         /* TCP: both sides have sent their FIN, or one side a reset */
};

/* Properties of a packet that can change the state of its flow. */
struct ct_event {
	__u16 tcp : 8;        /* TCP flags */
	__u16 is_reply : 1;
	__u16 confirms : 1;   /* the packet shows that the client receives the server's packets */
	__u16 awaits_ack : 1; /* the packet is a probe, or has data that its receiver has not acknowledged */
};

static __always_inline int closes_flow(__u32 flags)
{
	return flags & CT_RST || (flags & CT_BOTH_FINS) == CT_BOTH_FINS;
}

static __always_inline enum ct_state ct_state_of(__u32 flags)
{
	if (closes_flow(flags))
		return CT_STATE_CLOSED;
	if (!(flags & CT_SEEN_REPLY))
		return CT_STATE_NEW;
	if (flags & CT_UNCONFIRMED)
		return CT_STATE_ANSWERED;
	if (flags & CT_BOTH_FINS)
		return CT_STATE_HALF_CLOSED;
	return flags & CT_UNACKNOWLEDGED ? CT_STATE_UNACKNOWLEDGED : CT_STATE_ESTABLISHED;
}

/* Returns the flags of a flow after an event. Every change of state happens here. */
static __always_inline __u32 ct_transition(__u32 flags, const struct ct_event *event)
{
	if (event->is_reply)
		flags |= CT_SEEN_REPLY;
	if (event->confirms)
		flags &= ~CT_UNCONFIRMED;
	if (event->tcp & TCP_FIN)
		flags |= event->is_reply ? CT_SERVER_FIN : CT_CLIENT_FIN;
	if (event->tcp & TCP_RST)
		flags |= CT_RST;
	return event->awaits_ack ? flags | CT_UNACKNOWLEDGED : flags & ~CT_UNACKNOWLEDGED;
}

/* Returns the flags of a new flow that continues the flow with the flags `old`. */
static __always_inline __u32 ct_with_state_of(__u32 flags, __u32 old)
{
	return (flags & ~CT_STATE_FLAGS) | (old & CT_STATE_FLAGS);
}

/* Returns the seconds for which a flow stays after its last packet. */
static __always_inline __u32 ct_timeout(__u8 proto, enum ct_state state)
{
	if (proto != IPPROTO_TCP)
		return proto == IPPROTO_ICMP ? CT_ICMP : CT_OTHER;
	switch (state) {
	case CT_STATE_ESTABLISHED:
		return CT_TCP_ESTABLISHED;
	case CT_STATE_UNACKNOWLEDGED:
		return CT_TCP_UNACKNOWLEDGED;
	case CT_STATE_HALF_CLOSED:
		return CT_TCP_HALF_CLOSED;
	case CT_STATE_CLOSED:
		return CT_TCP_CLOSING;
	default:
		return CT_TCP_NEW;
	}
}

/* True if a flow with these flags belongs in the table that never evicts. */
static __always_inline int ct_is_open(__u32 flags)
{
	enum ct_state state = ct_state_of(flags);

	return state >= CT_STATE_ESTABLISHED && state <= CT_STATE_HALF_CLOSED;
}

/*
 * True if data may put a flow into the state UNACKNOWLEDGED, or keep it there. Only the first packet in a second
 * enters that state, so that a busy flow does not change its state with every packet. When the receiver has
 * vanished, the retransmissions soon are more than a second apart.
 */
static __always_inline int ct_watches_data(__u32 flags, int is_renewed)
{
	return !is_renewed || flags & CT_UNACKNOWLEDGED;
}

static __always_inline int ct_is_closed(const struct ct_val *v)
{
	return closes_flow(v->flags);
}

static __always_inline int ct_has_ended(const struct ct_val *v)
{
	return ct_is_closed(v) || v->expires < now_s();
}

#endif /* SWN_CT_STATE_H */
