//! Checks whether the host's name servers answer.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};

use crate::dns::{NameServer, host_name_servers};

const TIMEOUT: Duration = Duration::from_secs(2);
/// Wait for a reply by UDP before TCP is tried, which hosts with `options use-vc` rely on.
const TCP_DELAY: Duration = Duration::from_millis(250);
const PORT: u16 = 53;
/// Query for the name servers of the root zone: any name server replies, if only with a refusal.
const QUESTION: [u8; 17] = [0x53, 0x4e, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1];

/// Returns all name servers if none answers, else an empty list.
pub(super) async fn silent() -> Vec<IpAddr> {
    let servers = host_name_servers();
    if join_all(servers.iter().map(answers)).await.contains(&true) {
        return Vec::new();
    }
    servers.iter().map(|server| server.address).collect()
}

async fn answers(server: &NameServer) -> bool {
    let Ok(address) = server.socket_address(PORT) else { return false };
    let by_either = async {
        tokio::select! {
            Ok(()) = ask_by_udp(address) => true,
            Ok(()) = ask_by_tcp(address) => true,
            else => false,
        }
    };
    timeout(TIMEOUT, by_either).await.unwrap_or(false)
}

async fn ask_by_tcp(server: SocketAddr) -> io::Result<()> {
    sleep(TCP_DELAY).await;
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(QUESTION.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], &QUESTION].concat()).await?;
    stream.read_u16().await.map(drop)
}

async fn ask_by_udp(server: SocketAddr) -> io::Result<()> {
    let own: IpAddr = match server.ip() {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((own, 0)).await?;
    socket.connect(server).await?;
    socket.send(&QUESTION).await?;
    // Any reply counts, so its first bytes are enough.
    socket.recv(&mut [0; 12]).await.map(drop)
}
