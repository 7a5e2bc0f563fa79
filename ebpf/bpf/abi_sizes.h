/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* abi_sizes.h: sizes of the types of abi.h, checked at compile time. */
#ifndef SWN_ABI_SIZES_H
#define SWN_ABI_SIZES_H

#include "abi.h"

#define SWN_SIZE(type, bytes) _Static_assert(sizeof(struct type) == (bytes), #type)
SWN_SIZE(conf, 64);
SWN_SIZE(iface, 28);
SWN_SIZE(ep_key, 8);
SWN_SIZE(ep, 36);
SWN_SIZE(peer, 8);
SWN_SIZE(node, 48);
SWN_SIZE(vni, 32);
SWN_SIZE(svc, 64);
SWN_SIZE(be, 28);
SWN_SIZE(port_key, 8);
SWN_SIZE(port, 8);
SWN_SIZE(mesh_key, 8);
SWN_SIZE(mesh_target, 76);
SWN_SIZE(asker, 16);
SWN_SIZE(allow_key, 12);
SWN_SIZE(ct_key, 24);
SWN_SIZE(ct_val, 44);
SWN_SIZE(frag_key, 16);
SWN_SIZE(frag_val, 8);
SWN_SIZE(sock_key, 16);
SWN_SIZE(sock_val, 12);
SWN_SIZE(netns, 104);
SWN_SIZE(probe_header, 24);
SWN_SIZE(probe, 16);
SWN_SIZE(svc_stat, 32);
SWN_SIZE(traffic_key, 12);
SWN_SIZE(traffic, 40);
SWN_SIZE(visitor, 32);
SWN_SIZE(listener, 8);
SWN_SIZE(aliased, 20);
SWN_SIZE(prefix6_key, 24);

#endif /* SWN_ABI_SIZES_H */
