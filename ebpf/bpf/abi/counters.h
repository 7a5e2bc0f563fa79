/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* counters.h: layouts for drop reasons, counters and rate limits; the rules of common.h hold. */
#ifndef SWN_ABI_COUNTERS_H
#define SWN_ABI_COUNTERS_H

#include "abi/common.h"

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
	DROP_POLICY = 41,
	DROP_NO_ROUTER = 42,
	DROP_BANNED = 43,
	DROP_HOST_PROBE = 44,
	DROP_PRIVATE_PORT = 45,
};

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
SWN_SIZE(svc_stat, 32);

struct traffic_key { /* source and destination */
	__u32 vni; /* VNI_HOST: through the task's gateway; VNI_MESH_FWD: see `add_private_refusal` */
	__be32 src;
	__be32 dst; /* 0: any address outside; SWN_MESH_SELF: clients of published ports */
};
SWN_SIZE(traffic_key, 12);

struct traffic {
	__u64 packets; /* estimated, like the bytes */
	__u64 bytes;
	__u64 flows;   /* TCP connections opened by the task */
	__u64 dropped;
	__u32 reason;  /* of the last drop */
	__u32 refusals;   /* refused connections and datagrams; with SWN_MESH_SELF, by the task */
	__u32 refused_at; /* seconds, CLOCK_MONOTONIC_COARSE */
	__u32 pad;
};
SWN_SIZE(traffic, 48);

struct budget { /* per CPU, reset each second */
	__u32 second;
	__u32 replies;
	__u32 probes;
	__u32 copies;
	__u32 new_paths;
	__u32 path_steps;
	__u64 random; /* state of `sample_random`; not reset */
};

#endif /* SWN_ABI_COUNTERS_H */
