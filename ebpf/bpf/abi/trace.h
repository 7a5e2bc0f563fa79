/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* trace.h: layouts for the connectivity test, packet traces and packet tests; the rules of common.h hold. */
#ifndef SWN_ABI_TRACE_H
#define SWN_ABI_TRACE_H

#include "abi/common.h"

enum probe_kind { /* frames in VNI_PROBE; the ethertype is SWN_ETH_PROBE */
	PROBE_REQUEST = 1, /* to be sent back without its padding */
	PROBE_WHOLE = 2,   /* to be sent back at full size */
	PROBE_REPLY = 3,
	PROBE_CALL = 4, /* a manager sends its address */
	PROBE_HEARTBEAT = 5, /* states of floating addresses, from agent to agent */
	PROBE_QUERY = 6,     /* one such state; `test` is its key. The programs answer */
	PROBE_ANSWER = 7,
	PROBE_FLOWS = 8,     /* copies of a holder's connections */
};

/* Flags beside the VNI of an injected frame (lib/inject.h). */
enum injected {
	INJECT_SAMPLE = 0x1000000,       /* the direct path of this packet needs a probe */
	INJECT_DIRECT_PROBE = 0x2000000, /* this probe has arrived without the tunnel */
	INJECT_FOR_AGENT = 0x4000000,    /* this message has arrived through WireGuard */
};

/* Mode of the programs: the constant `swn_test`. */
enum run_mode {
	RUN_REAL = 0,
	RUN_TEST = 1,  /* device and tunnel key come from `test_in`, the action goes to `test_out` */
	RUN_TRACE = 2, /* like RUN_TEST, with the maps of the real programs, but without changing counters */
};

/* Action of a program on a frame; recorded only in test builds and packet traces (swn_test). */
enum test_action {
	ACT_NONE = 0,
	ACT_PEER = 1,     /* bpf_redirect_peer */
	ACT_EGRESS = 2,   /* bpf_redirect, out of a device */
	ACT_INGRESS = 3,  /* bpf_redirect with BPF_F_INGRESS */
	ACT_NEIGH = 4,    /* bpf_redirect_neigh */
	ACT_TUNNEL = 5,   /* tunnel key set, bpf_redirect to the VXLAN device */
};

struct probe_header { /* after the Ethernet header; padding follows */
	__u8 kind; /* enum probe_kind */
	__u8 pad[7];
	__u64 nonce; /* random number, read only by the sender */
	__u64 test;  /* number of the test, known to all nodes */
};
SWN_SIZE(probe_header, 24);

struct probe { /* frame that waits for an answer, by nonce */
	__u32 node; /* destination of the frame */
	__u32 pad;
	__u64 answered_ns; /* CLOCK_MONOTONIC; 0 = not yet */
};
SWN_SIZE(probe, 16);

enum probe_time { /* milliseconds */
	PROBE_EVERY_MS = 80,     /* shortest time between two probes of a node */
	PROBE_SILENT_MS = 400,   /* longer than a round trip between continents */
	PROBE_VALID_MS = 60000,  /* an older probe says nothing about its node */
};

struct node_probes { /* probes since a node's last packet; times are CLOCK_MONOTONIC_COARSE */
	__u64 first_ns; /* 0: none */
	__u64 last_ns;
	__u32 count;
	__u32 skipped; /* only in element 0: a node that needs a probe, although it gets no clients */
};
SWN_SIZE(node_probes, 24);

struct test_in {
	__u32 ifindex; /* replaces skb->ifindex */
	__u32 has_key;
	__u32 vni;
	__be32 remote;
};

struct test_out {
	__u64 reasons; /* bit n: counted as drop reason n */
	__u32 action;  /* enum test_action */
	__u32 ifindex;
	__u32 vni;
	__be32 remote;
};

#endif /* SWN_ABI_TRACE_H */
