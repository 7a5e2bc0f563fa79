/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/*
 * outcomes.h: follows a TCP connection until its callee has served it or failed, and times a sample of the
 * requests. The callee's node counts the results (port_stats.h). The caller's node, or the entry node, reports
 * them to its agent, which decides about ejections.
 *
 * Each node sees a segment once, after its policy, with the addresses that the callee has on the wire. The state
 * is in arrays without locks, indexed by a hash: a collision or a race loses an observation, and never a packet.
 */
#ifndef SWN_OUTCOMES_H
#define SWN_OUTCOMES_H

#include "lib/csum.h"
#include "lib/ejection.h"
#include "lib/node_health.h"
#include "lib/port_stats.h"

/* A scope is a VNI, or on an entry node this bit and a backend id: gateway addresses repeat on every node. */
#define SCOPE_BACKEND (1u << 31)
/* Time without an answer after which a callee ignores its SYNs: a little less than TCP's first retransmission. */
#define IGNORED_AFTER_MS 900
/* Shortest time between two such reports, so that the retransmissions of one burst count once. */
#define IGNORED_EVERY_MS 100
/* Time after which another callee with the same hash may take the place of one that has not answered. */
#define UNANSWERED_KEPT_MS 10000
/* Reports about one callee in 2^27 ns (134 ms). All outcomes share them, so the sample favours none. */
#define REPORTS_MAX 8
#define REPORTS_SHIFT 27
/* A port starts one measurement in 2^3 ticks of the kernel: 8 to 80 ms. Unlike a clock, ticks need no call. */
#define TIMING_SHIFT 3

enum opening_state { OPENING_ENDED, OPENING_SENT, OPENING_ACCEPTED, OPENING_CALLER_CLOSED };

/* Returns an address and a port as one number. */
static __always_inline __u64 socket_of(__be32 addr, __be16 port)
{
	return (__u64)addr << 16 | port;
}

static __always_inline __u64 scoped_hash(__u32 scope, __u64 value)
{
	return (value + scope * 0xff51afd7ed558ccdull) * 0x9e3779b97f4a7c15ull;
}

/* Returns the bits of a hash that tell the users of one array element apart; never 0. */
static __always_inline __u32 tag_of_hash(__u64 hash)
{
	return hash >> 20 | 1;
}

static __always_inline struct callee *callee_of(__u32 scope, __u64 socket)
{
	struct caches *state = the_caches();

	return state ? &state->callees[scoped_hash(scope, socket) >> (64 - SWN_CALLEE_BITS)] : 0;
}

/* Passes an outcome to the agent. Successes matter only beside failures, so a healthy port reports nothing. */
CHECKED_ONCE int report_outcome(__u32 scope, __u64 socket, __u32 caller, __u32 kind)
{
	__u32 vni = scope & SCOPE_BACKEND ? VNI_HOST : scope;
	__u32 *until = watch_of(vni, socket);
	struct outcome *outcome;
	struct callee *callee;
	__u64 now;

	if (!until || (kind == OUTCOME_SERVED && !*until))
		return 0;
	now = bpf_ktime_get_coarse_ns();
	if (kind != OUTCOME_SERVED)
		*until = now / (1000 * NS_PER_MS) + WATCH_SECONDS;
	callee = callee_of(scope, socket);
	if (!callee || now / (1000 * NS_PER_MS) >= *until)
		return 0;
	if (callee->reports_since != (__u32)(now >> REPORTS_SHIFT)) {
		callee->reports_since = now >> REPORTS_SHIFT;
		callee->reports = 0;
	}
	if (callee->reports >= REPORTS_MAX)
		return 0;
	callee->reports++;
	outcome = bpf_ringbuf_reserve(&outcomes, sizeof(*outcome), 0);
	if (!outcome)
		return 0;
	outcome->time_ns = now;
	outcome->backend_id = scope & SCOPE_BACKEND ? scope ^ SCOPE_BACKEND : 0;
	outcome->vni = vni;
	outcome->addr = socket >> 16;
	outcome->caller = caller;
	outcome->port = socket;
	outcome->kind = kind;
	outcome->pad = 0;
	bpf_ringbuf_submit(outcome, 0);
	return 0;
}

/*
 * Notes a SYN to a task of `node`; returns 1 if that task has long answered none. This needs no retransmission,
 * which impatient callers never send, and single lost packets do not cause it while other SYNs get answers.
 */
CHECKED_ONCE int note_syn(__u32 scope, __u64 socket, __u32 node)
{
	struct callee *callee = callee_of(scope, socket);
	__u32 tag = tag_of_hash(scoped_hash(scope, socket)), now = bpf_ktime_get_coarse_ns() / NS_PER_MS, waited;

	if (!callee)
		return 0;
	waited = now - callee->unanswered_ms;
	if (callee->unanswered != tag) {
		if (!callee->unanswered || waited > UNANSWERED_KEPT_MS) {
			callee->unanswered_ms = now;
			callee->unanswered = tag;
		}
		return 0;
	}
	if (waited < IGNORED_AFTER_MS)
		return 0;
	callee->unanswered_ms = now - IGNORED_AFTER_MS + IGNORED_EVERY_MS;
	return health_of(node) == NODE_ANSWERS; /* otherwise the task is not to blame */
}

static __always_inline void note_syn_answered(__u32 scope, __u64 socket)
{
	struct callee *callee = callee_of(scope, socket);

	if (callee && callee->unanswered == tag_of_hash(scoped_hash(scope, socket)))
		callee->unanswered = 0;
}

