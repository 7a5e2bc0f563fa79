/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* outcomes.h: layouts for the outcomes of connections, and for ejections; the rules of common.h hold. */
#ifndef SWN_ABI_OUTCOMES_H
#define SWN_ABI_OUTCOMES_H

#include "abi/common.h"

enum outcome_kind {
	OUTCOME_SERVED = 0,  /* the task has sent data, or has closed after its caller */
	OUTCOME_REFUSED = 1, /* it has answered the SYN with a reset */
	OUTCOME_RESET = 2,   /* it has accepted the connection, and reset it before any data */
	OUTCOME_IGNORED = 3, /* it has answered no SYN of this node for a while */
};

enum outcome_limit {
	WATCH_SECONDS = 30,      /* after a failure at a port, successes are reported and ejections apply */
	RESPONSE_PERIOD = 15,    /* seconds of each element of `recent` */
	RESPONSE_BUCKETS = 16,   /* each has twice the bound of the one before, and the last has none */
	RESPONSE_FIRST_US = 250, /* bound of the first bucket */
};

struct outcome { /* of a connection that a task or a client of this node has opened */
	__u64 time_ns; /* CLOCK_MONOTONIC_COARSE */
	__u32 backend_id; /* in the routing mesh; 0 on an overlay */
	__u32 vni;
	__be32 addr;
	__u32 caller; /* differs between addresses and IP versions */
	__be16 port;
	__u16 kind; /* enum outcome_kind */
	__u32 pad;
};
SWN_SIZE(outcome, 32);

struct ejection_key {
	__u32 backend_id;
	__be16 port; /* of the task */
	__u16 pad;
};
SWN_SIZE(ejection_key, 8);

struct ejection { /* times are seconds, CLOCK_MONOTONIC_COARSE */
	__u32 since;
	__u32 until;
	__u32 next_trial; /* from then on, the backend may get one connection */
	__u16 pause;      /* between two trials */
	__u16 reason;     /* enum outcome_kind */
};
SWN_SIZE(ejection, 16);

struct port_stat_key {
	__u32 task; /* as in struct identity */
	__be16 port;
	__u16 pad;
};
SWN_SIZE(port_stat_key, 8);

struct response_histogram {
	__u64 sum_us;
	__u32 period; /* in `recent`: the second divided by RESPONSE_PERIOD */
	__u32 pad;
	__u32 buckets[RESPONSE_BUCKETS];
};
SWN_SIZE(response_histogram, 80);

struct port_stat { /* TCP port of a task of this node */
	__u64 accepted;
	__u64 refused;
	__u64 reset;
	__u32 served_at; /* seconds, CLOCK_MONOTONIC_COARSE; 0: never */
	__u32 failed_at;
	__u32 failures_in_row;
	__u32 pad;
	struct response_histogram total;
	struct response_histogram recent[2]; /* even and odd periods */
};
SWN_SIZE(port_stat, 280);

#endif /* SWN_ABI_OUTCOMES_H */
