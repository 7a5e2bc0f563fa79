/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * recent.h: write-back cache in front of `policy_ct` and `policy_open`, for the new TCP connections of
 * endpoints with a policy. A short connection begins and ends in its slot, and touches no hash table. A
 * connection moves to the tables when another one needs the slot, or when a packet needs a full verdict.
 *
 * Another CPU may refill a slot at any time. So a reader takes the state first, and trusts what it reads
 * afterwards only if the state, which counts the refills, is still the same.
 */
#ifndef SWN_RECENT_H
#define SWN_RECENT_H

#include "lib/policy/rules.h"
#include "lib/policy/tcp_state.h"
#include "lib/shares.h"

enum recent_state {
	RECENT_USED = 1,
	RECENT_LOCKED = 2, /* another CPU is filling the slot */
	RECENT_ESTABLISHED = 4,
	RECENT_FIN_IN = 8,
	RECENT_FIN_OUT = 16,
	RECENT_CLOSED = RECENT_FIN_IN | RECENT_FIN_OUT,
	RECENT_UNACKNOWLEDGED = 32,
	RECENT_FLAGS = 0xff, /* the higher bits count the connections that the slot has had */
};

static __always_inline struct recent_connection *recent_slot(const struct policy_ct_key *key)
{
	__u32 hash = ((__u32)key->port << 16 ^ key->peer_port ^ key->task ^ key->peer_task) * 0x9e3779b1u;
	__u32 index = hash >> (32 - SWN_RECENT_CONNECTION_BITS);

	return bpf_map_lookup_elem(&policy_recent, &index);
}

static __always_inline __u32 recent_state(const struct recent_connection *slot)
{
	__u32 state;

	barrier();
	state = *(volatile const __u32 *)&slot->state;
	barrier();
	return state;
}

/* Returns 0 if the slot's state is no longer `from`. */
static __always_inline int change_state(struct recent_connection *slot, __u32 from, __u32 to)
{
	return __sync_val_compare_and_swap(&slot->state, from, to) == from;
}

static __always_inline int holds_connection(const struct recent_connection *slot, __u32 state,
					    const struct policy_ct_key *key)
{
	const struct policy_ct_key *held = &slot->key;

	return state & RECENT_USED &&
	       !((held->task ^ key->task) | (held->peer_task ^ key->peer_task) | (held->peer ^ key->peer) |
		 (held->port ^ key->port) | (held->peer_port ^ key->peer_port) | (held->proto ^ key->proto) |
		 (held->is_ipv6 ^ key->is_ipv6) | (held->endpoint_index ^ key->endpoint_index));
}

/* Returns the flags of the connection in a slot, as `ct_val` has them. */
static __always_inline __u32 flags_of_slot(__u32 state)
{
	return ESTABLISHED_FLAGS | (state & RECENT_FIN_IN ? CT_CLIENT_FIN : 0) |
	       (state & RECENT_FIN_OUT ? CT_SERVER_FIN : 0) | (state & RECENT_UNACKNOWLEDGED ? CT_UNACKNOWLEDGED : 0);
}

/* Returns the state of a slot whose established connection has these flags. */
static __always_inline __u32 slot_with_flags(__u32 state, __u32 flags)
{
	return (state & ~RECENT_UNACKNOWLEDGED) | RECENT_ESTABLISHED | (flags & CT_CLIENT_FIN ? RECENT_FIN_IN : 0) |
	       (flags & CT_SERVER_FIN ? RECENT_FIN_OUT : 0) | (flags & CT_RST ? RECENT_CLOSED : 0) |
	       (flags & CT_UNACKNOWLEDGED ? RECENT_UNACKNOWLEDGED : 0);
}

/*
 * Updates the state of a cached connection for an allowed segment; returns 0 if it is no longer `before`. A slot
 * has no clock: the timeout begins when the connection moves to the tables.
 */
static __always_inline int note_segment(struct recent_connection *slot, __u32 before, const struct segment *segment)
{
	__u32 state = before;

	if (!(segment->tcp & TCP_SYN))
		state = slot_with_flags(before, flags_after(flags_of_slot(before), segment, 0));
	return state == before ? recent_state(slot) == before : change_state(slot, before, state);
}

/* Adds a connection to `policy_open`, if its share has room; returns 0 if the table has not grown yet. */
static __always_inline int add_open(const struct policy_ct_key *key, const struct policy_open *open)
{
	if (!charge_share(&policy_shares, open->share, 1) || !table_update(policy_open, key, open, BPF_NOEXIST))
		return 1;
	charge_share(&policy_shares, open->share, -1);
	return 0;
}

/* Moves the connection in a slot to the tables, in the state that `track_tcp` would have left. */
CHECKED_ONCE int write_back(struct recent_connection *slot)
{
	struct recent_connection *copy = SCRATCH(SCRATCH_LEAF, struct recent_connection);
	struct policy_open open = {};
	__u32 before;
	__u32 flags;

	if (!slot || !copy)
		return 0;
	/* These two change nothing, but order the reads on every kind of CPU. */
	before = __sync_val_compare_and_swap(&slot->state, 0, 0);
	*copy = *slot;
	copy->state = __sync_val_compare_and_swap(&slot->state, 0, 0);
	if (!(before & copy->state & RECENT_USED) || (before ^ copy->state) & ~RECENT_FLAGS)
		return 0;
	flags = flags_of_slot(copy->state);
	open.side = copy->known.side;
	open.expires = open_expiry(flags);
	open.share = copy->share;
	if (copy->state & RECENT_ESTABLISHED) {
		store_flags(&copy->known, flags);
		if (ct_is_open(flags) && !add_open(&copy->key, &open))
			retry_with_next_segment(&copy->known);
	}
	table_update(policy_ct, &copy->key, &copy->known, BPF_ANY);
	/* The slot is released last, so that packets on other CPUs always find the connection. */
	if (!change_state(slot, copy->state, copy->state & ~RECENT_USED)) /* data and its ACK change one bit often */
		change_state(slot, copy->state ^ RECENT_UNACKNOWLEDGED, copy->state & ~RECENT_USED);
	return 0;
}

/* True if a slot has a connection that may send more segments. */
static __always_inline int is_occupied(__u32 state)
{
	return state & RECENT_USED && (state & RECENT_CLOSED) != RECENT_CLOSED;
}

/* Puts a new connection into its slot; returns 0 if another CPU has just taken the slot. */
static __always_inline int cache_connection(const struct policy_ct_key *key, const struct policy_ct *known,
					    __u32 share)
{
	struct recent_connection *slot = recent_slot(key);
	__u32 state, next;

	if (!slot)
		return 0;
	if (is_occupied(slot->state))
		write_back(slot);
	state = recent_state(slot);
	next = (state | RECENT_FLAGS) + 1;
	if (is_occupied(state) || state & RECENT_LOCKED || !change_state(slot, state, next | RECENT_LOCKED))
		return 0;
	slot->key = *key;
	slot->known = *known;
	slot->share = share;
	__sync_lock_test_and_set(&slot->state, next | RECENT_USED);
	return 1;
}

#endif /* SWN_RECENT_H */
