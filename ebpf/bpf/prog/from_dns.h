/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0 */
/* from_dns.h: program for answers of the resolver to tasks, out of its namespace (path `dns`). */
#ifndef SWN_FROM_DNS_H
#define SWN_FROM_DNS_H

#include "lib/resolver.h"

SEC("classifier")
int sn_from_dns(struct __sk_buff *skb)
{
	struct pkt p = {};
	struct ether eth;
	int rc;

	start(skb);
	if (load_ether(skb, &eth))
		DROP(DROP_MALFORMED);
	if (eth.proto != bpf_htons(ETH_P_IP))
		DROP(DROP_ETHERTYPE);
	rc = parse(skb, &p);
	if (rc)
		DROP(rc);
	return answer_dns_client(skb, &p);
}

#endif /* SWN_FROM_DNS_H */
