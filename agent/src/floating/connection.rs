//! Pure: a TCP connection to a floating address, in a form that every node understands.
//!
//! All nodes choose the same backend only as long as the tasks stay the same, and a failed holder
//! usually takes tasks with it. So the next holder needs the choices of the last one.

use std::array::from_fn;

use bytes::Buf as _;
use swarmnet_ebpf::abi::{Be16, Be32, Be128, CT_ENTRY_FWD, CtKey};

use super::desired::NodeKey;
use crate::netlink::diag_message::TCP;
use crate::netlink::link::Mac;

/// Length of a connection in a message.
pub(super) const RECORD_BYTES: usize = 48;

/// Ends of a connection; IPv6 addresses have their aliases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ends {
    pub(super) floating: Be32,
    pub(super) port: Be16,
    pub(super) client: Be32,
    pub(super) client_port: Be16,
}

/// Backend of a connection, and the way back to its client; all zero for a connection that has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) node: NodeKey,
    pub(super) gateway: Be32,
    /// Address and port of the client towards the backend's node.
    pub(super) source: Be32,
    pub(super) source_port: Be16,
    pub(super) next_hop: Mac,
    /// Real address of an IPv6 client.
    pub(super) client6: Be128,
}

impl Ends {
    pub(super) fn of(key: &CtKey) -> Self {
        Self { floating: key.dst, port: key.dport, client: key.src, client_port: key.sport }
    }

    /// Returns the key of the flow on its entry node.
    pub(super) fn key(self) -> CtKey {
        let Self { floating: dst, port: dport, client: src, client_port: sport } = self;
        CtKey { src, dst, sport, dport, proto: TCP, dir: CT_ENTRY_FWD, ..CtKey::default() }
    }
}

pub(super) fn encode(ends: &Ends, route: &Route) -> Vec<u8> {
    let addresses = [ends.floating, ends.client, route.node, route.gateway, route.source];
    let ports = [ends.port, ends.client_port, route.source_port];
    let addresses = addresses.map(|address| address.addr().octets()).concat();
    let ports = ports.map(|port| port.port().to_be_bytes()).concat();
    [&addresses[..], &ports, &route.next_hop, &route.client6.addr().octets()].concat()
}

pub(super) fn decode(mut record: &[u8]) -> Option<(Ends, Route)> {
    if record.len() != RECORD_BYTES {
        return None;
    }
    let [floating, client, node, gateway, source] = from_fn(|_| Be32::new(record.get_u32().into()));
    let [port, client_port, source_port] = from_fn(|_| Be16::new(record.get_u16()));
    let next_hop = from_fn(|_| record.get_u8());
    let client6 = Be128::new(record.get_u128().into());
    Some((
        Ends { floating, port, client, client_port },
        Route { node, gateway, source, source_port, next_hop, client6 },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_whole_or_not_at_all() {
        let record: Vec<u8> = (1..).take(RECORD_BYTES).collect();
        let (ends, route) = decode(&record).unwrap();
        assert_eq!(encode(&ends, &route), record);
        assert!((0..RECORD_BYTES).all(|length| decode(&record[..length]).is_none()));
    }
}
