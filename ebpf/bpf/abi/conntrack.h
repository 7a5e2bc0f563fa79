/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* conntrack.h: layouts for flows, fragments and translated sockets; the rules of common.h hold. */
#ifndef SWN_ABI_CONNTRACK_H
#define SWN_ABI_CONNTRACK_H

#include "abi/common.h"

enum endpoint_flag {
	ENDPOINT_HAS_VIP_FLOWS = 1, /* replies to this endpoint need a VIP_REV lookup */
};

enum ct_dir {
	CT_VIP_FWD = 1,
	CT_VIP_REV = 2,
	CT_ENTRY_FWD = 3,
	CT_ENTRY_REV = 4,
	CT_BACK_FWD = 5,
	CT_BACK_REV = 6,
};

enum ct_flag {
	CT_SEEN_REPLY = 1,
	CT_CLIENT_FIN = 2,
	CT_SERVER_FIN = 4,
	CT_RST = 8,
	CT_HAIRPIN = 16,
	CT_CLIENT_REWRITTEN = 32, /* the backend sees another address or port than the client has */
	CT_LOCAL_ENTRY = 64, /* BACK_REV: this node is the entry node */
	CT_TO_HOST = 128,    /* the client is a process of this host; with CT_NETFILTER, see netfilter.h */
	CT_TO_TASK = 256,    /* the client is a task of this node */
	CT_HAIRPIN_BACK = 512, /* second entry of a hairpin: the server's direction */
	CT_SAME_HOP = 1024,    /* the routes lead elsewhere: replies go to the hop that the client uses */
};

/* Further flags of a flow. Unlike `ct_flag`, they are not part of the layout that FLOW_LAYOUT_ID identifies. */
enum ct_path {
	CT_NETFILTER = 2048,       /* the flow passes the host's firewall */
	CT_TARGET_PORT = 4096,     /* conntrack has translated the published port to the target port */
	CT_HAS_ACK = 8192,         /* `last_ack` of this entry is valid */
	CT_UNCONFIRMED = 16384,    /* the client has not yet shown that it receives the server's packets */
	CT_UNACKNOWLEDGED = 32768, /* the last segment was data or a probe, and its receiver has not answered */
};

/*
 * Seconds for which a flow stays after its last packet, by its state (lib/ct_state.h). The comments have the
 * corresponding states of Linux's nf_conntrack_proto_tcp.c, with their timeouts.
 */
enum ct_timeout {
	CT_TCP_NEW = 60,             /* SYN_SENT 120, SYN_RECV 60; a later SYN creates the same flow again */
	CT_TCP_ESTABLISHED = 21600,  /* ESTABLISHED 432,000; TCP's keepalives begin after 7,200 */
	CT_TCP_UNACKNOWLEDGED = 300, /* UNACK 300, RETRANS 300 */
	CT_TCP_HALF_CLOSED = 120,    /* FIN_WAIT 120, CLOSE_WAIT 60 */
	CT_TCP_CLOSING = 65,         /* LAST_ACK 30, TIME_WAIT 120, CLOSE 10; a socket's TIME_WAIT lasts up to 64 */
	CT_OTHER = 120,              /* UDP and others; the minimum of RFC 4787, REQ-5 */
	CT_REQUEST = 30,             /* part of CT_OTHER after which the ports of a single request may be reused */
	CT_ICMP = 30,
};

enum share_rule { /* lib/shares.h */
	SHARE_OWNERS = 1024,  /* services beyond this number have a share together with another one */
	SHARE_TCP_HALVES = 16, /* limit of a share, in halves of the table's free entries */
	SHARE_OTHER_HALVES = 1,
};

struct ct_key {
	__u32 vni;
	__u32 node;
	__be32 src;
	__be32 dst;
	__be16 sport;
	__be16 dport;
	__u8 proto;
	__u8 dir;  /* enum ct_dir */
	__u16 is_ipv6; /* 1: the flow is IPv6 on an overlay */
};
SWN_SIZE(ct_key, 24);

/*
 * The `new_` fields are the addresses and ports that a packet with this key gets: for the server, the backend's
 * in the forward direction and the called ones in the reverse direction. Fields that a direction never
 * rewrites are zero: all but `new_server_addr` for a VIP, and the server's in BACK_REV without CT_LOCAL_ENTRY.
 * VIP_FWD in VNI_HOST is a connection of the host's stack (lib/host_sockets.h), and has only flags and expiry.
 */
struct ct_val {
	__u32 backend_id;
	__u32 service_index;
	__be32 new_server_addr;
	__be32 new_client_addr;
	__be16 new_server_port;
	__be16 new_client_port;
	__u32 node;    /* the other node of a flow through the mesh; 0: none */
	__u32 ifindex; /* device towards the client */
	__u8 mac[6];   /* next hop towards the client */
	__u16 flags;   /* enum ct_flag, enum ct_path */
	__u32 expires; /* seconds, CLOCK_MONOTONIC_COARSE */
	union {
		__be32 last_ack;     /* with CT_HAS_ACK: acknowledgement number of the last segment with this key */
		__be32 expected_ack; /* reverse entry with CT_UNCONFIRMED: the number that confirms the flow, or 0 */
	};
};
SWN_SIZE(ct_val, 44);

struct frag_key {
	__u32 vni;
	__be32 src;
	__be32 dst;
	__be16 id;
	__u8 proto;
	__u8 is_ipv6; /* as in ct_key */
};
SWN_SIZE(frag_key, 16);

struct frag_val {
	__be16 sport;
	__be16 dport;
	__u32 time;
};
SWN_SIZE(frag_val, 8);

struct sock_key {
	__u64 cookie;
	__be32 addr;
	__be16 port;
	__u8 proto;
	__u8 pad;
};
SWN_SIZE(sock_key, 16);

struct sock_val {
	__be32 addr;
	__be16 port;
	__u16 pad;
	__u32 service_index; /* 0: the resolver */
};
SWN_SIZE(sock_val, 12);

struct subnet {
	__be32 addr;
	__be32 mask;
	__u32 vni;
};

enum netns_flag {
	NETNS_NET_ADMIN = 1, /* the container may have a firewall of its own, which does not block DNS on its overlay */
	NETNS_KEEPS_VIPS = 2, /* it may have firewall rules that name a VIP, so its sockets are not balanced */
};

struct netns {
	__u32 n;
	struct subnet subnet[SWN_MAX_SUBNETS];
	__u32 flags; /* enum netns_flag */
};
SWN_SIZE(netns, 104);

struct origin_key { /* a client's connection after the DNAT */
	__be32 client;
	__be16 sport, dport;
	__u32 proto;
};

struct origin { /* its destination before the DNAT */
	__be32 addr;
	__be16 port;
	__u16 pad;
};

enum table_growth {
	OUTER_MAIN = 0, /* elements of an outer map */
	OUTER_SMALL = 1,
	INSERTS_PER_REPORT = 64,
};

#endif /* SWN_ABI_CONNTRACK_H */
