//! IPv6 clients that this node has served, with the aliases that tasks see.

use std::collections::BTreeMap;
use std::net::IpAddr;

use swarmnet_ebpf::abi::{Be32, Be128, CT_ENTRY_FWD, CT_OTHER, CT_TCP_NEW, CT_UNCONFIRMED};
use swarmnet_ebpf::alias::is_client6_alias;
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{Aliases, Ct, CtNew, Ipv6Clients, Ipv6ClientsNew};
use swarmnet_model::diagnostics::query::Ipv6Client;

use super::DebugError;
use super::evidence::Evidence;
use crate::netlink::diag_message::TCP;

/// Returns the clients with this alias or IPv6 address.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub fn of(evidence: &Evidence, wanted: IpAddr) -> Result<Vec<Ipv6Client>, DebugError> {
    let maps = &evidence.maps;
    let is_wanted = |alias: Be32, addr: Be128| wanted == alias.addr() || wanted == addr.addr();
    let mut last_start: BTreeMap<_, Option<u32>> = BTreeMap::new();
    for (alias, last) in maps.entries::<Aliases>()? {
        if is_client6_alias(alias.addr()) && is_wanted(alias, last.addr) {
            last_start.insert((alias, last.addr), Some(last.time));
        }
    }
    // Single datagrams establish no flow, and an old connection may have lost its place in `aliases`.
    let flows = maps.entries::<Ipv6ClientsNew>()?.into_iter().chain(maps.entries::<Ipv6Clients>()?);
    let flows = flows.filter(|(key, _)| key.dir == CT_ENTRY_FWD);
    for (key, client6) in flows.filter(|(key, client6)| is_wanted(key.src, client6.src)) {
        let flow = maps.get::<Ct>(&key)?.or(maps.get::<CtNew>(&key)?);
        let last = last_start.entry((key.src, client6.src)).or_default();
        let timeout = if key.proto == TCP { CT_TCP_NEW } else { CT_OTHER };
        let unconfirmed = flow.filter(|flow| flow.flags & CT_UNCONFIRMED != 0);
        *last = unconfirmed.map(|flow| flow.expires.saturating_sub(timeout)).max(*last);
    }
    let client6 = |((alias, addr), start): ((Be32, Be128), Option<u32>)| Ipv6Client {
        alias: alias.addr(),
        address: addr.addr(),
        seconds_ago: start.map(|start| now_s().saturating_sub(start)),
    };
    Ok(last_start.into_iter().map(client6).collect())
}
