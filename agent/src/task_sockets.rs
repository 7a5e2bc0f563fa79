//! Reads the sockets on which the programs of a task listen.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::Path;

use swarmnet_ebpf::netns::inside;
use swarmnet_model::Protocol;
use swarmnet_model::diagnostics::task_evidence::Listener;

use crate::dns::ENGINE_RESOLVER;
use crate::netlink::diag_message::{TCP, UDP};
use crate::netlink::sock_diag::SockDiag;

pub(crate) fn of_process(pid: i64) -> io::Result<Vec<Listener>> {
    of_namespace(Path::new(&format!("/proc/{pid}/ns/net")))
}

pub(crate) fn of_namespace(path: &Path) -> io::Result<Vec<Listener>> {
    let namespace = File::open(path)?;
    let diag = inside(&namespace, SockDiag::open)?;
    let mut listeners = BTreeSet::new();
    for (protocol, number) in [(Protocol::Tcp, TCP), (Protocol::Udp, UDP)] {
        for address in diag.listening_addresses(number)? {
            if address.ip() != ENGINE_RESOLVER {
                listeners.insert(Listener { protocol, address });
            }
        }
    }
    Ok(Vec::from_iter(listeners))
}
