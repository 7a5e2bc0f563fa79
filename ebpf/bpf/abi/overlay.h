/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* overlay.h: layouts for nodes, networks and endpoints; the rules of common.h hold. */
#ifndef SWN_ABI_OVERLAY_H
#define SWN_ABI_OVERLAY_H

#include "abi/policy.h"

/* virtual network ids below 16 are ours */
enum reserved_vni {
	VNI_HOST = 0,     /* in keys: host and gateway side */
	VNI_MESH_FWD = 1, /* entry node -> backend node */
	VNI_MESH_RET = 2, /* backend node -> entry node */
	VNI_PROBE = 3,    /* connectivity test */
};

/*
 * Each node has two indexes: one for the clear tunnel, and the same with this bit for the encrypted
 * tunnel. Addresses, backends and flows name an index, so they name the tunnel, too.
 */
enum node_flag {
	NODE_ENCRYPTED = 4096,
};

/* Encryption of all traffic with a node. Its clear tunnel then runs through WireGuard, too. */
enum node_encryption {
	ENCRYPTION_OFF = 0,
	ENCRYPTION_STARTED = 1,  /* this node encrypts, and still accepts clear text */
	ENCRYPTION_REQUIRED = 2,
};

enum tunnel_tos {
	TOS_OF_CLEAR_TUNNEL = 0x20, /* inside WireGuard: the outer packet belongs to the clear tunnel */
};

enum iface_flag {
	IFACE_GW = 1,        /* gateway attachment */
	IFACE_INTERNAL = 2,  /* no way out (the gateway exists only for published ports) */
	IFACE_PUBLISHES = 4, /* the task has published ports */
	IFACE_UPLINK = 8,    /* a NIC; `mac` is its own address */
	IFACE_ENCRYPTED = 16, /* attachment of an encrypted network, or gateway of a task on one */
	IFACE_LOCAL = 32,     /* uplink: a bridge of this host by which no other node is reached */
	IFACE_IPV6 = 64,      /* gateway with a way out by IPv6 */
	IFACE_ROUTER = 128,   /* attachment of a container with NET_ADMIN */
	IFACE_CONTAINERS = 8192, /* uplink: a bridge of the engine, whose clients skip the input rules */
	IFACE_SOURCE4 = 16384, /* gateway of a container with its own IPv4 source address */
	IFACE_SOURCE6 = 32768, /* the same for IPv6 */
};

enum ep_kind {
	EP_LOCAL = 1,
	EP_REMOTE = 2,
	EP_VIP = 3,
	EP_GATEWAY = 4, /* the network's gateway address: answers ARP, nothing else */
};

enum vni_flag {
	VNI_ENCRYPTED = 1,
	VNI_INTERNAL = 2,
	VNI_DIRECT = 4, /* the network may use direct routing: its addresses mean nothing else on this node */
};

enum netfilter_family {
	NETFILTER_IPV4 = 1,
	NETFILTER_IPV6 = 2,
	INPUT_IPV4 = 4, /* their first packets pass the input rules */
	INPUT_IPV6 = 8,
};

struct conf {
	__u64 host_netns_cookie;
	__be32 node_addr;
	__u32 vx_if;
	__u32 host_if;  /* swn-host */
	__u32 resolver_if; /* device that leads to the resolver's namespace */
	__be32 gw_pool; /* pool of this node's gateway addresses */
	__be32 gw_mask;
	__u8 host_mac[6];  /* of swn-host */
	__be16 vxlan_port; /* VXLAN port for decapsulation on the uplink; 0 = on the VXLAN device */
	__u32 wx_if;       /* VXLAN device of the encrypted tunnel; 0: none */
	__u16 has_floating; /* 1 if the swarm has a floating address */
	__u16 netfilter;    /* enum netfilter_family: new clients of published ports pass the firewall */
	__u64 alias_key[2]; /* for the aliases of IPv6 clients; the same on all nodes */
	__be16 tunnel_port; /* the data path port, whoever decapsulates */
	__u16 filters_processes; /* 1 if firewall rules must see the addresses that processes of this host call */
	__be32 host_addr; /* address by which tasks see the processes of this host */
};
SWN_SIZE(conf, 72);

struct iface {
	__u32 vni;
	__be32 addr;
	__be32 mask;
	__u8 mac[6]; /* of the task side; for an uplink, of the device itself */
	__u16 flags; /* enum iface_flag */
	__u32 endpoint_index;
	__u32 next; /* ring of the attachments of one network on this node; 0: no other one */
};
SWN_SIZE(iface, 28);

struct ep_key {
	__u32 vni;
	__be32 addr;
};
SWN_SIZE(ep_key, 8);

struct ep {
	__u8 kind; /* enum ep_kind */
	__u8 state;
	__u16 flags;
	__u32 endpoint_index;
	__u32 node;
	__u32 ifindex;
	__u32 service_index;
	__be32 addr; /* copy of the key: hash elements may be recycled while a program reads them */
	__u8 mac[6];
	__u16 pad;
	__u32 generation;
	__u32 has_policy;         /* 1: frames to this remote endpoint get a tag (lib/policy/tag.h) */
	struct identity identity; /* only of EP_REMOTE */
};
SWN_SIZE(ep, 64);

struct peer {
	__u32 node;
	__u32 ipv6; /* 1: the key is the alias of the node's IPv6 address */
};
SWN_SIZE(peer, 8);

struct node {
	__be32 addr; /* outer address to send to */
	__be32 src;  /* own outer address; 0: chosen by the route */
	__u32 uplink; /* device that may get outer packets from the programs; 0: all take the VXLAN device */
	__u32 mtu;   /* longest IP packet in the tunnel without fragments; 0: unknown */
	struct addr6 src6, addr6; /* outer addresses in a swarm by IPv6; `src` and `addr` are then aliases */
	__u32 direct; /* device on which the programs may try direct routing; 0: none */
	__u32 obstacle; /* enum direct_obstacle: why `direct` is 0; no program reads it */
	__u16 is_private_only; /* 1: direct frames may have only private addresses */
	__u16 encryption;      /* enum node_encryption */
};
SWN_SIZE(node, 60);

struct probe_stats { /* the probes of node_health.h to one node */
	__u64 answered;
	__u64 lost;           /* without those of an outage */
	__u64 round_trips_ns; /* sum over the answered ones */
	__u32 last_sent;      /* sequence numbers */
	__u32 last_answered;
};
SWN_SIZE(probe_stats, 32);

struct vni {
	__u32 flags; /* enum vni_flag */
	__u32 first; /* an attachment of the network on this node, where a broadcast begins its way round */
	__be32 addr, mask;   /* IPv4 subnet of a dual-stack network */
	struct addr6 prefix; /* IPv6 subnet; zero: none */
};
SWN_SIZE(vni, 32);

#endif /* SWN_ABI_OVERLAY_H */
