//! Pure: the Rust mirror of the enums of `bpf/abi.h`.

use crate::plain::{EnumLayout, abi_enums};

abi_enums! {
    "reserved_vni" as u32 { VNI_HOST = 0, VNI_MESH_FWD = 1, VNI_MESH_RET = 2, VNI_PROBE = 3, }
    "node_flag" as u32 { NODE_ENCRYPTED = 4096, }
    "iface_flag" as u16 {
        IFACE_GW = 1, IFACE_INTERNAL = 2, IFACE_PUBLISHES = 4, IFACE_UPLINK = 8,
        IFACE_ENCRYPTED = 16, IFACE_LOCAL = 32, IFACE_IPV6 = 64,
    }
    "ep_kind" as u8 { EP_LOCAL = 1, EP_REMOTE = 2, EP_VIP = 3, EP_GATEWAY = 4, EP_GONE = 5, }
    "be_state" as u8 { BE_ACTIVE = 1, BE_DRAINING = 2, BE_DOWN = 3, }
    "be_kind" as u8 { BE_VIP = 1, BE_MESH = 2, }
    "vni_flag" as u32 { VNI_ENCRYPTED = 1, VNI_INTERNAL = 2, }
    "svc_flag" as u32 { SVC_USED = 1, }
    "port_flag" as u16 {
        PORT_LOCAL_PREF = 1, PORT_ALLOWLIST = 2, PORT_OF_HOST = 4, PORT_STICKY = 8,
    }
    "lflag" as u32 { LFLAG_VIP_FLOWS = 1, }
    "ct_dir" as u8 {
        CT_VIP_FWD = 1, CT_VIP_REV = 2, CT_ENTRY_FWD = 3, CT_ENTRY_REV = 4, CT_BACK_FWD = 5,
        CT_BACK_REV = 6,
    }
    "ct_flag" as u16 {
        CT_SEEN_REPLY = 1, CT_FIN_A = 2, CT_FIN_B = 4, CT_RST = 8, CT_HAIRPIN = 16,
        CT_CLIENT_RW = 32, CT_LOCAL_ENTRY = 64, CT_TO_HOST = 128, CT_TO_TASK = 256,
        CT_HAIRPIN_BACK = 512, CT_SAME_HOP = 1024,
    }
    "ct_timeout" as u32 {
        CT_TCP_ESTABLISHED = 21600, CT_TCP_NEW = 60, CT_TCP_CLOSING = 65, CT_OTHER = 120,
        CT_REQUEST = 30, CT_ICMP = 30,
    }
    "probe_kind" as u8 { PROBE_REQUEST = 1, PROBE_WHOLE = 2, PROBE_REPLY = 3, PROBE_CALL = 4, }
    "drop_reason" as u32 {
        DROP_NO_IFACE = 1, DROP_MALFORMED = 2, DROP_ETHERTYPE = 3, DROP_VLAN = 4,
        DROP_IPV6_OFF = 5, DROP_MCAST_BCAST = 6, DROP_SPOOF_MAC = 7, DROP_SPOOF_IP = 8,
        DROP_SPOOF_ARP = 9, DROP_ARP_UNKNOWN = 10, DROP_NO_ENDPOINT = 11,
        DROP_ENDPOINT_GONE = 12, DROP_VIP_NO_BACKEND = 13, DROP_PORT_NO_BACKEND = 14,
        DROP_CT_FULL = 15, DROP_CT_COLLISION = 16, DROP_CT_INVALID = 17,
        DROP_FRAG_NO_FIRST = 18, DROP_VTEP_NO_KEY = 19, DROP_VTEP_PEER = 20,
        DROP_VTEP_VNI = 21, DROP_VTEP_SRC = 22, DROP_VTEP_DST = 23,
        DROP_MESH_NOT_PUBLISHED = 24, DROP_MESH_CLIENT = 25, DROP_GW_ISOLATION = 26,
        DROP_TTL_EXPIRED = 27, DROP_TOO_BIG = 28, DROP_HELPER_FAILED = 29,
        DROP_ICMP_BAD_INNER = 30, DROP_NOT_ALLOWED = 31, DROP_ENCRYPT_REQUIRED = 32,
        DROP_LOOPBACK_SRC = 33, DROP_RESOLVER_ONLY = 35,
        DROP_ASKER_GONE = 36, DROP_PROBE = 37, COUNT_OUTER_FRAG = 38, DROP_ASKER_FLOOD = 39,
        DROP_NOT_FOR_IPV6 = 40,
    }
    "run_mode" as u32 { RUN_REAL = 0, RUN_TEST = 1, RUN_TRACE = 2, }
    "test_action" as u32 {
        ACT_NONE = 0, ACT_PEER = 1, ACT_EGRESS = 2, ACT_INGRESS = 3, ACT_NEIGH = 4,
        ACT_TUNNEL = 5,
    }
}
