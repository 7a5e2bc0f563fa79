// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0
/* swarmnet.bpf.c: all programs of the data plane in one object: one program per kind of device. */
#include "abi/maps.h"
#include "prog/from_task.h"
#include "prog/from_gw.h"
#include "prog/from_tunnel.h"
#include "prog/from_uplink.h"
#include "prog/to_uplink.h"
#include "prog/from_host.h"
#include "prog/from_loopback.h"
#include "prog/to_loopback.h"
#include "prog/from_dns.h"
#include "prog/queues.h"
#include "prog/socket.h"

/* Makes the compiler describe every enum of bpf/abi in BTF, for the layout test. */
struct abi_enums {
	enum reserved_vni reserved_vni;
	enum node_flag node_flag;
	enum iface_flag iface_flag;
	enum netns_flag netns_flag;
	enum ep_kind ep_kind;
	enum be_state be_state;
	enum be_kind be_kind;
	enum vni_flag vni_flag;
	enum svc_flag svc_flag;
	enum slot_limit slot_limit;
	enum port_flag port_flag;
	enum ban_cache ban_cache;
	enum client_list client_list;
	enum endpoint_flag endpoint_flag;
	enum ct_dir ct_dir;
	enum ct_flag ct_flag;
	enum ct_path ct_path;
	enum netfilter_family netfilter_family;
	enum ct_timeout ct_timeout;
	enum share_rule share_rule;
	enum table_growth table_growth;
	enum policy_bit policy_bit;
	enum policy_limit policy_limit;
	enum policy_mark policy_mark;
	enum policy_peer policy_peer;
	enum flow_side flow_side;
	enum flow_verdict flow_verdict;
	enum flow_total flow_total;
	enum flow_limit flow_limit;
	enum floating_role floating_role;
	enum probe_kind probe_kind;
	enum probe_time probe_time;
	enum injected injected;
	enum node_encryption node_encryption;
	enum tunnel_tos tunnel_tos;
	enum direct_time direct_time;
	enum direct_limit direct_limit;
	enum direct_step direct_step;
	enum direct_result direct_result;
	enum direct_obstacle direct_obstacle;
	enum queue_class queue_class;
	enum queue_limit queue_limit;
	enum outcome_kind outcome_kind;
	enum outcome_limit outcome_limit;
	enum drop_reason drop_reason;
	enum run_mode run_mode;
	enum test_action test_action;
};
volatile const struct abi_enums swn_abi = {};
volatile const struct probe_header swn_probe_header = {}; /* on the wire only */
volatile const struct direct_probe swn_direct_probe = {}; /* on the wire only */
volatile const struct outcome swn_outcome = {}; /* in a ring buffer only */

char _license[] SEC("license") = "GPL";
