//! Flow tables: pairs the two entries of a flow, and removes expired flows.
//!
//! A flow has two entries, one per direction ([`pair_of`]). The BPF programs refresh both, so a
//! flow has ended when both entries have expired; the LRU may have evicted one of them. Times are
//! seconds of `CLOCK_MONOTONIC_COARSE`.

use std::collections::BTreeMap;

use crate::abi::{
    CT_BACK_FWD, CT_BACK_REV, CT_CLIENT_FIN, CT_ENTRY_FWD, CT_ENTRY_REV, CT_HAIRPIN,
    CT_LOCAL_ENTRY, CT_RST, CT_SERVER_FIN, CT_VIP_FWD, CT_VIP_REV, CtKey, CtValue, EP_LOCAL, EpKey,
    POLICY_HAS_TIMEOUT, PolicyCtKey, PolicyCtValue, PolicyOpenValue,
};
use crate::map::{
    Ct, CtNew, DnsClients, EpPolicies, Eps, Ipv6Clients, Ipv6ClientsNew, MapError, Maps, PolicyCt,
    PolicyOpen,
};
use crate::shares::{TCP, recount};

/// Time that an entry stays after it has expired, because a BPF program may be refreshing it right
/// now.
pub const MARGIN_S: u32 = 10;

/// Result of one [`collect`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SweepResult {
    /// Entries seen.
    pub entries: usize,
    /// Entries removed.
    pub removed: usize,
}

/// Returns the present time of the clock for `expires`.
#[must_use]
pub fn now_s() -> u32 {
    let clock = nix::time::ClockId::CLOCK_MONOTONIC_COARSE;
    let seconds = nix::time::clock_gettime(clock).map_or(0, |time| time.tv_sec());
    u32::try_from(seconds).unwrap_or(u32::MAX)
}

/// Returns the key of the flow's other entry, like `ct_pair` in `ct_entry.h`.
#[must_use]
pub fn pair_of(key: &CtKey, value: &CtValue) -> Option<CtKey> {
    // Key of a reply: from the rewritten destination to the client.
    let reply = |dir, node, client: (_, _)| CtKey {
        vni: key.vni,
        node,
        src: value.new_server_addr,
        dst: client.0,
        sport: value.new_server_port,
        dport: client.1,
        proto: key.proto,
        dir,
        is_ipv6: key.is_ipv6,
    };
    let call = |dir, node, server: (_, _)| CtKey {
        vni: key.vni,
        node,
        src: value.new_client_addr,
        dst: server.0,
        sport: value.new_client_port,
        dport: server.1,
        proto: key.proto,
        dir,
        is_ipv6: key.is_ipv6,
    };
    Some(match key.dir {
        _ if value.flags & CT_HAIRPIN != 0 => CtKey { sport: key.dport, dport: key.sport, ..*key },
        CT_VIP_FWD => CtKey { sport: key.dport, ..reply(CT_VIP_REV, 0, (key.src, key.sport)) },
        CT_VIP_REV => CtKey {
            src: key.dst,
            dst: value.new_server_addr,
            sport: key.dport,
            dport: key.sport,
            dir: CT_VIP_FWD,
            ..*key
        },
        CT_ENTRY_FWD => {
            let dir = if value.node == 0 { CT_BACK_REV } else { CT_ENTRY_REV };
            reply(dir, value.node, (value.new_client_addr, value.new_client_port))
        }
        CT_BACK_FWD => reply(CT_BACK_REV, 0, (value.new_client_addr, value.new_client_port)),
        CT_BACK_REV if value.flags & CT_LOCAL_ENTRY == 0 => {
            call(CT_BACK_FWD, value.node, (key.src, key.sport))
        }
        CT_BACK_REV | CT_ENTRY_REV => {
            call(CT_ENTRY_FWD, 0, (value.new_server_addr, value.new_server_port))
        }
        _ => return None,
    })
}

/// Returns the entries of all flows, established or not.
///
/// # Errors
/// A map could not be read.
pub fn dump(maps: &Maps) -> Result<BTreeMap<CtKey, CtValue>, MapError> {
    let mut flows = maps.entries::<CtNew>()?;
    flows.extend(maps.entries::<Ct>()?);
    Ok(flows)
}

/// Adds the entry of an established flow; to `ct_new` if there is no other room, as the programs do.
///
/// # Errors
/// A map could not be written.
pub fn add(maps: &Maps, key: &CtKey, value: &CtValue) -> Result<(), MapError> {
    match maps.set::<Ct>(key, value) {
        Err(MapError::Full { .. }) => maps.set::<CtNew>(key, value),
        added => added,
    }
}

/// True unless the flow has ended or has expired at `now_s`.
#[must_use]
pub const fn is_open(value: &CtValue, now_s: u32) -> bool {
    const BOTH: u16 = CT_CLIENT_FIN | CT_SERVER_FIN;
    value.expires >= now_s && value.flags & CT_RST == 0 && value.flags & BOTH != BOTH
}

