/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* maps.h: all maps: name, type, size, pinning. Sizes can be changed at load. */
#ifndef SWN_MAPS_H
#define SWN_MAPS_H

#include <linux/bpf.h>
#include <bpf/bpf_helpers.h>
#include "abi/bandwidth.h"
#include "abi/conntrack.h"
#include "abi/counters.h"
#include "abi/direct.h"
#include "abi/dns.h"
#include "abi/floating.h"
#include "abi/ipv6.h"
#include "abi/lb.h"
#include "abi/outcomes.h"
#include "abi/overlay.h"
#include "abi/trace.h"

#define PINNED_MAP(name_, type_, entries_, flags_, key_, value_)           \
	struct {                                                            \
		__uint(type, type_);                                        \
		__uint(max_entries, entries_);                              \
		__uint(map_flags, flags_);                                  \
		__type(key, key_);                                          \
		__type(value, value_);                                      \
		__uint(pinning, LIBBPF_PIN_BY_NAME);                        \
	} name_ SEC(".maps")

/*
 * Table that starts small (lib/table.h). The loader makes it, and puts it into an outer map. Only through
 * `_info` does every clang describe key and value in BTF.
 */
#define GROWING_MAP(name_, type_, elements_, flags_, key_, value_)          \
	volatile const struct {                                             \
		char name[BPF_OBJ_NAME_LEN];                                \
		key_ key;                                                   \
		value_ value;                                               \
	} name_##_info = { .name = #name_ };                                \
	struct {                                                            \
		__uint(type, BPF_MAP_TYPE_ARRAY_OF_MAPS);                   \
		__uint(max_entries, elements_);                             \
		__uint(key_size, sizeof(__u32));                            \
		__uint(pinning, LIBBPF_PIN_BY_NAME);                        \
		__array(values, struct {                                    \
			__uint(type, type_);                                \
			__uint(max_entries, 1);                             \
			__uint(map_flags, flags_);                          \
			__uint(key_size, sizeof(key_));                     \
			__uint(value_size, sizeof(value_));                 \
		});                                                         \
	} name_##_outer SEC(".maps")

/* Elements of an outer map, by the writer of the table. */
#define OF_AGENT 1
#define OF_PROGRAMS 2

#define HASH BPF_MAP_TYPE_HASH
#define ARRAY BPF_MAP_TYPE_ARRAY
#define LRU BPF_MAP_TYPE_LRU_HASH
#define PERCPU BPF_MAP_TYPE_PERCPU_ARRAY
#define LPM BPF_MAP_TYPE_LPM_TRIE
#define LAZY BPF_F_NO_PREALLOC
#define MMAP BPF_F_MMAPABLE

/* Only the programs use these types, so they are not in bpf/abi. */
#define SWN_HELD_LEN 2047
struct held_key {
	struct frag_key of;
	__u32 number;
};
struct held { /* a frame */
	__u32 time;
	__u32 len;
	__u8 frame[SWN_HELD_LEN + 1];
};

#define SWN_RECENT_CONNECTION_BITS 9
struct recent_connection { /* shared with other versions: another layout needs another map name */
	struct policy_ct_key key;
	__u32 state; /* enum recent_state */
	struct policy_ct known;
	__u32 share; /* index in `policy_shares` */
	__u32 pad;
};

#define SWN_OPENING_BITS 12
struct opening { /* a connection that has no outcome yet, or whose request is timed (lib/outcomes.h) */
	__u64 callee;   /* address and port */
	__u64 asked_ns; /* last segment of the timed request; 0: none */
	__u32 tag;      /* of the connection; 0: unused */
	__u32 caller;
	__u32 state; /* enum opening_state */
	__u32 pad;
};

#define SWN_CALLEE_BITS 10
struct callee { /* by the hash of an address and a port; callees with the same hash share the rate limits */
	__u32 unanswered;    /* tag of the callee that owes the answer to a SYN; 0: none */
	__u32 unanswered_ms; /* since then */
	__u32 reports_since;
	__u32 reports;
	__u32 timed_at;
	__u32 refused_at;
};

#define SWN_WATCHED_BITS 11
#define SWN_FLOW_PERIOD_BITS 11

struct caches { /* in one map, because a program can use only 64 */
	struct opening openings[1 << SWN_OPENING_BITS];
	struct callee callees[1 << SWN_CALLEE_BITS];
	__u32 watched[1 << SWN_WATCHED_BITS]; /* lib/ejection.h */
	__u64 served_ports[65536 / 64];       /* a bit for each port in `port_stats` */
	__u32 flow_periods[8 << SWN_FLOW_PERIOD_BITS]; /* by side and hash: the last period with a count (policy/flows.h) */
};

