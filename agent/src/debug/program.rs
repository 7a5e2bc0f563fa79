//! Finds out from `/proc` whether a program in a container listens on a port.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// State of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";
/// Loopback addresses 127.0.0.1, ::1 and ::ffff:127.0.0.1, as the kernel writes them in
/// `/proc/net/tcp` and `tcp6`.
const LOOPBACK: [&str; 3] =
    ["0100007F", "00000000000000000000000001000000", "0000000000000000FFFF00000100007F"];

/// Clients that can connect to a TCP port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PortAccess {
    Everyone,
    /// Only the container itself: the program listens on a loopback address.
    LoopbackOnly,
    Closed,
}

/// Returns the clients that can connect to a port in a sandbox; `None` if no process runs there.
pub(super) fn served(sandbox: &Path, port: u16) -> Option<PortAccess> {
    let process = process_in(sandbox)?;
    let read = |table: &str| fs::read_to_string(process.join("net").join(table)).ok();
    Some(judge(&[read("tcp"), read("tcp6")].into_iter().flatten().collect::<String>(), port))
}

/// Returns a process in the network namespace of a sandbox.
fn process_in(sandbox: &Path) -> Option<PathBuf> {
    let namespace = fs::metadata(sandbox).ok()?.ino();
    let mut processes = fs::read_dir("/proc").ok()?.flatten().map(|process| process.path());
    processes.find(|process| {
        fs::metadata(process.join("ns/net")).is_ok_and(|found| found.ino() == namespace)
    })
}

fn judge(tables: &str, port: u16) -> PortAccess {
    let listens = tables.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (addr, own) = fields.get(1)?.rsplit_once(':')?;
        let is_it = *fields.get(3)? == LISTENING && u16::from_str_radix(own, 16) == Ok(port);
        is_it.then_some(addr)
    });
    listens.fold(PortAccess::Closed, |served, addr| match LOOPBACK.contains(&addr) {
        true if served == PortAccess::Closed => PortAccess::LoopbackOnly,
        true => served,
        false => PortAccess::Everyone,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_listener_serves_no_remote_client() {
        let table = "\
  sl  local_address rem_address   st
   0: 0100007F:1F90 00000000:0000 0A
   1: 00000000:0050 00000000:0000 0A
   2: 0A14140A:0051 3214140A:C350 01
";
        let served = |port| judge(table, port);
        assert_eq!(served(8080), PortAccess::LoopbackOnly);
        assert_eq!(served(80), PortAccess::Everyone);
        assert_eq!(served(81), PortAccess::Closed);
    }
}