/// Returns the keys that may be removed at `now_s`: expired entries whose other entry has expired
/// or is absent.
#[must_use]
pub fn expired(flows: &BTreeMap<CtKey, CtValue>, now_s: u32) -> Vec<CtKey> {
    let over = |value: &CtValue| is_over(value.expires, now_s);
    let other = |key: &CtKey, value: &CtValue| pair_of(key, value).and_then(|k| flows.get(&k));
    flows
        .iter()
        .filter(|(key, value)| over(value) && other(key, value).is_none_or(over))
        .map(|(key, _)| *key)
        .collect()
}

const fn is_over(expires: u32, now_s: u32) -> bool {
    expires.saturating_add(MARGIN_S) < now_s
}

/// Removes the connections that have expired at `now_s` from the tables that never evict. The other
/// tables need no removal: new entries replace the oldest ones.
///
/// An expired TCP connection moves to the table that evicts. It may only have been silent for longer
/// than its timeout, and then continues as long as no other connection has needed its place.
///
/// # Errors
/// A map could not be read or written; entries that were removed before the error stay removed.
pub fn collect(maps: &Maps, now_s: u32) -> Result<SweepResult, MapError> {
    let flows = collect_flows(maps, now_s)?;
    let clients = collect_ipv6_clients(maps)?;
    let connections = collect_policy_connections(maps, now_s)?;
    Ok(SweepResult {
        entries: flows.entries + connections.entries,
        removed: flows.removed + clients + connections.removed,
    })
}

fn collect_flows(maps: &Maps, now_s: u32) -> Result<SweepResult, MapError> {
    let flows = maps.entries::<Ct>()?;
    let mut removed = 0;
    for key in expired(&flows, now_s) {
        // A packet may have refreshed the entry since, because reading a large table takes a while.
        let Some(flow) = maps.get::<Ct>(&key)?.filter(|flow| is_over(flow.expires, now_s)) else {
            continue;
        };
        // This also replaces the flow's first copy, which would look established for hours.
        if key.proto == TCP {
            maps.set::<CtNew>(&key, &flow)?;
        }
        removed += usize::from(maps.delete::<Ct>(&key)?);
    }
    recount::<Ct>(maps)?;
    Ok(SweepResult { entries: flows.len(), removed })
}

/// Lets the addresses of IPv6 clients follow their flows out of `ct_open`, and returns their number.
fn collect_ipv6_clients(maps: &Maps) -> Result<usize, MapError> {
    let mut removed = 0;
    for (key, client) in maps.entries::<Ipv6Clients>()? {
        if maps.get::<Ct>(&key)?.is_some() {
            continue;
        }
        // The programs remove the entry themselves when another client gets the key.
        if key.proto == TCP && maps.get::<Ipv6Clients>(&key)? == Some(client) {
            maps.set::<Ipv6ClientsNew>(&key, &client)?;
        }
        removed += usize::from(maps.delete::<Ipv6Clients>(&key)?);
    }
    Ok(removed)
}

fn collect_policy_connections(maps: &Maps, now_s: u32) -> Result<SweepResult, MapError> {
    let open = maps.entries::<PolicyOpen>()?;
    let mut removed = 0;
    for (key, connection) in &open {
        let has_ended = if key.proto == TCP {
            !has_both_tasks(maps, key)? || release_silent(maps, key, connection, now_s)?
        } else {
            connection.expires < now_s
        };
        removed += usize::from(has_ended && maps.delete::<PolicyOpen>(key)?);
    }
    recount::<PolicyOpen>(maps)?;
    Ok(SweepResult { entries: open.len(), removed })
}

/// Returns true if a TCP connection has expired, after making sure that `policy_ct` knows its direction.
fn release_silent(
    maps: &Maps,
    key: &PolicyCtKey,
    connection: &PolicyOpenValue,
    now_s: u32,
) -> Result<bool, MapError> {
    let has_expired = |open: &PolicyOpenValue| is_over(open.expires & !POLICY_HAS_TIMEOUT, now_s);
    if !has_expired(connection) || !maps.get::<PolicyOpen>(key)?.as_ref().is_some_and(has_expired) {
        return Ok(false);
    }
    if maps.get::<PolicyCt>(key)?.is_none() {
        let direction = PolicyCtValue { side: connection.side, ..PolicyCtValue::default() };
        maps.set::<PolicyCt>(key, &direction)?;
    }
    Ok(true)
}

/// True while the endpoints of a connection on an overlay belong to the same tasks.
fn has_both_tasks(maps: &Maps, key: &PolicyCtKey) -> Result<bool, MapError> {
    let identity = |endpoint_index: u32| {
        Ok(maps.get::<EpPolicies>(&endpoint_index)?.unwrap_or_default().identity)
    };
    let own = identity(key.endpoint_index.into())?;
    let Some(peer) = maps.get::<Eps>(&EpKey { vni: own.vni, addr: key.peer })? else {
        return Ok(false);
    };
    let peer = if peer.kind == EP_LOCAL { identity(peer.endpoint_index)? } else { peer.identity };
    Ok((own.task, peer.task) == (key.task, key.peer_task)
        && maps.get::<DnsClients>(&key.endpoint_index.into())?.is_some())
}