/* maps that the agent writes */
PINNED_MAP(conf, ARRAY, 1, MMAP, __u32, struct conf);
GROWING_MAP(ifaces, HASH, OF_AGENT, LAZY, __u32, struct iface);
GROWING_MAP(eps, HASH, OF_AGENT, LAZY, struct ep_key, struct ep);
GROWING_MAP(peers, HASH, OF_AGENT, LAZY, __be32, struct peer);
PINNED_MAP(nodes, ARRAY, 2 * NODE_ENCRYPTED, 0, __u32, struct node);
GROWING_MAP(vnis, HASH, OF_AGENT, LAZY, __u32, struct vni);
PINNED_MAP(svc, ARRAY, 16384, MMAP, __u32, struct service);
GROWING_MAP(slots, ARRAY, OF_AGENT, MMAP | BPF_F_INNER_MAP, __u32, __u32);
GROWING_MAP(backends, HASH, OF_AGENT, LAZY, __u32, struct backend);
GROWING_MAP(ports, HASH, OF_AGENT, LAZY, struct port_key, struct port);
PINNED_MAP(port_bitmap, ARRAY, 65536 / 64, 0, __u32, __u64);
PINNED_MAP(local_addrs, HASH, 1024, 0, __be32, __u32);
GROWING_MAP(mesh_local, HASH, OF_AGENT, LAZY, struct mesh_key, struct mesh_target);
GROWING_MAP(askers, HASH, OF_AGENT, LAZY, __u32, struct dns_client);
GROWING_MAP(netns, HASH, OF_AGENT, LAZY, __u64, struct netns);
PINNED_MAP(allow_src, LPM, 131072, LAZY, struct allow_key, __u32);
PINNED_MAP(local_addrs6, HASH, 1024, LAZY, __be32, struct addr6); /* by alias */
PINNED_MAP(allow_src6, LPM, 131072, LAZY, struct prefix6_key, __u32);
PINNED_MAP(routes6, LPM, 16384, LAZY, struct prefix6_key, __u32); /* -> length of the prefix */
GROWING_MAP(listeners6, HASH, OF_AGENT, LAZY, __be32, struct listener);
PINNED_MAP(ep_policies, ARRAY, SWN_MAX_DNS_CLIENTS, 0, __u32, struct ep_policy);
GROWING_MAP(policy_rules, HASH, OF_AGENT, LAZY, struct rule_key, __u32);
PINNED_MAP(egress_rules, LPM, 131072, LAZY, struct egress_key, __u32);
GROWING_MAP(flow_names, LRU, OF_AGENT, 0, __u64, struct flow_name); /* only for `swarmnet flows` */
GROWING_MAP(resolved, HASH, OF_AGENT, LAZY, struct resolved_key, struct resolved);
GROWING_MAP(dns_names, HASH, OF_AGENT, LAZY, __u64, struct flow_name); /* only for `swarmnet flows` */
PINNED_MAP(bans, LPM, 1048576, LAZY, struct prefix6_key, __u32); /* -> second of the end */
PINNED_MAP(unbanned, ARRAY, BANS_VERSION + 1, 0, __u32, __u64);
PINNED_MAP(floating, HASH, 256, LAZY, __be32, struct floating);
GROWING_MAP(queues, HASH, OF_AGENT, LAZY, __u32, struct queues);
PINNED_MAP(queue_bitmap, ARRAY, 65536 / 64, 0, __u32, __u64);
PINNED_MAP(capacities, ARRAY, 128, 0, __u32, __u32); /* no program reads it */
PINNED_MAP(probes, HASH, 4096, LAZY, __u64, struct probe);
PINNED_MAP(ejections, HASH, 1024, LAZY, struct ejection_key, struct ejection);

