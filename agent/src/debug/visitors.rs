//! IPv6 visitors that this node has served, with the aliases that tasks see.

use std::collections::BTreeMap;
use std::net::IpAddr;

use swarmnet_ebpf::abi::{Be32, Be128, CT_ENTRY_FWD, CT_HAS_ACK};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{Aliases, Ct, CtNew, Visitors, VisitorsNew};
use swarmnet_model::diagnostics::look::Visitor;

use super::DebugError;
use super::evidence::Evidence;

/// Returns the visitors with this alias or IPv6 address.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub fn of(evidence: &Evidence, wanted: IpAddr) -> Result<Vec<Visitor>, DebugError> {
    let maps = &evidence.maps;
    let is_wanted = |alias: Be32, addr: Be128| wanted == alias.addr() || wanted == addr.addr();
    let mut last_start: BTreeMap<_, Option<u32>> = BTreeMap::new();
    for (alias, last) in maps.entries::<Aliases>()? {
        if is_wanted(alias, last.addr) {
            last_start.insert((alias, last.addr), Some(last.time));
        }
    }
    // Single datagrams establish no flow, and an old connection may have lost its place in `aliases`.
    let flows = maps.entries::<VisitorsNew>()?.into_iter().chain(maps.entries::<Visitors>()?);
    let flows = flows.filter(|(key, _)| key.dir == CT_ENTRY_FWD);
    for (key, visitor) in flows.filter(|(key, visitor)| is_wanted(key.src, visitor.src)) {
        let flow = maps.get::<Ct>(&key)?.or(maps.get::<CtNew>(&key)?);
        let last = last_start.entry((key.src, visitor.src)).or_default();
        *last = flow
            .filter(|flow| flow.flags & CT_HAS_ACK == 0)
            .map(|flow| flow.created_or_ack)
            .max(*last);
    }
    let visitor = |((alias, addr), start): ((Be32, Be128), Option<u32>)| Visitor {
        alias: alias.addr(),
        address: addr.addr(),
        seconds_ago: start.map(|start| now_s().saturating_sub(start)),
    };
    Ok(last_start.into_iter().map(visitor).collect())
}
