//! Finds listening sockets and the programs that own them in `/proc`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use swarmnet_model::Protocol;

use super::port_owners::{OF_CONTAINERS, Program};

/// State of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// Parts of the cgroup path of a process in a container or in a login session.
const PASSING_GROUPS: [&str; 5] = ["user.slice", "docker-", "docker/", "libpod", "kubepods"];

/// Returns name and process id of the program that serves a port of this host, if `/proc` shows it.
pub fn find(protocol: Protocol, port: u16) -> Option<String> {
    let socket =
        tables_beside("self", protocol).iter().find_map(|it| socket(it, protocol, port))?;
    let inode = socket.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
    programs(&[inode].into()).remove(&inode).map(|program| program.name)
}

/// Returns the owning programs by socket inode. If several processes have the socket, the process
/// with the lowest id counts, because the later processes are its children.
pub fn programs(inodes: &BTreeSet<u32>) -> BTreeMap<u32, Program> {
    let mut found = BTreeMap::new();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut pids: Vec<u32> =
        processes.filter_map(|process| process.file_name().to_str()?.parse().ok()).collect();
    pids.sort_unstable();
    for pid in pids {
        if found.len() == inodes.len() {
            break;
        }
        let process = Path::new("/proc").join(pid.to_string());
        for inode in sockets(&process).filter(|inode| inodes.contains(inode)) {
            found.entry(inode).or_insert_with(|| program(&process, pid));
        }
    }
    found
}

/// Returns the inodes of the sockets that a process has open.
fn sockets(process: &Path) -> impl Iterator<Item = u32> {
    let files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
    files.filter_map(|file| {
        let target = fs::read_link(file.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    })
}

/// Returns the served ports in the network namespace of a process.
pub fn ports_beside(process: &str, protocol: Protocol) -> BTreeSet<u16> {
    let tables = tables_beside(process, protocol);
    tables.iter().flat_map(|table| serving(table, protocol)).map(|(port, _)| port).collect()
}

fn tables_beside(process: &str, protocol: Protocol) -> Vec<String> {
    let tables: &[&str] = match protocol {
        Protocol::Tcp => &["tcp", "tcp6"],
        Protocol::Udp => &["udp", "udp6"],
        Protocol::Sctp => &[],
    };
    tables
        .iter()
        .filter_map(|table| fs::read_to_string(format!("/proc/{process}/net/{table}")).ok())
        .collect()
}

/// Returns the ports that only IPv4 sockets serve by UDP, in the network namespace of this thread.
pub fn only_udp4(ports: &BTreeSet<u16>) -> BTreeSet<u16> {
    let read = |table| fs::read_to_string(format!("/proc/thread-self/net/{table}"));
    let [ipv4, ipv6] = ["udp", "udp6"].map(|table| read(table).unwrap_or_default());
    let served = |table| BTreeSet::from_iter(serving(table, Protocol::Udp).map(|(port, _)| port));
    &(ports & &served(&ipv4)) - &served(&ipv6)
}

/// Returns the socket that serves the port, as links below `/proc/<pid>/fd` name it.
fn socket(table: &str, protocol: Protocol, port: u16) -> Option<String> {
    serving(table, protocol)
        .find(|(own, _)| *own == port)
        .map(|(_, inode)| format!("socket:[{inode}]"))
}

/// Returns port and inode of each socket that serves a port.
fn serving(table: &str, protocol: Protocol) -> impl Iterator<Item = (u16, &str)> {
    table.lines().skip(1).filter_map(move |line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (_, own) = fields.get(1)?.rsplit_once(':')?;
        let serves = protocol != Protocol::Tcp || *fields.get(3)? == LISTENING;
        serves.then_some((u16::from_str_radix(own, 16).ok()?, *fields.get(9)?))
    })
}

fn program(process: &Path, pid: u32) -> Program {
    let read = |file| fs::read_to_string(process.join(file)).unwrap_or_default();
    let (name, groups) = (read("comm"), read("cgroup"));
    let is_passing = OF_CONTAINERS.contains(&name.trim())
        || PASSING_GROUPS.iter().any(|group| groups.contains(group));
    let name = match name.trim() {
        "" => format!("pid {pid}"),
        name => format!("{name} (pid {pid})"),
    };
    let ids = groups.lines().filter(|line| !line.contains("libpod") && !line.contains("kubepods"));
    let container =
        ids.flat_map(|line| line.split(|c: char| !c.is_ascii_hexdigit())).find(|id| id.len() == 64);
    Program { name, is_passing, container: container.map(str::to_owned) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_leads_to_its_program() {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let inode = nix::sys::stat::fstat(&socket).unwrap().st_ino;
        let inode = u32::try_from(inode).unwrap();
        let found = programs(&[inode, 1].into());
        let own = format!("(pid {})", std::process::id());
        assert!(found[&inode].name.ends_with(&own) && found.len() == 1, "{found:?}");
    }

    const TABLE: &str = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0A14140A:1F90 3214140A:C350 06 00000000:00000000 03:00000000 00000000     0        0 0 3 0
   1: 00000000:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0
   2: 00000000:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4712 1 0
";

    #[test]
    fn only_a_listening_socket_serves_a_tcp_port() {
        assert_eq!(socket(TABLE, Protocol::Tcp, 8080).as_deref(), Some("socket:[4711]"));
        assert_eq!(socket(TABLE, Protocol::Tcp, 81), None);
        assert_eq!(socket("", Protocol::Tcp, 80), None);
    }
}