/* maps that the programs write */
GROWING_MAP(ct_open, HASH, OF_PROGRAMS, LAZY, struct ct_key, struct ct_val); /* established */
GROWING_MAP(ct_new, LRU, OF_PROGRAMS, 0, struct ct_key, struct ct_val); /* not established yet, or ended */
PINNED_MAP(ct_shares, ARRAY, 2 * SHARE_OWNERS + 1, MMAP, __u32, __u64);
GROWING_MAP(visitors, HASH, OF_PROGRAMS, LAZY, struct ct_key, struct client6); /* of established flows */
GROWING_MAP(visitors_new, LRU, OF_PROGRAMS, 0, struct ct_key, struct client6);
GROWING_MAP(aliases, LRU, OF_PROGRAMS, 0, __be32, struct aliased); /* for `swarmnet debug client`, and bans */
GROWING_MAP(frags, LRU, OF_PROGRAMS, 0, struct frag_key, struct frag_val);
GROWING_MAP(sock_rev, LRU, OF_PROGRAMS, 0, struct sock_key, struct sock_val);
GROWING_MAP(origins, LRU, OF_PROGRAMS, 0, struct origin_key, struct origin); /* of recent long replies through netfilter */
PINNED_MAP(lflags, ARRAY, 8192, MMAP, __u32, __u32);
PINNED_MAP(drops, PERCPU, SWN_MAX_DROPS, 0, __u32, struct counter);
PINNED_MAP(svc_stats, BPF_MAP_TYPE_PERCPU_HASH, 16384, LAZY, __u32, struct svc_stat);
GROWING_MAP(traffic, LRU, OF_PROGRAMS, 0, struct traffic_key, struct traffic);
GROWING_MAP(policy_ct, LRU, OF_PROGRAMS, 0, struct policy_ct_key, struct policy_ct);
GROWING_MAP(policy_open, HASH, OF_PROGRAMS, LAZY, struct policy_ct_key, struct policy_open);
PINNED_MAP(policy_recent, ARRAY, 1 << SWN_RECENT_CONNECTION_BITS, 0, __u32, struct recent_connection);
PINNED_MAP(policy_shares, ARRAY, 2 * SHARE_OWNERS + 1, MMAP, __u32, __u64);
GROWING_MAP(flow_stats, HASH, OF_PROGRAMS, LAZY, struct flow_key, struct flow_stat);
GROWING_MAP(flow_shares, HASH, OF_PROGRAMS, LAZY, __u64, __u32); /* caller + side -> entries of flow_stats */
PINNED_MAP(flow_totals, ARRAY, TOTAL_EVICTED + 1, 0, __u32, __u64);
PINNED_MAP(datagrams, ARRAY, SWN_RECENT_DATAGRAMS, 0, __u32, __u64);
PINNED_MAP(heard, ARRAY, 2 * NODE_ENCRYPTED, 0, __u32, __u64); /* node -> test of its last probe; 0 -> last call */
PINNED_MAP(unanswered, ARRAY, 2 * NODE_ENCRYPTED, 0, __u32, struct node_probes);
GROWING_MAP(direct_paths, LRU, OF_PROGRAMS, 0, struct direct_key, struct direct_path);
GROWING_MAP(direct_senders, HASH, OF_PROGRAMS, LAZY, struct direct_sender_key, struct direct_sender);
PINNED_MAP(probe_stats, ARRAY, 2 * NODE_ENCRYPTED, 0, __u32, struct probe_stats); /* by node */
PINNED_MAP(direct_until, ARRAY, 1, 0, __u32, __u64); /* latest time in `direct_senders` */
PINNED_MAP(direct_pauses, ARRAY, NODE_ENCRYPTED, 0, __u32, struct direct_pause); /* by node */
PINNED_MAP(floating_seen, HASH, 256, LAZY, __be32, __u64); /* floating address -> MAC that has answered for it */
PINNED_MAP(floating_flows, HASH, 8192, LAZY, struct ct_key, __u32); /* connections that the agent has yet to copy */
PINNED_MAP(budget, PERCPU, 1, 0, __u32, struct budget);
PINNED_MAP(asked, ARRAY, SWN_MAX_DNS_CLIENTS, 0, __u32, struct asked);
PINNED_MAP(caches, ARRAY, 1, 0, __u32, struct caches);
PINNED_MAP(port_stats, HASH, 4096, LAZY, struct port_stat_key, struct port_stat);

/* later fragments that wait for the first one; the agent lets the table grow before it publishes a UDP port */
GROWING_MAP(held, LRU, OF_AGENT, 0, struct held_key, struct held);

/* Two flows with the same index, so that a request seldom shares the debt of a bulk flow. */
struct flow_debts {
	struct flow_debt {
		__u64 paid_at;
		__u32 flow;
	} ways[2];
};

/* by the hash of a flow: its recent traffic in a task's queue (lib/bandwidth.h); each daemon has its own */
#define SWN_BULK_FLOWS 1024
struct {
	__uint(type, ARRAY);
	__uint(max_entries, SWN_BULK_FLOWS);
	__type(key, __u32);
	__type(value, struct flow_debts);
} bulk_flows SEC(".maps");

struct last_hop {
	__u64 mac;
	__u32 ifindex;
	__u32 pad;
};

/* by client: where its packet came from, while the input rules judge it (lib/input_rules.h); each daemon has its own */
struct {
	__uint(type, LRU);
	__uint(max_entries, 1024);
	__type(key, __be32);
	__type(value, struct last_hop);
} last_hops SEC(".maps");

/* names of small tables, one for every INSERTS_PER_REPORT inserts; each daemon has its own */
struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 16384);
} inserts SEC(".maps");

/* struct outcome, for the agent; each daemon has its own */
struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 65536);
} outcomes SEC(".maps");

/* tests only, never pinned */
#define TEST_IN 0
#define TEST_OUT 1

union test_run {
	struct test_in in;
	struct test_out out;
};

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, TEST_OUT + 1);
	__type(key, __u32);
	__type(value, union test_run);
} test_run SEC(".maps");

/* Set at load and frozen, so that the verifier removes dead branches. */
volatile const __u32 swn_test = RUN_REAL;

#endif /* SWN_MAPS_H */
