//! Watches the local address of a session. If the host loses the address, the connection receives
//! no more packets, not even an error.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use tokio::time::sleep;

use super::error::SessionError;

/// Time after which the answer to a heartbeat is late.
const LATE: Duration = Duration::from_millis(200);

/// Returns the local address of the route to a manager (`ADDRESS:PORT`); `None` if unknown.
pub(super) fn towards(manager: &str) -> Option<IpAddr> {
    let manager: SocketAddr = manager.parse().ok()?;
    let source = || -> io::Result<IpAddr> {
        // Connecting a UDP socket sends no packet, but makes the kernel choose the route.
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        socket.connect(manager)?;
        Ok(socket.local_addr()?.ip())
    };
    source().ok()
}

/// Waits beside a heartbeat, and returns `Moved` if the host has lost the address. An answer in time
/// shows that the address is there, so the kernel is asked only about a late heartbeat.
pub(super) async fn lost(source: Option<IpAddr>) -> SessionError {
    sleep(LATE).await;
    match source.filter(|addr| !is_here(*addr)) {
        Some(addr) => SessionError::Moved { addr },
        None => std::future::pending().await,
    }
}

fn is_here(addr: IpAddr) -> bool {
    !matches!(UdpSocket::bind((addr, 0)), Err(error) if error.kind() == ErrorKind::AddrNotAvailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_session_ends_with_its_address() {
        assert_eq!(towards("127.0.0.1:2377"), Some([127, 0, 0, 1].into()));
        assert_eq!(towards("manager:2377"), None);
        assert!(is_here([127, 0, 0, 1].into()));
        let ended = lost(Some([192, 0, 2, 1].into())).await;
        assert_eq!(ended.to_string(), "this host has lost its address 192.0.2.1");
    }
}