/* True once a second for an address, so that a scan of its closed ports does not fill `port_stats`. */
CHECKED_ONCE int may_count_closed_port(__u32 scope, __u32 addr)
{
	struct callee *task = callee_of(scope, socket_of(addr, 0));
	__u32 now = now_s();

	if (!task || task->refused_at == now)
		return 0;
	task->refused_at = now;
	return 1;
}

/* True if a request to this socket of a local task is to be timed. */
static __always_inline int is_timing_due(__u32 scope, __u64 socket)
{
	struct callee *callee = is_served_port(socket) ? callee_of(scope, socket) : 0;
	__u32 now;

	if (!callee)
		return 0;
	now = bpf_jiffies64() >> TIMING_SHIFT;
	if (callee->timed_at == now)
		return 0;
	callee->timed_at = now;
	return 1;
}

/* Handles a segment of the callee of a followed connection; `sender` and `node` as in `follow`. */
static __always_inline void follow_callee(struct opening *o, const struct pkt *p, __u32 scope, __u32 sender, __u32 node)
{
	__u32 state = o->state, kind;
	__be16 port = o->callee;

	if (state == OPENING_SENT && p->tcp & (TCP_SYN | TCP_RST))
		note_syn_answered(scope, o->callee);
	if (p->tcp & TCP_RST) {
		kind = state == OPENING_SENT ? OUTCOME_REFUSED : OUTCOME_RESET;
	} else if (p->tcp & TCP_SYN) {
		if (state == OPENING_SENT && sender)
			count_accepted(sender, port);
		if (state == OPENING_SENT)
			o->state = OPENING_ACCEPTED;
		return;
	} else if (state != OPENING_SENT && (p->data_len || state == OPENING_CALLER_CLOSED)) {
		kind = OUTCOME_SERVED;
		if (sender && p->data_len && o->asked_ns)
			count_response(sender, port, o->asked_ns);
	} else {
		return; /* a callee that closes at once will reset the request */
	}
	o->tag = 0;
	if (state == OPENING_ENDED)
		return;
	if (sender)
		count_outcome(sender, port, kind, kind == OUTCOME_REFUSED && may_count_closed_port(scope, o->callee >> 16));
	if (!node)
		report_outcome(scope, o->callee, o->caller, kind);
}

/* `ends` has the arguments `sender` and `node` of `follow` in its low and high half. */
CHECKED_ONCE int follow_segment(const struct pkt *p, const struct xlate *x, __u32 scope, __u32 ends)
{
	struct caches *state = the_caches();
	__u64 from, to, hash;
	struct opening *o;
	__u32 tag;

	if (!p || !state || is_traced())
		return 0;
	from = x ? socket_of(x->saddr, x->sport) : socket_of(p->src, p->sport);
	to = x ? socket_of(x->daddr, x->dport) : socket_of(p->dst, p->dport);
	hash = scoped_hash(scope, from + to); /* the same in both directions */
	tag = tag_of_hash(hash);
	o = &state->openings[hash >> (64 - SWN_OPENING_BITS)];
	if (is_syn(p)) {
		/* A task that listens only on IPv4 refuses the other half of a caller's connections. */
		*o = (struct opening){ .callee = to, .tag = tag, .caller = p->v6 ? ~p->src : p->src, .state = OPENING_SENT };
		if (((__u16)ends || scope & SCOPE_BACKEND) && note_syn(scope, to, ends >> 16))
			report_outcome(scope, to, o->caller, OUTCOME_IGNORED);
		return 0;
	}
	if (o->tag == tag && o->callee == from) {
		follow_callee(o, p, scope, (__u16)ends, ends >> 16);
		return 0;
	}
	if (p->data_len && !(ends >> 16) && !(p->tcp & (TCP_SYN | TCP_RST))) {
		if (o->tag == tag && o->asked_ns) {
			o->asked_ns = bpf_ktime_get_ns();
		} else if (is_timing_due(scope, to)) {
			if (o->tag != tag)
				*o = (struct opening){ .callee = to, .tag = tag, .state = OPENING_ENDED };
			o->asked_ns = bpf_ktime_get_ns();
		}
	}
	if (o->tag == tag && p->tcp & TCP_RST)
		o->tag = 0;
	else if (o->tag == tag && p->tcp & TCP_FIN && o->state == OPENING_ACCEPTED)
		o->state = OPENING_CALLER_CLOSED;
	return 0;
}

/*
 * Follows a packet that is about to be delivered. `x` is its rewrite towards a backend, or null. `sender` is the
 * endpoint index of a sending task of this node, or 0; `node` is the node that gets the packet.
 */
static __always_inline void follow(const struct pkt *p, const struct xlate *x, __u32 scope, __u32 sender, __u32 node)
{
	if ((p->tcp & (TCP_SYN | TCP_RST | TCP_FIN)) | p->data_len)
		follow_segment(p, x, scope, node << 16 | sender);
}

/* Follows a task's reply to a client of a published port, on the task's node; `v` is the flow's reverse entry. */
static __always_inline void follow_mesh_reply(const struct pkt *p, const struct ct_val *v, __u32 sender)
{
	int is_entry = v->flags & CT_LOCAL_ENTRY;

	follow(p, 0, is_entry ? SCOPE_BACKEND | v->backend_id : VNI_HOST, sender, is_entry ? 0 : v->node);
}

#endif /* SWN_OUTCOMES_H */
