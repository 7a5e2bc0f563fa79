/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * common.h: limits and fixed addresses. This folder defines all that is shared with Rust.
 *
 * src/abi mirrors this folder; tests/layout.rs compares both through BTF. Rules: no implicit
 * padding (keys are compared as bytes), fixed-width integers, no bool; __be32/__be16 are network
 * byte order, everything else is host byte order. `node` is always an index into the map `nodes`; 0
 * is this node.
 */
#ifndef SWN_ABI_COMMON_H
#define SWN_ABI_COMMON_H

#include <linux/types.h>

#define SWN_SIZE(type, bytes) _Static_assert(sizeof(struct type) == (bytes), #type)

/* ---- limits ---- */
#define SWN_MAX_SUBNETS 8
#define SWN_MAX_DROPS 64
#define SWN_CLAIM_TRIES 32
#define SWN_MAX_FLOODED 256 /* attachments of one network on this node that get a broadcast */
#define SWN_MAX_DNS_CLIENTS 8192 /* addresses of DNS clients: one per endpoint */

#define SWN_RECENT_DATAGRAMS 4096
#define SWN_DNS_PORT 53

/* ---- fixed addresses (host byte order; link-local, except Docker's) ---- */
#define SWN_NEXT_HOP 0xa9fe0101u    /* 169.254.1.1, default route of a gateway attachment */
#define SWN_RESOLVER 0xa9fe4d35u    /* 169.254.77.53, the resolver as tasks see it */
#define SWN_DOCKERS 0x7f00000bu     /* 127.0.0.11, Docker's resolver in each container */
#define SWN_MESH_SELF 0xa9fe5701u   /* 169.254.87.1, the mesh for processes of the host */
#define SWN_STAND_IN 0xa9fe5702u    /* 169.254.87.2, for clients that a task could not answer */
#define SWN_DNS_CLIENTS 0xa9fec000u      /* 169.254.192.0/19, + endpoint index: tasks as seen by the resolver */
#define SWN_DNS_CLIENTS_MASK 0xffffe000u
#define SWN_DNS_ON_LINK 0x00002000u /* added to that address if the task has asked inside its subnet */

/* 172.31.240.0: destination of clients in the forward hook. Rules for Docker expect a private address. */
#define SWN_DNAT_ADDR 0xac1ff000u

#define SWN_ETH_PROBE 0x88b5 /* IEEE 802, for local experiments */
#define SWN_ETH_FLOOD 0x88b6 /* for local experiments, too */

struct addr6 {
	__be32 word[4];
};

#endif /* SWN_ABI_COMMON_H */
