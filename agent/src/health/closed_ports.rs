//! Finds running tasks that do not listen where their clients connect.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;

use swarmnet_ebpf::netns::inside;
use swarmnet_model::diagnostics::applications::ClosedPort;
use swarmnet_model::diagnostics::flows::Flow;
use swarmnet_model::{Protocol, Task};

use crate::dns::ENGINE_RESOLVER;
use crate::netlink::diag_message::TCP;
use crate::netlink::sock_diag::SockDiag;

type Sockets = BTreeSet<(Protocol, SocketAddr)>;

/// Checks tasks, each with its process id, and returns at most one port for each service.
pub(super) fn find(running: &[(Arc<Task>, i64)], failed_calls: &[Flow]) -> Vec<ClosedPort> {
    let mut found = BTreeMap::new();
    for (task, pid) in running {
        let is_refused = |flow: &&Flow| flow.refused > 0 && flow.id.callee == task.service_name;
        let calls: Vec<_> = failed_calls.iter().filter(is_refused).collect();
        let has_clients = !calls.is_empty() || !task.endpoint_spec.ports.is_empty();
        // A task with its own firewall may forward a port without a socket.
        if !has_clients || task.has_net_admin() || found.contains_key(&task.service_id) {
            continue;
        }
        // The process may have ended meanwhile.
        let Ok(sockets) = sockets_of(*pid) else { continue };
        if let Some(closed) = closed_port(task, &calls, &sockets) {
            found.insert(&task.service_id, closed);
        }
    }
    found.into_values().collect()
}

fn closed_port(task: &Task, calls: &[&Flow], sockets: &Sockets) -> Option<ClosedPort> {
    let listeners = |protocol| {
        sockets.iter().filter(move |(own, _)| *own == protocol).map(|(_, address)| *address)
    };
    let is_open = |protocol, port| {
        // Sockets of SCTP are not listed.
        protocol == Protocol::Sctp
            || listeners(protocol).any(|address| {
                address.port() == port && address.is_ipv4() && !address.ip().is_loopback()
            })
    };
    let closed = |protocol, port, caller| ClosedPort {
        task: task.id.clone(),
        port,
        caller,
        listeners: listeners(protocol).collect(),
    };
    // Many images are published with additional ports that their configuration does not use.
    let ports = &task.endpoint_spec.ports;
    if !ports.iter().any(|port| is_open(port.protocol, port.target_port))
        && let Some(first) = ports.first()
    {
        return Some(closed(first.protocol, first.target_port, None));
    }
    let call = calls.iter().find(|call| !is_open(Protocol::Tcp, call.id.port))?;
    Some(closed(Protocol::Tcp, call.id.port, Some(call.id.caller.clone())))
}

fn sockets_of(pid: i64) -> io::Result<Sockets> {
    let namespace = File::open(format!("/proc/{pid}/ns/net"))?;
    let diag = inside(&namespace, SockDiag::open)?;
    // Read first, so that an IPv4 socket that opens meanwhile is not taken for one of IPv6.
    let mut only_ipv6 = BTreeSet::from_iter(diag.tcp_ports()?);
    let mut sockets = Sockets::new();
    for listener in diag.listeners()? {
        let protocol = if listener.protocol == TCP { Protocol::Tcp } else { Protocol::Udp };
        if protocol == Protocol::Tcp {
            only_ipv6.remove(&listener.port);
        }
        if listener.address != ENGINE_RESOLVER {
            sockets.insert((protocol, (listener.address, listener.port).into()));
        }
    }
    sockets.extend(
        only_ipv6.into_iter().map(|port| (Protocol::Tcp, (Ipv6Addr::UNSPECIFIED, port).into())),
    );
    Ok(sockets)
}
