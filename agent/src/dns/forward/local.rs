//! Finds the engine's resolver in a container: only the engine knows the names on its own
//! networks.

use std::fs;
use std::io;
use std::net::Ipv4Addr;

use nix::ifaddrs::getifaddrs;

use crate::dns::zone::ContainerSandbox;
use crate::netlink::netns;

/// State of a listening socket in `/proc/net/tcp`, and of an unconnected one in `/proc/net/udp`.
const LISTENING: &str = "0A";
const UNCONNECTED: &str = "07";

/// Ports of a resolver; the engine chooses new ports at each start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ports {
    pub(super) udp: u16,
    pub(super) tcp: u16,
}

/// Returns the ports of the engine's resolver in a container that is also on a network of the
/// engine; `None` otherwise. Looks each time, because users connect and disconnect such networks at
/// any moment.
pub(super) async fn engines_ports(container: &ContainerSandbox) -> Option<Ports> {
    let ContainerSandbox { sandbox, own, .. } = container.clone();
    let resolve_locally =
        move || netns::inside(&sandbox, || if is_elsewhere(&own)? { ports() } else { Ok(None) });
    match tokio::task::spawn_blocking(resolve_locally).await {
        Ok(Ok(ports)) => ports,
        Ok(Err(error)) => {
            tracing::debug!(%error, "looking for the engine's resolver in a container");
            None
        }
        Err(_) => None,
    }
}

/// True if the calling thread's namespace has an address outside `own`.
fn is_elsewhere(own: &[Ipv4Addr]) -> io::Result<bool> {
    let addresses = getifaddrs()?.filter_map(|device| Some(device.address?.as_sockaddr_in()?.ip()));
    let mut others = addresses.filter(|addr| !addr.is_loopback() && !own.contains(addr));
    Ok(others.next().is_some())
}

fn ports() -> io::Result<Option<Ports>> {
    let read = |table: &str| fs::read_to_string(format!("/proc/thread-self/net/{table}"));
    let (udp, tcp) = (port(&read("udp")?, UNCONNECTED), port(&read("tcp")?, LISTENING));
    Ok(udp.zip(tcp).map(|(udp, tcp)| Ports { udp, tcp }))
}

/// Returns the port of the engine's socket in a table of `/proc/net`. The kernel prints addresses
/// there as they lie in memory.
fn port(table: &str, state: &str) -> Option<u16> {
    let own = format!("{:08X}:", u32::from_ne_bytes([127, 0, 0, 11]));
    table.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let port = fields.get(1)?.strip_prefix(&own)?;
        (*fields.get(3)? == state).then(|| u16::from_str_radix(port, 16).ok())?
    })
}

#[cfg(test)]
mod tests {
    use std::net::{SocketAddr, TcpListener, UdpSocket};

    use super::*;
    use crate::dns::resolv_conf::ENGINE_RESOLVER;

    #[test]
    fn the_engines_sockets_are_found_by_their_address() {
        let udp = UdpSocket::bind((ENGINE_RESOLVER, 0)).unwrap();
        let tcp = TcpListener::bind((ENGINE_RESOLVER, 0)).unwrap();
        let _other = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
        let port = |own: io::Result<SocketAddr>| own.unwrap().port();
        let want = Ports { udp: port(udp.local_addr()), tcp: port(tcp.local_addr()) };
        assert_eq!(ports().unwrap(), Some(want));
    }
}