/// Removes all TCP flows with this port as source or destination.
///
/// # Errors
/// The map could not be read or written; entries that were removed before the error stay removed.
pub fn forget_port(maps: &Maps, port: u16) -> Result<(), MapError> {
    let flows = dump(maps)?;
    let is_it =
        |key: &CtKey| key.proto == TCP && [key.sport.port(), key.dport.port()].contains(&port);
    for (key, value) in flows.iter().filter(|(key, _)| is_it(key)) {
        for key in [Some(*key), pair_of(key, value)].into_iter().flatten() {
            maps.delete::<Ct>(&key)?;
            maps.delete::<CtNew>(&key)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::abi::{Be16, Be32};
    use crate::memory::MemoryMaps;

    fn ip(last: u8) -> Be32 {
        Be32::new(Ipv4Addr::new(10, 0, 0, last))
    }

    fn entry_flow(expires: u32) -> [(CtKey, CtValue); 2] {
        let forward = CtKey {
            src: ip(50),
            sport: Be16::new(4000),
            dst: ip(100),
            dport: Be16::new(30000),
            proto: 6,
            dir: CT_ENTRY_FWD,
            ..CtKey::default()
        };
        let value = CtValue {
            new_server_addr: ip(9),
            new_server_port: Be16::new(80),
            new_client_addr: ip(50),
            new_client_port: Be16::new(4000),
            node: 3,
            expires,
            ..CtValue::default()
        };
        let back = pair_of(&forward, &value).unwrap();
        let back_value =
            CtValue { new_server_addr: forward.dst, new_server_port: forward.dport, ..value };
        [(forward, value), (back, back_value)]
    }

    #[test]
    fn each_half_names_the_other() {
        let [(forward, value), (back, back_value)] = entry_flow(0);
        assert_eq!(
            (back.dir, back.node, back.src, back.sport),
            (CT_ENTRY_REV, 3, ip(9), Be16::new(80))
        );
        assert_eq!(pair_of(&back, &back_value), Some(forward));
        let vip = CtKey { vni: 4096, dir: CT_VIP_FWD, ..forward };
        let vip_value = CtValue { new_server_addr: ip(7), ..CtValue::default() };
        let reverse = pair_of(&vip, &vip_value).unwrap();
        assert_eq!((reverse.src, reverse.sport, reverse.dst), (ip(7), vip.dport, vip.src));
        let reverse_value = CtValue { new_server_addr: vip.dst, ..CtValue::default() };
        assert_eq!(pair_of(&reverse, &reverse_value), Some(vip));
        assert_eq!(pair_of(&CtKey::default(), &value), None);
    }

    #[test]
    fn a_flow_goes_only_when_both_halves_have_expired() {
        let mut flows = BTreeMap::from(entry_flow(100));
        assert_eq!(expired(&flows, 110), []);
        assert_eq!(expired(&flows, 111).len(), 2);
        let last = *flows.keys().last().unwrap();
        flows.get_mut(&last).unwrap().expires = 500;
        assert_eq!(expired(&flows, 111), []);
    }

    #[test]
    fn the_halves_of_a_hairpin_name_each_other() {
        let call = CtKey {
            vni: 4096,
            src: ip(3),
            sport: Be16::new(4000),
            dst: ip(2),
            dport: Be16::new(80),
            proto: 6,
            dir: CT_VIP_FWD,
            ..CtKey::default()
        };
        let value = CtValue { new_server_addr: ip(3), flags: CT_HAIRPIN, ..CtValue::default() };
        let reply = pair_of(&call, &value).unwrap();
        assert_eq!((reply.src, reply.sport, reply.dport), (ip(3), call.dport, call.sport));
        assert_eq!(pair_of(&reply, &value), Some(call));
    }

    #[test]
    fn a_sweep_removes_expired_flows_with_their_pairs_only() {
        let maps = MemoryMaps::new().maps();
        let vip = |port, expires| {
            let key = CtKey {
                vni: 4096,
                src: ip(3),
                sport: Be16::new(port),
                dst: ip(2),
                dir: CT_VIP_FWD,
                ..CtKey::default()
            };
            (key, CtValue { new_server_addr: ip(4), expires, ..CtValue::default() })
        };
        for (key, value) in [vip(1, 100), vip(2, 500)] {
            let reply = CtValue { new_server_addr: key.dst, ..value };
            maps.set::<Ct>(&key, &value).unwrap();
            maps.set::<Ct>(&pair_of(&key, &value).unwrap(), &reply).unwrap();
        }
        assert_eq!(collect(&maps, 200).unwrap(), SweepResult { entries: 4, removed: 2 });
        let left: Vec<_> = dump(&maps).unwrap().into_values().map(|v| v.expires).collect();
        assert_eq!(left, [500, 500]);
        assert_eq!(collect(&maps, 200).unwrap(), SweepResult { entries: 2, removed: 0 });
    }
}
