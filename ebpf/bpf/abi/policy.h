/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* policy.h: layouts for network policy and flow counters; the rules of common.h hold. */
#ifndef SWN_ABI_POLICY_H
#define SWN_ABI_POLICY_H

#include "abi/common.h"

enum policy_bit {
	POLICY_AUDIT = 1, /* in a policy's id, so that rules and mode change with one word */
};

enum policy_limit {
	POLICY_OF_NODES = 1, /* no policy's id: its egress rules are the addresses of the nodes */
	PORT_SHIFT_STEP = 4, /* a rule is for 1, 16, 256 or 4096 ports */
	RESOLVED_PEERS = 8,
};

enum policy_peer {
	PEER_INTERNET = 1, /* in a rule, in place of a name */
	PEER_ANYBODY = 2,
};

enum flow_side {
	FLOW_CALLEE = 0, /* the endpoint of this node is called */
	FLOW_CALLER = 1, /* it calls another endpoint */
	FLOW_EGRESS = 2, /* it calls an address outside */
	FLOW_CLIENT = 3, /* one client calls its published port */
	FLOW_ALL_CLIENTS = 4, /* sum of all clients of that port, also of those without an entry */
};

enum flow_verdict {
	FLOW_ALLOWED = 0,
	FLOW_AUDITED = 1, /* would be denied */
	FLOW_DENIED = 2,
	FLOW_UNKNOWN = 3, /* dropped without a reset or a count: the sender tries again */
};

enum flow_total { /* indexes of `flow_totals`, after the first three verdicts */
	TOTAL_UNCOUNTED = 3, /* connections without room in `flow_stats` */
	TOTAL_EVICTED = 4,   /* connections of entries that the agent has removed to make room */
};

enum flow_limit {
	FLOW_SHARE = 2048, /* entries of `flow_stats` for one caller and side */
	FLOW_CLIENT_SHARE = 256, /* the same for the side FLOW_CLIENT */
	FLOW_CLIENTS_MAX = 4096, /* entries of that side for all services; in `flow_shares`, their caller is 0 */
};

struct identity { /* hashes, the same on all nodes */
	__u64 name;  /* of the service or standalone container */
	__u64 stack; /* 0: none */
	__u32 task;
	__u32 vni;
};
SWN_SIZE(identity, 24);

struct ep_policy { /* endpoint of this node, by endpoint index */
	struct identity identity;
	__u64 policy; /* hash of the rules for callers, or for a gateway's egress; 0: none */
	__u32 tags;   /* 1: multicasts to other nodes name the task (lib/policy/tag.h) */
	__u32 pad;
};
SWN_SIZE(ep_policy, 40);

struct rule_key { /* port and protocol 0: all */
	__u64 policy;
	__u64 peer; /* name or stack */
	__be16 port;
	__u8 proto;
	__u8 shift; /* low bits of the port that do not count */
	__u8 pad[4];
};
SWN_SIZE(rule_key, 24);

struct egress_key { /* longest prefix match: prefixlen includes all before `addr` (96 + n) */
	__u32 prefixlen;
	__be16 port;
	__u8 proto;
	__u8 is_ipv6; /* bit 0; the other bits are as `shift` of rule_key */
	__u64 policy;
	struct addr6 addr; /* IPv4 as ::ffff:a.b.c.d */
};
SWN_SIZE(egress_key, 32);

struct resolved_key { /* outside address that a service has looked up */
	__u64 caller;
	struct addr6 addr; /* as in egress_key */
};
SWN_SIZE(resolved_key, 24);

struct resolved {
	__u64 name;                  /* of the last look-up, for the flow counters */
	__u64 peers[RESOLVED_PEERS]; /* names and wildcards that lead to the address; 0 ends the list */
	__u32 used;                  /* seconds, CLOCK_MONOTONIC_COARSE */
	__u32 pad;
};
SWN_SIZE(resolved, 80);

struct policy_ct_key { /* connection as an endpoint of this node sees it */
	__u32 task, peer_task;
	__be32 peer;
	__be16 port, peer_port;
	__u8 proto;
	__u8 is_ipv6;
	__u16 endpoint_index;
};
SWN_SIZE(policy_ct_key, 20);

/* Bits that mark the state and the timeout of a TCP connection as valid. Other entries have a plain second there. */
enum policy_mark {
	POLICY_HAS_STATE = 1 << 15,   /* in `policy_ct.tcp.renewed` */
	POLICY_HAS_TIMEOUT = 1 << 30, /* in `policy_open.expires` */
};

struct policy_ct {
	__u64 allowed_by; /* policy and caller at the last successful look-up of the rules */
	__u32 side;       /* enum flow_side */
	union {
		__u32 expires; /* not TCP: seconds, CLOCK_MONOTONIC_COARSE */
		struct {
			__u16 flags;   /* as in `ct_val` */
			__u16 renewed; /* low bits of the second in which `policy_open` was last renewed */
		} tcp;
	};
};
SWN_SIZE(policy_ct, 16);

struct policy_open { /* established connection of an endpoint with a policy */
	__u32 side;    /* enum flow_side */
	__u32 expires; /* seconds, CLOCK_MONOTONIC_COARSE; for TCP, with POLICY_HAS_TIMEOUT */
	__u32 share;   /* index in `policy_shares` */
};
SWN_SIZE(policy_open, 12);

struct flow_key {
	__u64 caller;      /* for clients, the called service, whose share they use */
	__u64 callee;      /* for egress, the DNS name or 0; for clients, 0 */
	struct addr6 addr; /* only for egress and FLOW_CLIENT, as in egress_key */
	__be16 port;
	__u8 proto;
	__u8 side; /* enum flow_side */
	__u32 pad;
};
SWN_SIZE(flow_key, 40);

struct flow_count {
	__u64 connections;
	__u64 bytes; /* estimated */
	__u32 seen;  /* seconds, CLOCK_MONOTONIC_COARSE */
	__u32 refused; /* connections to a closed TCP port */
};

struct flow_stat {
	struct flow_count of[FLOW_DENIED + 1];
};
SWN_SIZE(flow_stat, 72);

struct flow_name { /* text of a name, padded with zeros */
	__u64 text[16];
};

#endif /* SWN_ABI_POLICY_H */
