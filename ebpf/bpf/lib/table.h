/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * table.h: access to the tables that start small, and that the daemon replaces by one of full size.
 *
 * A table of the agent is always at OUTER_MAIN: the agent fills the large table before it takes that place.
 * A table that programs write cannot be copied at one moment, so its outer map has three states:
 *
 *   OUTER_MAIN  OUTER_SMALL
 *   -           small        a sample of the inserts is reported to the daemon
 *   large       small        the daemon copies; programs insert into the large table, and search both
 *   large       -            until the next boot
 */
#ifndef SWN_TABLE_H
#define SWN_TABLE_H

#include "abi/maps.h"

#define ENOENT 2

/* Keys of an outer map, which need no stack here. */
volatile const __u32 swn_main = OUTER_MAIN, swn_small = OUTER_SMALL;

#define inner_map(outer, element) bpf_map_lookup_elem(outer, (const void *)&(element))

static __always_inline void *lookup_inner(void *outer, int has_small, const void *key)
{
	void *map = inner_map(outer, swn_main);
	void *value = map ? bpf_map_lookup_elem(map, key) : 0;

	if (value || !has_small)
		return value;
	map = inner_map(outer, swn_small);
	return map ? bpf_map_lookup_elem(map, key) : 0;
}

static __always_inline long update_inner(void *outer, void *name, const void *key, const void *value, __u64 flags)
{
	void *map = inner_map(outer, swn_main);

	if (!map) {
		if (!(bpf_get_prandom_u32() % INSERTS_PER_REPORT))
			bpf_ringbuf_output(&inserts, name, BPF_OBJ_NAME_LEN, 0);
		map = inner_map(outer, swn_small);
	}
	return map ? bpf_map_update_elem(map, key, value, flags) : -ENOENT;
}

/* Deletes from the small table first: the daemon looks there again after it has copied an entry. */
static __always_inline void delete_inner(void *outer, const void *key)
{
	void *map = inner_map(outer, swn_small);

	if (map)
		bpf_map_delete_elem(map, key);
	map = inner_map(outer, swn_main);
	if (map)
		bpf_map_delete_elem(map, key);
}

/*
 * True for a table that programs write. BTF encodes max_entries as the length of an array, so the compiler knows
 * the result, and omits the second search for the other tables.
 */
#define is_written_by_programs(table) (sizeof(*table##_outer.max_entries) == sizeof(int[OF_PROGRAMS]))

#define table_lookup(table, key) lookup_inner(&table##_outer, is_written_by_programs(table), key)
#define table_update(table, key, value, flags) \
	update_inner(&table##_outer, (void *)table##_info.name, key, value, flags)
#define table_delete(table, key) delete_inner(&table##_outer, key)

#endif /* SWN_TABLE_H */
