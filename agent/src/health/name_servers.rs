//! Checks whether the host's name servers answer.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use futures::future::join_all;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::dns::host_name_servers;

const TIMEOUT: Duration = Duration::from_secs(2);
/// Query for the name servers of the root zone: any name server replies, if only with a refusal.
const QUESTION: [u8; 17] = [0x53, 0x4e, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1];

/// Returns all name servers if none answers, else an empty list.
pub(super) async fn silent() -> Vec<IpAddr> {
    let servers = host_name_servers();
    let answers = join_all(servers.iter().map(|server| answers(*server))).await;
    if answers.contains(&true) { Vec::new() } else { servers.to_vec() }
}

async fn answers(server: IpAddr) -> bool {
    matches!(timeout(TIMEOUT, ask(server)).await, Ok(Ok(())))
}

async fn ask(server: IpAddr) -> io::Result<()> {
    let own: IpAddr = match server {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((own, 0)).await?;
    socket.connect((server, 53)).await?;
    socket.send(&QUESTION).await?;
    // Any reply counts, so its first bytes are enough.
    socket.recv(&mut [0; 12]).await.map(drop)
}
