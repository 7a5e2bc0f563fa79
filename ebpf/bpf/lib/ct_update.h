/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * ct_update.h: updates a flow for a packet, and moves it between the two flow tables.
 *
 * A flow begins in `ct_new`, which evicts. From its confirmation until it closes, it is also in `ct_open`, and
 * that entry counts. So an idle connection is never evicted by many short connections, or by connections from
 * forged addresses. A flow beyond the share of its service stays in `ct_new`.
 */
#ifndef SWN_CT_UPDATE_H
#define SWN_CT_UPDATE_H

#include "lib/ct_entry.h"
#include "lib/ct_state.h"
#include "lib/ipv6/client_tables.h"

/* Position of the flags in `flags_word`. */
#define FLAGS_SHIFT 16

/* Returns the aligned word whose upper half is the flags, because BPF has no atomic operations on 16 bits. */
static __always_inline __u32 *flags_word(struct ct_val *v)
{
	_Static_assert(__builtin_offsetof(struct ct_val, flags) % 4 == 2, "the flags end an aligned word");
	return (__u32 *)(&v->flags - 1);
}

/* Sets flags of an entry, and loses none that another CPU sets at the same time. */
static __always_inline void ct_add_flags(struct ct_val *v, __u32 flags)
{
	if (flags & ~v->flags)
		__sync_fetch_and_or(flags_word(v), flags << FLAGS_SHIFT);
}

static __always_inline void ct_clear_flags(struct ct_val *v, __u32 flags)
{
	if (flags & v->flags)
		__sync_fetch_and_and(flags_word(v), ~(flags << FLAGS_SHIFT));
}

/* Gives an entry the state in `flags`. */
static __always_inline void ct_set_state(struct ct_val *v, __u32 flags)
{
	ct_add_flags(v, flags & CT_SET_BY_PACKETS);
	ct_clear_flags(v, ~flags & CT_CLEARED_BY_PACKETS);
}

/* Gives the value of a new flow its first state. */
static __always_inline void ct_start(struct ct_val *v, __u8 proto)
{
	v->flags |= CT_UNCONFIRMED;
	v->expires = now_s() + ct_timeout(proto, CT_STATE_NEW);
}

/* Moves an entry back to `ct_new`, where the first copy usually still exists. */
static __always_inline void ct_leave(const struct ct_key *k, const struct ct_val *v)
{
	struct ct_val *old = table_lookup(ct_new, k);

	if (old)
		*old = *v;
	else
		table_update(ct_new, k, v, BPF_ANY);
	ct_remove(k);
}

/* Tells the agent that a client's connection to a floating address is established, or has ended. */
static __always_inline void ct_tell_agent(const struct ct_flow *flow)
{
	const struct ct_key *k = flow->key.dir == CT_ENTRY_FWD ? &flow->key : &flow->other;
	struct port *port;

	if (!has_floating() || k->dir != CT_ENTRY_FWD || k->proto != IPPROTO_TCP ||
	    has_local_client(flow->val.flags))
		return;
	port = published_port(k->dst, k->dport, IPPROTO_TCP);
	if (port && port->flags & PORT_FLOATING)
		bpf_map_update_elem(&floating_flows, k, &flow->val.service_index, BPF_ANY);
}

/* Writes both entries of the flow in SCRATCH_LEAF to `ct_open` if it `is_open`, else to `ct_new`. */
CHECKED_ONCE int ct_store(int was_open, int is_open)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);

	if (!flow)
		return 0;
	if (is_open) {
		table_update(ct_open, &flow->other, &flow->mirror, BPF_ANY);
		/* A later packet tries again if the table has not grown yet. */
		if (table_update(ct_open, &flow->key, &flow->val, BPF_ANY) && !was_open)
			charge_share(&ct_shares, share_of(flow->val.service_index, flow->key.proto), -2);
	} else {
		ct_leave(&flow->other, &flow->mirror);
		if (!was_open)
			return 0;
		ct_leave(&flow->key, &flow->val);
	}
	ct_tell_agent(flow);
	return 0;
}

/*
 * Copies the state of `flow` to its entry `other`, or creates that entry again if it was evicted. If the flow
 * has opened or closed, both entries move to the right table. With `may_take_over`, the flow gets its reverse
 * tuple back from the same connection through another entry node.
 */
static __always_inline int ct_keep(struct ct_flow *flow, struct ct_val *other, int may_take_over)
{
	__u32 share = share_of(flow->val.service_index, flow->key.proto);
	int was_open = !!table_lookup(ct_open, &flow->key);
	int is_open = was_open ? !ct_is_closed(&flow->val) :
				 ct_is_open(flow->val.flags) && charge_share(&ct_shares, share, 2);
	struct ct_val *holder;

	if (other) {
		ct_set_state(other, flow->val.flags);
		other->expires = flow->val.expires;
		if (is_open ? was_open && table_lookup(ct_open, &flow->other) : !was_open)
			return 0;
	}
	ct_mirror(&flow->key, &flow->val, &flow->mirror);
	if (other) {
		flow->mirror.flags |= other->flags & CT_HAS_ACK;
		flow->mirror.last_ack = other->last_ack;
		return ct_store(was_open, is_open);
	}
	holder = ct_find(&flow->other);
	if (!holder || (may_take_over && ct_changed_entry_node(holder, &flow->mirror)))
		return ct_store(was_open, is_open);
	if (is_open && !was_open)
		charge_share(&ct_shares, share, -2);
	return 0;
}

