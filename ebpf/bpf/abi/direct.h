/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* direct.h: layouts for direct routing; the rules of common.h hold. Times are CLOCK_MONOTONIC_COARSE. */
#ifndef SWN_ABI_DIRECT_H
#define SWN_ABI_DIRECT_H

#include "abi/common.h"

enum direct_time { /* milliseconds */
	DIRECT_RETRY_MS = 50,       /* from an unanswered probe to the next one; doubles each time */
	DIRECT_RETRY_MAX_MS = 3200,
	DIRECT_RENEW_MS = 400,      /* from an answered probe to the next one */
	DIRECT_VALID_MS = 1200,     /* use of a path after its probe; TCP retransmits for the third time at 1,400 ms */
	DIRECT_EXPECT_MS = 3000,    /* acceptance of a path's frames after its probe; includes the time in queues */
	DIRECT_PAUSE_MAX_MS = 3600000, /* between two probes of a pair of nodes whose probes keep failing */
};

enum direct_limit {
	DIRECT_HIGH_PORTS = 32768, /* lowest port of a client; servers with such ports share a path */
};

/* Steps of a probe; lib/direct/probe.h shows their order. */
enum direct_step {
	DIRECT_ASK = 1,
	DIRECT_OFFER = 2,
	DIRECT_CONFIRM = 3,
	DIRECT_DONE = 4,
	DIRECT_REFUSE = 5,
	DIRECT_OFFER_FIN = 6,
	DIRECT_CONFIRM_FIN = 7,
};

/* Result of a path's last probe. Append only: nodes send these numbers to each other. */
enum direct_result {
	DIRECT_NOT_RECEIVED = 0,  /* no direct frame of the other node has arrived */
	DIRECT_NOT_DELIVERED = 1, /* its first frame has arrived, but a later step is missing */
	DIRECT_PROVEN = 2,
	DIRECT_OFF = 3,           /* the agent does not allow direct frames between these nodes */
	DIRECT_OTHER_SEGMENT = 4, /* a router is between the nodes */
	DIRECT_NO_NEIGHBOR = 5,   /* the MAC of the other node is unknown */
	DIRECT_GATEWAY = 6,       /* the other node is the default gateway */
	DIRECT_AMBIGUOUS = 7,     /* the address may also belong to something else */
	DIRECT_NO_TASK = 8,       /* an address of the probe belongs to no task of the expected node */
	DIRECT_FULL = 9,          /* `direct_senders` is full */
	DIRECT_REWRITTEN = 10,    /* a direct frame has arrived with other addresses or ports */
	DIRECT_PUBLIC = 11,       /* an address is public, and the agent allows only private ones */
};

/* Reason why the agent does not let the programs try direct routing to a node. */
enum direct_obstacle {
	OBSTACLE_SETTING = 0,
	OBSTACLE_IPV6 = 2,
	OBSTACLE_NAT = 3,
	OBSTACLE_NO_ETHERNET = 4,
	OBSTACLE_IPSEC = 5,
	OBSTACLE_KERNEL_ENCAPSULATION = 6,
	OBSTACLE_BOND = 7,
	OBSTACLE_ENCRYPTED = 8,
	OBSTACLE_PUBLIC_NODE = 9,
	OBSTACLE_TUNNEL_OFFLOAD = 10,
};

/* Packets that one probe stands for. */
struct direct_key {
	struct addr6 addr; /* of the task: the source in VNI_MESH_RET, else the destination. IPv4 is in the last word */
	__u32 vni;
	__be32 clients; /* of a published port: their private /24, 240.0.0.0 for aliases of IPv6 clients, else 0 */
	__u16 node;
	__be16 port;  /* of the server; 0 for high ports */
	__u8 proto;   /* TCP */
	__u8 is_ipv6;
	__u16 pad;
};
SWN_SIZE(direct_key, 32);

struct direct_path {
	__u64 valid_until_ns;
	__u64 next_probe_ns;
	__u8 macs[12]; /* destination and source */
	__u32 ifindex;
	__u32 nonce;   /* answers repeat it */
	__u16 retry_ms;
	__u8 result;   /* enum direct_result */
	__u8 is_remote_result; /* 1: the other node has found it */
};
SWN_SIZE(direct_path, 40);

/* Pause between the probes of all invalid paths to a node. */
struct direct_pause {
	__u64 until_ns; /* 0: no probe has the turn */
	__be32 addr;    /* of the node, whose index may pass to another one */
	__u16 nonce;    /* low half of the nonce of the path that has the turn */
	__u16 failures; /* probes since the last proof, including the one that has the turn */
};
SWN_SIZE(direct_pause, 16);

/* Frames of a neighbour that have a task's address. */
struct direct_sender_key {
	struct addr6 addr; /* as in `direct_key` */
	__u32 ifindex;
	__u8 mac[6];
	__u8 is_ipv6;
	__u8 is_source; /* 1: replies of a published port */
};
SWN_SIZE(direct_sender_key, 28);

/* What the VXLAN header would say about these frames. */
struct direct_sender {
	__u64 probes_until_ns;
	__u64 packets_until_ns;
	__u32 vni;
	__u32 node;
};
SWN_SIZE(direct_sender, 24);

/* Payload of a probe. Each node reads only the time that it has written itself. */
struct direct_probe {
	__u64 asked_ns;
	__u64 offered_ns;
	__u8 macs[12]; /* destination and source of the sender's direct frames */
	__u32 vni;     /* of the sender's packets */
	__u32 nonce;
	__u16 magic;   /* SWN_ETH_PROBE */
	__u8 step;     /* enum direct_step */
	__u8 result;   /* with DIRECT_REFUSE */
	__u32 headers; /* sum of the addresses and ports with which the probe was sent */
	__u32 pad;
};
SWN_SIZE(direct_probe, 48);

#endif /* SWN_ABI_DIRECT_H */
