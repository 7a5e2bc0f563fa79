/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* lb.h: layouts for services, backends and published ports; the rules of common.h hold. */
#ifndef SWN_ABI_LB_H
#define SWN_ABI_LB_H

#include "abi/common.h"

enum be_state {
	BE_ACTIVE = 1,
	BE_DRAINING = 2,
	BE_DOWN = 3,
};

enum be_kind {
	BE_VIP = 1,  /* addr is an overlay address in network vni */
	BE_MESH = 2, /* addr is a gateway address on node `node` */
};

enum svc_flag {
	SVC_USED = 1, /* the index belongs to a service; cleared when it is removed */
};

enum slot_limit {
	SLOT_SEED = 1 << 30,    /* set in a slot with a seed; backend ids are below it */
	SLOT_PAIRS_MAX = 1024, /* of seed and backend id, for rendezvous hashing */
};

enum port_flag {
	PORT_LOCAL_PREF = 1,
	PORT_ALLOWLIST = 2,
	PORT_OF_HOST = 4, /* not published: a program of this host has the port at this address */
	PORT_STICKY = 8, /* the address of the client alone chooses the backend */
	PORT_FLOATING = 16, /* the address is a floating one, which no interface has */
	PORT_HOST_MODE = 32,
	PORT_DENYLIST = 64,
	PORT_PRIVATE = 128, /* with PORT_ALLOWLIST: the list is LIST_PRIVATE */
};

enum ban_cache { /* map `unbanned`: version of the bans(32) | IPv4 client(32), by a hash of the client */
	UNBANNED_BITS = 12,
	BANS_VERSION = 1 << UNBANNED_BITS, /* index of the present version; 0: there never was a ban */
};

enum client_list { /* bits of `owner` in a prefix6_key */
	LIST_PRIVATE = 1 << 27, /* in allow_src and allow_src6, in place of a service: private clients and nodes */
	LIST_ALIASES = 1 << 28, /* in bans: IPv6 clients that are banned by their aliases */
	LIST_IPV4 = 1 << 29, /* the first word of the address is an IPv4 address */
	LIST_DENY = 1 << 30, /* in allow_src6: the clients that a service denies */
};

/* A range of slots is base(32) | count(16) | tag(16), so that the agent replaces it with one store. */
struct service {
	__u64 vip_slots;
	__u64 mesh_slots;
	__u64 near_slots; /* backends on this node or in its zone, for a VIP and with PORT_LOCAL_PREF; 0 = none */
	__u32 vni;
	__be32 vip;
	__u32 flags; /* enum svc_flag */
	__u32 pad[7];
};
SWN_SIZE(service, 64);

struct backend {
	__u32 vni;
	__be32 addr;
	__u32 node;
	__u32 ifindex;
	__u8 mac[6];
	__u8 state; /* enum be_state */
	__u8 kind;  /* enum be_kind */
	__u32 generation;
	__u32 endpoint_index;
	__u32 has_policy; /* as in struct ep */
};
SWN_SIZE(backend, 36);

struct port_key {
	__be32 addr; /* 0 = any address of the node */
	__be16 port;
	__u8 proto;
	__u8 pad;
};
SWN_SIZE(port_key, 8);

struct port {
	__u32 service_index;
	__be16 target_port;
	__u16 flags; /* enum port_flag */
};
SWN_SIZE(port, 8);

struct mesh_key {
	__be32 gw_addr;
	__be16 port; /* target port */
	__u8 proto;
	__u8 pad;
};
SWN_SIZE(mesh_key, 8);

struct net {
	__be32 addr;
	__be32 mask;
};

struct mesh_target { /* a published task of this node */
	__u32 ifindex;
	__u8 mac[6];
	__u8 nets;                           /* used entries of `net` */
	__u8 encrypted;                      /* 1: reached only through the encrypted tunnel */
	struct net net[SWN_MAX_SUBNETS];     /* the task's own overlay subnets */
	__u32 service_index;                           /* its service in the mesh */
};
SWN_SIZE(mesh_target, 80);

struct allow_key { /* longest prefix match: prefixlen includes service_index (32 + n) */
	__u32 prefixlen;
	__u32 service_index;
	__be32 addr;
};
SWN_SIZE(allow_key, 12);

#endif /* SWN_ABI_LB_H */
