//! Counters on the switch that show how the packets of tasks travel to and from one node.
//!
//! With direct routing, the start of a transfer and some steps of the probes still use the tunnel. So the bytes in
//! long packets of tasks decide on the way, and probes are recognized by their VNI or their TTL.

use swarmnet_model::defaults::GATEWAY_POOL;

use crate::lab::Lab;

/// The overlay networks of the cases must be inside these ranges.
const OVERLAYS: &str = "10.77.0.0/16";
const OVERLAYS6: &str = "fd77::/16";
const PROBE_VNI: u32 = 3;
const PROBE_TTL: u8 = 1;
/// Length above which a packet counts as long, in bytes.
const SHORT_MAX: u32 = 400;
/// Least number of direct bytes for each byte in the tunnel, in traffic that counts as direct.
const DIRECT_PER_TUNNEL_MIN: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    Direct,
    Tunnel,
}

/// Traffic in both directions.
#[derive(Debug)]
pub(crate) struct Counts {
    /// Bytes in long packets of tasks inside VXLAN.
    pub(crate) tunnel: u64,
    /// Bytes in long packets of tasks without VXLAN.
    pub(crate) direct: u64,
    /// All packets with a task's address in their outer header, including probes.
    pub(crate) task_address: u64,
    /// Segments with SYN among them.
    pub(crate) syn: u64,
}

impl Counts {
    /// Returns `Direct` if most bytes were direct, and `Tunnel` if all took the tunnel.
    pub(crate) fn way(&self) -> Option<Way> {
        match (self.direct, self.tunnel) {
            (direct, tunnel) if direct > DIRECT_PER_TUNNEL_MIN * tunnel => Some(Way::Direct),
            (0, 1..) => Some(Way::Tunnel),
            _ => None,
        }
    }
}

/// Counters on all ports of a host. They are removed with the value.
pub(crate) struct PortCounters<'a> {
    lab: &'a Lab,
    table: String,
}

impl<'a> PortCounters<'a> {
    pub(crate) fn add(lab: &'a Lab, host: &str) -> Self {
        let table = format!("table bridge count_{host}");
        let with_task_address = rules_for_task_addresses("goto of_task");
        // The priority puts the counters before the filters of the lab and of the cases.
        lab.switch_nft(&format!(
            "{table} {{
                counter tunnel {{}}
                counter direct {{}}
                counter task_address {{}}
                counter syn {{}}
                chain of_task {{
                    counter name task_address
                    ip ttl {PROBE_TTL} return
                    ip6 hoplimit {PROBE_TTL} return
                    tcp flags & syn == syn counter name syn
                    meta length > {SHORT_MAX} counter name direct
                }}
                chain frames {{
                    {with_task_address}
                    udp dport 4789 @th,96,24 != {PROBE_VNI} meta length > {SHORT_MAX} counter name tunnel
                }}
                chain sent {{
                    type filter hook prerouting priority -300; iifname \"{host}*\" jump frames
                }}
                chain received {{
                    type filter hook postrouting priority -300; oifname \"{host}*\" jump frames
                }}
            }}"
        ));
        Self { lab, table }
    }

    /// Returns the counts since the last call, and starts again at zero.
    pub(crate) fn take(&self) -> Counts {
        let listing = self.lab.switch_nft(&format!("reset counters {}", self.table));
        let words: Vec<&str> = listing.split_whitespace().collect();
        let count = |name: &str, unit: &str| -> u64 {
            let start = words.windows(2).position(|pair| pair == ["counter", name]);
            let mut rest = words[start.expect(&listing)..].iter().skip_while(|word| **word != unit);
            rest.nth(1).expect(&listing).parse().unwrap()
        };
        Counts {
            tunnel: count("tunnel", "bytes"),
            direct: count("direct", "bytes"),
            task_address: count("task_address", "packets"),
            syn: count("syn", "packets"),
        }
    }

    pub(crate) fn during(&self, traffic: impl FnOnce()) -> Counts {
        self.take();
        traffic();
        self.take()
    }
}

impl Drop for PortCounters<'_> {
    fn drop(&mut self) {
        // This fails if the lab is already down.
        self.lab.on_switch(&["nft", &format!("delete {}", self.table)]);
    }
}

/// Returns nft rules that apply a verdict to the packets with a task's address in their outer header.
pub(crate) fn rules_for_task_addresses(verdict: &str) -> String {
    let ranges = format!("{{ {OVERLAYS}, {GATEWAY_POOL} }}");
    format!(
        "ip saddr {ranges} {verdict}; ip daddr {ranges} {verdict}; ip6 saddr {OVERLAYS6} {verdict};"
    )
}
