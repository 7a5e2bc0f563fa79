/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* ct_state.h: states of a flow, and their timeouts. */
#ifndef SWN_CT_STATE_H
#define SWN_CT_STATE_H

#include "lib/packet.h"

#define CT_ENDS (CT_CLIENT_FIN | CT_SERVER_FIN | CT_RST)
#define CT_STATE (CT_SEEN_REPLY | CT_ENDS)

static __always_inline int ct_is_closed(const struct ct_val *v)
{
	return v->flags & CT_RST || (v->flags & (CT_CLIENT_FIN | CT_SERVER_FIN)) == (CT_CLIENT_FIN | CT_SERVER_FIN);
}

static __always_inline int ct_has_ended(const struct ct_val *v)
{
	return ct_is_closed(v) || v->expires < now_s();
}

static __always_inline __u32 ct_timeout(__u8 proto, __u32 flags, __u32 established)
{
	if (proto == IPPROTO_ICMP)
		return CT_ICMP;
	if (proto != IPPROTO_TCP)
		return CT_OTHER;
	if (flags & CT_RST || (flags & (CT_CLIENT_FIN | CT_SERVER_FIN)) == (CT_CLIENT_FIN | CT_SERVER_FIN))
		return CT_TCP_CLOSING;
	return established ? CT_TCP_ESTABLISHED : CT_TCP_NEW;
}

#endif /* SWN_CT_STATE_H */
