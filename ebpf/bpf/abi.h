/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * abi.h: definition of all keys, values, flags, limits and drop reasons shared with Rust.
 *
 * src/abi.rs mirrors this file; tests/layout.rs compares both through BTF. Rules: no implicit
 * padding (keys are compared as bytes), fixed-width integers, no bool; __be32/__be16 are network
 * byte order, everything else is host byte order. `node` is always an index into the map `nodes`; 0
 * is this node.
 */
#ifndef SWN_ABI_H
#define SWN_ABI_H

#include "abi_ipv6.h"

/* ---- limits ---- */
#define SWN_MAX_SUBNETS 8
#define SWN_MAX_DROPS 64
#define SWN_CLAIM_TRIES 32
#define SWN_MAX_FLOODED 256 /* attachments of one network on this node that get a broadcast */
#define SWN_MAX_ASKERS 8192 /* addresses in SWN_ASKERS: one per lidx */

#define SWN_DNS_PORT 53

/* ---- fixed addresses (host byte order; link-local, except Docker's) ---- */
#define SWN_NEXT_HOP 0xa9fe0101u    /* 169.254.1.1, default route of a gateway attachment */
#define SWN_RESOLVER 0xa9fe4d35u    /* 169.254.77.53, the resolver as tasks see it */
#define SWN_DOCKERS 0x7f00000bu     /* 127.0.0.11, Docker's resolver in each container */
#define SWN_MESH_SELF 0xa9fe5701u   /* 169.254.87.1, the mesh for processes of the host */
#define SWN_STAND_IN 0xa9fe5702u    /* 169.254.87.2, for clients that a task could not answer */
#define SWN_ASKERS 0xa9fec000u      /* 169.254.192.0/19, + lidx: tasks as seen by the resolver */
#define SWN_ASKERS_MASK 0xffffe000u

#define SWN_ETH_PROBE 0x88b5 /* IEEE 802, for local experiments */
#define SWN_ETH_FLOOD 0x88b6 /* for local experiments, too */

/* ---- virtual network ids below 16 are ours ---- */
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

enum iface_flag {
	IFACE_GW = 1,        /* gateway attachment */
	IFACE_INTERNAL = 2,  /* no way out (the gateway exists only for published ports) */
	IFACE_PUBLISHES = 4, /* the task has published ports */
	IFACE_UPLINK = 8,    /* a NIC; `mac` is its own address */
	IFACE_ENCRYPTED = 16, /* attachment of an encrypted network, or gateway of a task on one */
	IFACE_LOCAL = 32,     /* uplink: a bridge of this host by which no other node is reached */
	IFACE_IPV6 = 64,      /* gateway with a way out by IPv6 */
};

enum ep_kind {
	EP_LOCAL = 1,
	EP_REMOTE = 2,
	EP_VIP = 3,
	EP_GATEWAY = 4, /* the network's gateway address: answers ARP, nothing else */
	EP_GONE = 5,    /* tombstone */
};

enum be_state {
	BE_ACTIVE = 1,
	BE_DRAINING = 2,
	BE_DOWN = 3,
};

enum be_kind {
	BE_VIP = 1,  /* addr is an overlay address in network vni */
	BE_MESH = 2, /* addr is a gateway address on node `node` */
};

enum vni_flag {
	VNI_ENCRYPTED = 1,
	VNI_INTERNAL = 2,
};

enum svc_flag {
	SVC_USED = 1, /* the index belongs to a service; cleared when it is removed */
};

enum port_flag {
	PORT_LOCAL_PREF = 1,
	PORT_ALLOWLIST = 2,
	PORT_OF_HOST = 4, /* not published: a program of this host has the port at this address */
	PORT_STICKY = 8, /* the address of the client alone chooses the backend */
};

enum lflag {
	LFLAG_VIP_FLOWS = 1, /* replies to this endpoint need a VIP_REV lookup */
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
	CT_FIN_A = 2, /* from the client */
	CT_FIN_B = 4, /* from the backend */
	CT_RST = 8,
	CT_HAIRPIN = 16,
	CT_CLIENT_RW = 32,   /* caddr:cport differ from the packet the client sent */
	CT_LOCAL_ENTRY = 64, /* BACK_REV: this node is the entry node */
	CT_TO_HOST = 128,    /* the client is a process of this host */
	CT_TO_TASK = 256,    /* the client is a task of this node */
	CT_HAIRPIN_BACK = 512, /* second entry of a hairpin: the server's direction */
	CT_SAME_HOP = 1024,    /* the routes lead elsewhere: replies go to the hop that the client uses */
};

enum ct_timeout { /* seconds */
	CT_TCP_ESTABLISHED = 21600,
	CT_TCP_NEW = 60,
	CT_TCP_CLOSING = 65, /* TIME_WAIT lasts 60 s, and the kernel ends it up to 4 s late */
	CT_OTHER = 120, /* minimum of RFC 4787, REQ-5 */
	CT_REQUEST = 30, /* of CT_OTHER: after this time, the ports of a single request may be reused, as in Linux */
	CT_ICMP = 30,
};

