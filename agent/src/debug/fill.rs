//! Used parts of the tables that can become full, for metrics and for `swarmnet status`. Caches that
//! replace their oldest entries without harm are left out.

use swarmnet_ebpf::conntrack::{is_open, now_s};
use swarmnet_ebpf::map::{
    AllowSrc, AllowSrc6, Backends, Ct, CtNew, DnsClients, EgressRules, Eps, FlowStats, Ifaces,
    Ipv6Clients, LocalAddrs, LocalAddrs6, MapError, Maps, MeshLocal, PolicyOpen, PolicyRules,
    Ports, ResolvedMap, Routes6, Slots, Svc, TypedMap, Vnis,
};
use swarmnet_ebpf::{abi, shares};

use crate::netlink::sysctl;

/// Name of the table with the counters of `swarmnet flows`.
pub const FLOWS: &str = "flow_counters";
/// Name of netfilter's table of connections.
pub const CONNTRACK: &str = "conntrack";

/// Returns the used part of each table, from 0 to 1; blocks for longer if the tables are large.
///
/// # Errors
/// A map could not be read.
pub fn read(maps: &Maps) -> Result<Vec<(&'static str, f64)>, MapError> {
    let ([tcp, udp], [policy_tcp, policy_udp]) =
        (shares::fill::<Ct>(maps)?, shares::fill::<PolicyOpen>(maps)?);
    let (now, [services, slots]) = (now_s(), services_and_slots(maps)?);
    let mut tables = vec![
        ("addresses", all::<Eps>(maps)?),
        ("allowed_clients", all::<AllowSrc>(maps)?.max(all::<AllowSrc6>(maps)?)),
        ("attachments", all::<DnsClients>(maps)?),
        ("backends", all::<Backends>(maps)?),
        ("devices", all::<Ifaces>(maps)?),
        ("host_addresses", all::<LocalAddrs>(maps)?.max(all::<LocalAddrs6>(maps)?)),
        ("ipv6_routes", all::<Routes6>(maps)?),
        ("networks", all::<Vnis>(maps)?),
        ("published_ports", all::<Ports>(maps)?),
        ("published_tasks", all::<MeshLocal>(maps)?),
        ("policy_rules", all::<PolicyRules>(maps)?),
        ("egress_rules", all::<EgressRules>(maps)?),
        ("resolved_addresses", all::<ResolvedMap>(maps)?),
        (FLOWS, all::<FlowStats>(maps)?),
        ("services", services),
        ("slots", slots),
        ("tcp_connections", tcp),
        ("udp_connections", udp),
        ("new_connections", counted::<CtNew>(maps, |flow| is_open(flow, now))?),
        ("ipv6_connections", all::<Ipv6Clients>(maps)?),
        ("policy_connections", policy_tcp.max(policy_udp)),
    ];
    tables.extend(sysctl::conntrack_fill().map(|ratio| (CONNTRACK, ratio)));
    Ok(tables)
}

fn all<M: TypedMap>(maps: &Maps) -> Result<f64, MapError> {
    counted::<M>(maps, |_| true)
}

fn counted<M: TypedMap>(maps: &Maps, counts: impl Fn(&M::Value) -> bool) -> Result<f64, MapError> {
    let mut used = 0;
    maps.scan::<M>(|_, value| used += u32::from(counts(&value)))?;
    Ok(ratio::<M>(maps, used))
}

fn services_and_slots(maps: &Maps) -> Result<[f64; 2], MapError> {
    let (mut services, mut slots) = (0, 0);
    for service in maps.select::<Svc>(|_, it| it.flags & abi::SVC_USED != 0)?.values() {
        let ranges =
            [service.vip_slots, service.mesh_slots, service.near_slots].map(abi::SlotRange::unpack);
        services += 1;
        slots += ranges.iter().map(|range| u32::from(range.count)).sum::<u32>();
    }
    Ok([ratio::<Svc>(maps, services), ratio::<Slots>(maps, slots)])
}

fn ratio<M: TypedMap>(maps: &Maps, used: u32) -> f64 {
    (f64::from(used) / f64::from(maps.capacity::<M>())).min(1.0)
}
