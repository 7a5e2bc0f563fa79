/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * backend.h: choice of a backend from a slot range. Ejected backends and those on silent nodes come last, so
 * avoiding them never refuses a client. `port` is the task's port if ejections may apply, else 0.
 *
 * A range is a table of backend ids, of which a hash selects one. For published ports it may be a list of
 * pairs of seed and backend id instead: the backend with the highest score for the hash wins (rendezvous
 * hashing). So a new backend takes only its share of the clients, and no other client moves.
 */
#ifndef SWN_BACKEND_H
#define SWN_BACKEND_H

#include "lib/ejection.h"
#include "lib/hash.h"
#include "lib/node_health.h"

/* Flag of a chosen backend id. */
#define AVOIDED (1u << 31)
/* Slots of a table to search: with half of the backends avoided, one of a million connections finds none. */
#define TABLE_TRIES 20
/* The first tries are scattered, to spread the load evenly. The others are neighbours, to cover a small table. */
#define SCATTERED_TRIES 4
/* Pairs for one call, because the verifier walks each turn of a loop. */
#define GROUP_PAIRS 4
/* Highest bit of a score, which avoided backends lack. */
#define SCORE_PREFERRED (1ull << 63)

/* Reads one word of a service, exactly once: the agent switches slot ranges by storing this word. */
static __always_inline __u64 read_range(const __u64 *word)
{
	return *(const volatile __u64 *)word;
}

static __always_inline __u32 slot_count(__u64 range)
{
	return range >> 32 & 0xffff;
}

static __always_inline __u32 read_slot(__u32 index)
{
	__u32 *slot = table_lookup(slots, &index);

	return slot ? *slot : 0;
}

static __always_inline int is_avoided(__u32 id, __be16 port)
{
	struct backend *b = table_lookup(backends, &id);

	return b && (health_of(b->node) != NODE_ANSWERS || is_ejected(id, port));
}

/* Returns element `hash` modulo count of a table, perhaps with AVOIDED; 0 if the table is empty. */
CHECKED_ONCE __u32 table_element(__u64 range, __u32 hash, __u32 port)
{
	__u32 id = slot_count(range) ? read_slot(range + hash % slot_count(range)) : 0;

	return is_avoided(id, port) ? id | AVOIDED : id;
}

static __always_inline __u32 choose_from_table(__u64 range, __u32 hash, __u32 port)
{
	__u32 i, id = 0;

#pragma nounroll
	for (i = 0; i < TABLE_TRIES; i++) {
		id = table_element(range, hash, port);
		if (!(id & AVOIDED))
			break;
		hash = i < SCATTERED_TRIES ? mix(hash, 1) : hash + 1;
	}
	return id;
}

/* Returns the highest of `best` and the scores of a group of pairs. The low half of a score is the backend id. */
CHECKED_ONCE __u64 best_of_group(__u32 at, __u32 end, __u32 hash, __u64 best, __u32 port)
{
	__u64 score;
	__u32 i;

#pragma nounroll
	for (i = 0; i < GROUP_PAIRS && at < end; i++, at += 2) {
		score = (__u64)mix(hash, read_slot(at)) << 32 | SCORE_PREFERRED;
		if (score < best)
			continue;
		score |= read_slot(at + 1);
		if (is_avoided(score, port))
			score ^= SCORE_PREFERRED | AVOIDED;
		if (score > best)
			best = score;
	}
	return best;
}

/* Returns a backend id from a range of either form, perhaps with AVOIDED. */
CHECKED_ONCE __u32 choose_for_port(__u64 range, __u32 hash, __u32 port)
{
	__u32 i, at = range, end = at + slot_count(range);
	__u64 best = 0;

	if (!(read_slot(at) & SLOT_SEED))
		return note_choice(choose_from_table(range, hash, port), port);
#pragma nounroll
	for (i = 0; i < SLOT_PAIRS_MAX / GROUP_PAIRS && at < end; i++, at += 2 * GROUP_PAIRS)
		best = best_of_group(at, end, hash, best, port);
	return note_choice(best, port);
}

CHECKED_ONCE __u32 choose_for_vip(__u64 range, __u32 hash, __u32 port)
{
	return note_choice(choose_from_table(range, hash, port), port);
}

/* Returns the backend for a VIP: a near one, unless all of these are avoided. */
static __always_inline __u32 vip_pick(const struct service *s, __u32 hash, __u32 port)
{
	__u64 near = read_range(&s->near_slots);
	__u32 id = near ? choose_for_vip(near, hash, port) : AVOIDED;

	return id & AVOIDED ? choose_for_vip(read_range(&s->vip_slots), hash, port) & ~AVOIDED : id;
}

/* Returns the backend for a published port, with the same preference. */
static __always_inline __u32 mesh_pick(const struct service *s, __u32 port_flags, const struct ct_key *k, __u32 port)
{
	__u64 near = port_flags & PORT_LOCAL_PREF ? read_range(&s->near_slots) : 0;
	__u32 hash = mesh_hash(k, port_flags), id = near ? choose_for_port(near, hash, port) : AVOIDED;

	return id & AVOIDED ? choose_for_port(read_range(&s->mesh_slots), hash, port) & ~AVOIDED : id;
}

#endif /* SWN_BACKEND_H */