enum probe_kind { /* frames in VNI_PROBE; the ethertype is SWN_ETH_PROBE */
	PROBE_REQUEST = 1, /* to be sent back without its padding */
	PROBE_WHOLE = 2,   /* to be sent back at full size */
	PROBE_REPLY = 3,
	PROBE_CALL = 4, /* a manager sends its address */
};

/* Append only: the numbers are shown by `swarmnet debug drops`. */
enum drop_reason {
	DROP_NO_IFACE = 1,
	DROP_MALFORMED = 2,
	DROP_ETHERTYPE = 3,
	DROP_VLAN = 4,
	DROP_IPV6_OFF = 5,
	DROP_MCAST_BCAST = 6,
	DROP_SPOOF_MAC = 7,
	DROP_SPOOF_IP = 8,
	DROP_SPOOF_ARP = 9,
	DROP_ARP_UNKNOWN = 10,
	DROP_NO_ENDPOINT = 11,
	DROP_ENDPOINT_GONE = 12,
	DROP_VIP_NO_BACKEND = 13,
	DROP_PORT_NO_BACKEND = 14,
	DROP_CT_FULL = 15,
	DROP_CT_COLLISION = 16,
	DROP_CT_INVALID = 17,
	DROP_FRAG_NO_FIRST = 18,
	DROP_VTEP_NO_KEY = 19,
	DROP_VTEP_PEER = 20,
	DROP_VTEP_VNI = 21,
	DROP_VTEP_SRC = 22,
	DROP_VTEP_DST = 23,
	DROP_MESH_NOT_PUBLISHED = 24,
	DROP_MESH_CLIENT = 25,
	DROP_GW_ISOLATION = 26,
	DROP_TTL_EXPIRED = 27,
	DROP_TOO_BIG = 28,
	DROP_HELPER_FAILED = 29,
	DROP_ICMP_BAD_INNER = 30,
	DROP_NOT_ALLOWED = 31,
	DROP_ENCRYPT_REQUIRED = 32,
	DROP_LOOPBACK_SRC = 33,
	DROP_RESOLVER_ONLY = 35,
	DROP_ASKER_GONE = 36,
	DROP_PROBE = 37,
	COUNT_OUTER_FRAG = 38, /* not dropped: travels as fragments of the outer packet */
	DROP_ASKER_FLOOD = 39,
	DROP_NOT_FOR_IPV6 = 40,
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

/* Mode of the programs: the constant `swn_test`. */
enum run_mode {
	RUN_REAL = 0,
	RUN_TEST = 1,  /* device and tunnel key come from `test_in`, the action goes to `test_out` */
	RUN_TRACE = 2, /* like RUN_TEST, with the maps of the real programs, but without changing counters */
};

/* ---- configuration and topology ---- */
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
	__u32 pad;
	__u64 alias_key[2]; /* for the aliases of IPv6 visitors; the same on all nodes */
};

struct iface {
	__u32 vni;
	__be32 addr;
	__be32 mask;
	__u8 mac[6]; /* of the task side; for an uplink, of the device itself */
	__u16 flags; /* enum iface_flag */
	__u32 lidx;
	__u32 next; /* ring of the attachments of one network on this node; 0: no other one */
};

struct ep_key {
	__u32 vni;
	__be32 addr;
};

struct ep {
	__u8 kind; /* enum ep_kind */
	__u8 state;
	__u16 flags;
	__u32 lidx;
	__u32 node;
	__u32 ifindex;
	__u32 svc;
	__be32 addr; /* copy of the key: hash elements may be recycled while a program reads them */
	__u8 mac[6];
	__u16 pad;
	__u32 generation;
};

struct peer {
	__u32 node;
	__u32 ipv6; /* 1: the key is the alias of the node's IPv6 address */
};

struct node {
	__be32 addr; /* outer address to send to */
	__be32 src;  /* own outer address; 0: chosen by the route */
	__u32 uplink; /* device that may get outer packets from the programs; 0: all take the VXLAN device */
	__u32 mtu;   /* longest IP packet in the tunnel without fragments; 0: unknown */
	struct addr6 src6, addr6; /* outer addresses in a swarm by IPv6; `src` and `addr` are then aliases */
};

struct vni {
	__u32 flags; /* enum vni_flag */
	__u32 first; /* an attachment of the network on this node, where a broadcast begins its way round */
	__be32 addr, mask;   /* IPv4 subnet of a dual-stack network */
	struct addr6 prefix; /* IPv6 subnet; zero: none */
};

