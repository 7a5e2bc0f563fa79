//! Network interfaces of the machine, as input for `advertise`.

use std::io;
use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

use ipnetwork::Ipv4Network;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use swarmnet_agent::netlink::monitor::{ChangeSignal, Subject};
use swarmnet_model::{CallError, Code};
use tokio::time::{sleep, timeout};

use super::advertise::Interface;

/// Pause after a change of addresses, in which the routes follow; it also limits the listings.
const ADDRESS_PAUSE: Duration = Duration::from_millis(300);

/// Tells whether a new [`list`] may differ from the last one: listing costs time for each container.
pub(crate) struct Changes {
    /// `None` if the kernel refused the socket.
    signal: Option<ChangeSignal>,
    addresses: Option<ChangeSignal>,
    is_first: bool,
}

impl Changes {
    pub(crate) fn watch() -> Self {
        let [signal, addresses] =
            [Subject::Network, Subject::Ipv4Addresses].map(|it| ChangeSignal::open(it).ok());
        Self { signal, addresses, is_first: true }
    }

    /// Returns after `period`, or soon after a change of addresses. A leader that went on with a lost
    /// address would take a silent node for dead, and replace its tasks.
    pub(crate) async fn wait(&self, period: Duration) {
        let changed = async {
            match &self.addresses {
                Some(signal) if signal.next().await.is_ok() => sleep(ADDRESS_PAUSE).await,
                _ => std::future::pending().await,
            }
        };
        let _elapsed = timeout(period, changed).await;
    }

    /// True at the first call, and if devices or addresses may have changed since the last call.
    pub(crate) fn take(&mut self) -> bool {
        self.signal.as_ref().is_none_or(ChangeSignal::take) | std::mem::take(&mut self.is_first)
    }
}

/// Returns the active interfaces with their global addresses, without loopback.
///
/// # Errors
/// Error of the kernel.
pub(crate) fn list() -> io::Result<Vec<Interface>> {
    let mut interfaces: Vec<Interface> = Vec::new();
    for entry in getifaddrs()? {
        let usable = entry.flags.contains(InterfaceFlags::IFF_UP)
            && !entry.flags.contains(InterfaceFlags::IFF_LOOPBACK);
        let Some(address) = entry.address.filter(|_| usable) else { continue };
        let addr = address.as_sockaddr_in().map(|it| it.ip()).filter(|it| !it.is_link_local());
        let mask = entry.netmask.and_then(|mask| Some(mask.as_sockaddr_in()?.ip()));
        let addr = addr.zip(mask).and_then(|(ip, mask)| Ipv4Network::with_netmask(ip, mask).ok());
        let addr6 =
            address.as_sockaddr_in6().map(|it| it.ip()).filter(|it| !it.is_unicast_link_local());
        let name = entry.interface_name;
        match interfaces.iter_mut().find(|known| known.name == name) {
            _ if addr.is_none() && addr6.is_none() => {}
            Some(known) => {
                known.addrs.extend(addr);
                known.addrs6.extend(addr6);
            }
            None => interfaces.push(Interface {
                name,
                addrs: Vec::from_iter(addr),
                addrs6: Vec::from_iter(addr6),
            }),
        }
    }
    Ok(interfaces)
}

/// Calls [`list`] for an API request.
///
/// # Errors
/// `Internal`.
pub(crate) fn known() -> Result<Vec<Interface>, CallError> {
    list().map_err(|error| CallError::api(Code::Internal, error.to_string()))
}

/// Returns the local address of the route to `addr` (`host:port`), by IPv4 if possible; sends no packet.
pub(crate) fn source_towards(addr: &str) -> Option<IpAddr> {
    ["0.0.0.0:0", "[::]:0"].into_iter().find_map(|any| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(addr).ok()?;
        Some(socket.local_addr().ok()?.ip().to_canonical())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_is_never_listed() {
        let listed = list().unwrap();
        assert!(listed.iter().all(|found| found.name != "lo"), "{listed:?}");
    }

    #[test]
    fn the_source_towards_loopback_is_loopback() {
        assert_eq!(source_towards("127.0.0.1:9"), Some([127, 0, 0, 1].into()));
    }
}
