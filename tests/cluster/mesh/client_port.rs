//! One client port that comes again and again, each time through another node.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddrV4, TcpStream, ToSocketAddrs as _};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, setsockopt, socket, sockopt,
};
use swarmnet_tests::harness::probe::Probe;

use crate::lab::{HOSTS, Lab, wait_for};

/// Outside the range that other programs get their ports from.
const PORTS: std::ops::Range<u16> = 20_000..20_050;

/// A task closes first, so it keeps the client's port in TIME_WAIT. It must not meet that port again
/// with another entry node's sequence numbers: it would refuse the SYN, and the client repeat it.
pub(crate) fn serves_through_every_node(lab: &Lab) {
    let entries = served_everywhere(lab, "--replicas 3");
    let words: Vec<&str> =
        std::iter::once("one-port").chain(entries.iter().map(String::as_str)).collect();
    let mut probe = Probe::start(lab, "client", &words);
    probe.go();
    assert_eq!(probe.finding().0, "0 SYNs repeated");
}

/// Publishes a service, and returns where each node serves it once all do.
pub(crate) fn served_everywhere(lab: &Lab, options: &str) -> [String; HOSTS.len()] {
    lab.form();
    lab.create(&format!("--name who {options} --publish 8080:80 whoami"));
    let entries = HOSTS.map(|host| format!("{host}:8080"));
    for entry in &entries {
        let url = format!("http://{entry}/");
        wait_for("an answer", || lab.curl("client", &url).contains("Hostname"));
    }
    entries
}

/// Calls each entry from each port in turn; is the probe.
pub(crate) fn through(entries: &[&str]) -> Result<String, String> {
    let before = repeated_syns()?;
    for port in PORTS {
        for entry in entries {
            let answer = call(port, entry).map_err(|e| format!("{entry} from port {port}: {e}"))?;
            if !answer.contains("Hostname") {
                return Err(format!("{entry} answers port {port} with {answer:?}"));
            }
        }
    }
    Ok(format!("{} SYNs repeated", repeated_syns()? - before))
}

fn call(port: u16, entry: &str) -> std::io::Result<String> {
    let found = entry.to_socket_addrs()?.find_map(|address| match address {
        std::net::SocketAddr::V4(address) => Some(address),
        std::net::SocketAddr::V6(_) => None,
    });
    let address: SocketAddrV4 = found.ok_or(std::io::ErrorKind::NotFound)?;
    let socket = socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)?;
    setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    bind(socket.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, port))?;
    connect(socket.as_raw_fd(), &SockaddrIn::from(address))?;
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// SYNs that this network namespace has sent again.
pub(crate) fn repeated_syns() -> Result<u64, String> {
    let text = std::fs::read_to_string("/proc/self/net/netstat").map_err(|e| e.to_string())?;
    let mut lines = text.lines().filter_map(|line| line.strip_prefix("TcpExt: "));
    let (names, values) = lines.next().zip(lines.next()).ok_or("no TCP counters")?;
    let mut counters = names.split(' ').zip(values.split(' '));
    let found = counters.find(|(name, _)| *name == "TCPSynRetrans");
    found.and_then(|(_, value)| value.parse().ok()).ok_or_else(|| "no such counter".to_owned())
}