/* ---- services ---- */
struct svc { /* sel, mg, mgl: base(32) | count(16) | tag(16), one aligned word each */
	__u64 sel; /* VIP slots */
	__u64 mg;  /* Maglev table of the mesh */
	__u64 mgl; /* Maglev table of local backends, used with PORT_LOCAL_PREF; 0 = none */
	__u32 vni;
	__be32 vip;
	__u32 flags; /* enum svc_flag */
	__u32 pad[7];
};

struct be {
	__u32 vni;
	__be32 addr;
	__u32 node;
	__u32 ifindex;
	__u8 mac[6];
	__u8 state; /* enum be_state */
	__u8 kind;  /* enum be_kind */
	__u32 generation;
};

struct port_key {
	__be32 addr; /* 0 = any address of the node */
	__be16 port;
	__u8 proto;
	__u8 pad;
};

struct port {
	__u32 svc;
	__be16 target_port;
	__u16 flags; /* enum port_flag */
};

struct mesh_key {
	__be32 gw_addr;
	__be16 port; /* target port */
	__u8 proto;
	__u8 pad;
};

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
};

struct asker { /* attachment, for answers of the resolver */
	__u32 ifindex;
	__be32 addr;
	__u8 mac[6];
	__u16 pad;
};

struct asked { /* per attachment, reset each second */
	__u32 second;
	__u32 waiting; /* UDP queries without an answer */
	__u32 floods;  /* broadcasts and multicasts for other nodes */
};

struct allow_key { /* longest prefix match: prefixlen includes svc (32 + n) */
	__u32 prefixlen;
	__u32 svc;
	__be32 addr;
};

/* ---- flows ---- */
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

/*
 * Meaning of xaddr:xport / caddr:cport per direction (ct_pair() derives the other half):
 *   VIP_FWD    x = backend                c unused
 *   VIP_REV    x = VIP                    c unused
 *   VIP_FWD in VNI_HOST: a connection of the host's stack with a published port; x, c, be unused
 *   ENTRY_FWD  x = gateway address:port   c = client as the backend sees it
 *   ENTRY_REV, BACK_REV|LOCAL_ENTRY
 *              x = published address:port c = client as it called us
 *   BACK_FWD   x = gateway address:port   c = client as the task sees it
 *   BACK_REV   x unused                   c = client as the entry node sent it; node = entry node
 */
struct ct_val {
	__u32 be;
	__u32 svc;
	__be32 xaddr;
	__be32 caddr;
	__be16 xport;
	__be16 cport;
	__u32 node;
	__u32 ifindex; /* device towards the client */
	__u8 mac[6];   /* next hop towards the client */
	__u16 flags;   /* enum ct_flag */
	__u32 expires; /* seconds, CLOCK_MONOTONIC_COARSE */
	__u32 created;
};

struct frag_key {
	__u32 vni;
	__be32 src;
	__be32 dst;
	__be16 id;
	__u8 proto;
	__u8 is_ipv6; /* as in ct_key */
};

struct frag_val {
	__be16 sport;
	__be16 dport;
	__u32 time;
};

/* ---- sockets ---- */
struct sock_key {
	__u64 cookie;
	__be32 addr;
	__be16 port;
	__u8 proto;
	__u8 pad;
};

struct sock_val {
	__be32 addr;
	__be16 port;
	__u16 pad;
	__u32 svc; /* 0: the resolver */
};

struct subnet {
	__be32 addr;
	__be32 mask;
	__u32 vni;
};

struct netns {
	__u32 n;
	struct subnet subnet[SWN_MAX_SUBNETS];
	__u32 flags;
};

/* ---- connectivity test ---- */
struct probe_header { /* after the Ethernet header; padding follows */
	__u8 kind; /* enum probe_kind */
	__u8 pad[7];
	__u64 nonce; /* random number, read only by the sender */
	__u64 test;  /* number of the test, known to all nodes */
};

struct probe { /* frame that waits for an answer, by nonce */
	__u32 node; /* destination of the frame */
	__u32 pad;
	__u64 answered_ns; /* CLOCK_MONOTONIC; 0 = not yet */
};

/* ---- counters ---- */
struct counter {
	__u64 packets;
	__u64 bytes;
};

struct svc_stat {
	__u64 packets;
	__u64 bytes;
	__u64 flows;
	__u64 refused; /* no backend */
};

struct traffic_key { /* source and destination */
	__u32 vni; /* VNI_HOST: through the task's gateway */
	__be32 src;
	__be32 dst; /* 0: any address outside; SWN_MESH_SELF: clients of published ports */
};

struct traffic {
	__u64 packets; /* estimated, like the bytes */
	__u64 bytes;
	__u64 flows;   /* TCP connections opened by the task */
	__u64 dropped;
	__u32 reason;  /* of the last drop */
	__u32 pad;
};

struct budget { /* per CPU, reset each second */
	__u32 second;
	__u32 replies;
	__u32 probes;
	__u32 copies;
};

/* ---- tests and packet traces only ---- */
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

#endif /* SWN_ABI_H */