/* Returns the sequence number that follows a segment. */
static __always_inline __u32 next_seq(const struct pkt *p)
{
	return bpf_ntohl(p->seq) + p->data_len + !!(p->tcp & (TCP_SYN | TCP_FIN));
}

/*
 * Records the numbers of a segment with ACK in the entry of its direction. The agent needs the client's number,
 * too: only a reset with this number passes the client's firewall and NAT.
 */
static __always_inline void ct_record_ack(struct ct_val *v, const struct pkt *p, __u32 is_reply)
{
	if (is_reply && v->flags & CT_UNCONFIRMED) {
		v->expected_ack = bpf_htonl(next_seq(p));
		return;
	}
	v->last_ack = p->ack;
	ct_add_flags(v, CT_HAS_ACK);
}

/*
 * True if the client has acknowledged all that the server has sent, which a forged client cannot do: it never
 * sees the server's sequence numbers. Flags alone prove nothing, because a server silently drops a segment with
 * a wrong checksum, and acknowledges one outside its window. A keepalive repeats the last number, so the
 * client's may be higher by one.
 */
static __always_inline int ct_is_confirmed(const struct ct_val *forward, const struct ct_val *reverse)
{
	return forward->flags & CT_HAS_ACK && reverse->expected_ack &&
	       bpf_ntohl(forward->last_ack) - bpf_ntohl(reverse->expected_ack) <= 1;
}

/* True if the receiver of a segment, whose entry is `receiver`, has already acknowledged it. */
static __always_inline int is_acknowledged(const struct pkt *p, const struct ct_val *receiver)
{
	return receiver->flags & CT_HAS_ACK && (__s32)(bpf_ntohl(receiver->last_ack) - next_seq(p)) >= 0;
}

/*
 * True for a keepalive or a probe of a closed window. It has no data, but repeats the last acknowledged number
 * to get an answer. A server whose client has vanished with a closed window sends nothing else.
 */
static __always_inline int is_tcp_probe(const struct pkt *p, const struct ct_val *receiver)
{
	return receiver->flags & CT_HAS_ACK && p->tcp == TCP_ACK && !p->data_len &&
	       bpf_ntohl(receiver->last_ack) - bpf_ntohl(p->seq) == 1;
}

/*
 * Returns the most that a packet can mean for a flow; `ct_advance` compares it with the other entry. Datagrams
 * have no numbers, so any datagram of the client after a reply confirms its flow.
 */
static __always_inline struct ct_event ct_event_of(const struct pkt *p, __u32 flags, __u32 is_reply, int is_renewed)
{
	struct ct_event event = { .tcp = p->tcp, .is_reply = !!is_reply };

	if (p->proto != IPPROTO_TCP) {
		event.confirms = !is_reply && flags & CT_SEEN_REPLY;
		return event;
	}
	event.confirms = (p->tcp & (TCP_SYN | TCP_ACK)) == TCP_ACK;
	event.awaits_ack = p->data_len && ct_watches_data(flags, is_renewed);
	return event;
}

/* Applies a packet that may change the state or the expiry of its flow. */
static __always_inline int ct_advance(const struct ct_key *k, struct ct_val *v, const struct pkt *p,
				      struct ct_event *event)
{
	struct ct_flow *flow = SCRATCH(SCRATCH_LEAF, struct ct_flow);
	struct ct_val *other;
	int may_take_over;

	if (!flow)
		return 0;
	may_take_over = event->confirms && !event->is_reply && v->flags & CT_SEEN_REPLY && !ct_is_closed(v);
	flow->key = *k;
	flow->val = *v;
	other = ct_other(&flow->key, &flow->val, &flow->other);
	if (p->proto == IPPROTO_TCP && event->confirms)
		event->confirms = other && (event->is_reply ? ct_is_confirmed(other, v) : ct_is_confirmed(v, other));
	if (other && is_acknowledged(p, other))
		event->awaits_ack = is_tcp_probe(p, other);
	ct_set_state(v, ct_transition(v->flags, event));
	/* The flags are read again: they may now include the FIN that another CPU has seen. */
	flow->val.flags = v->flags;
	flow->val.expires = now_s() + ct_timeout(p->proto, ct_state_of(flow->val.flags));
	v->expires = flow->val.expires;
	ct_keep(flow, other, may_take_over);
	return is_client6_alias(flow->val.new_client_addr) ? move_clients6() : 0;
}

/*
 * Updates a flow for a packet. Most packets end after one comparison, because the expiry of a flow changes at
 * most once per second. The flow may move to the other table, so `v` must not be read afterwards.
 */
CHECKED_ONCE int ct_update(const struct ct_key *k, struct ct_val *v, const struct pkt *p, __u32 is_reply)
{
	struct ct_event event;
	int is_renewed;
	__u32 flags;

	if (!k || !v || !p || p->err)
		return 0;
	if (p->tcp & TCP_ACK)
		ct_record_ack(v, p, is_reply);
	flags = v->flags;
	is_renewed = v->expires == now_s() + ct_timeout(p->proto, ct_state_of(flags));
	event = ct_event_of(p, flags, is_reply, is_renewed);
	if (is_renewed && ct_transition(flags, &event) == flags)
		return 0;
	return ct_advance(k, v, p, &event);
}

#endif /* SWN_CT_UPDATE_H */
