/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * ejection.h: backends that the agent has ejected at a TCP port, and the ports with recent failures. Only such
 * a port can have ejections, so connections to all others cost one array look-up.
 */
#ifndef SWN_EJECTION_H
#define SWN_EJECTION_H

#include "lib/packet.h"

/* Returns the second until which a port is watched; ports with the same hash share it. */
static __always_inline __u32 *watch_of(__u32 vni, __be16 port)
{
	struct caches *state = the_caches();
	__u64 index = ((__u64)vni << 16 ^ port) * 0x9e3779b97f4a7c15ull >> (64 - SWN_WATCHED_BITS);

	return state ? &state->watched[index] : 0;
}

/* Returns the port if a connection to it has failed recently, else 0. */
static __always_inline __u32 watched_port(__u32 vni, __u32 port)
{
	__u32 *until = watch_of(vni, port);

	if (!until || !*until)
		return 0;
	if (now_s() < *until)
		return port;
	*until = 0; /* spares later connections the clock */
	return 0;
}

/* Returns the argument `port` for the choice of a backend. A later segment belongs to an open connection. */
CHECKED_ONCE __u32 port_for_choice(const struct pkt *p, __u32 vni, __u32 port)
{
	return p && is_syn(p) ? watched_port(vni, port) : 0;
}

static __always_inline struct ejection *ejection_of(__u32 id, __be16 port)
{
	struct ejection_key key = { .backend_id = id, .port = port };

	return port ? bpf_map_lookup_elem(&ejections, &key) : 0;
}

/* True if a backend is to get no connection at this port now. */
static __always_inline int is_ejected(__u32 id, __be16 port)
{
	struct ejection *ejection = ejection_of(id, port);
	__u32 now;

	if (!ejection)
		return 0;
	now = now_s();
	return now < ejection->until && now < ejection->next_trial;
}

/* Notes the choice of a backend, which is the trial of an ejected one; returns `id`. */
CHECKED_ONCE __u32 note_choice(__u32 id, __u32 port)
{
	struct ejection *ejection = ejection_of(id, port);

	if (ejection && !is_traced())
		ejection->next_trial = now_s() + ejection->pause;
	return id;
}

#endif /* SWN_EJECTION_H */
