//! TCP connection to a port of a task, from inside its network namespace.

use std::io;
use std::net::{self, IpAddr, Ipv4Addr};
use std::time::Duration;

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use swarmnet_ebpf::netns;
use swarmnet_model::{CallError, Code, TaskId};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, copy, split};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::sandboxes::{Sandbox, Sandboxes};

/// Longest wait for one address: with a full backlog, the kernel repeats the SYN after a second.
const TIMEOUT: Duration = Duration::from_secs(4);
const CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const READ_BYTES: usize = 32 << 10;

pub(super) struct Connection {
    socket: TcpStream,
    _place: OwnedSemaphorePermit,
}

pub(super) async fn open(
    sandboxes: &Sandboxes,
    task: &TaskId,
    port: u16,
) -> Result<Connection, CallError> {
    let ended = || CallError::api(Code::Unavailable, format!("task {task} is not running"));
    let Sandbox { netns, place } = sandboxes.open(task).await?.ok_or_else(ended)?;
    let connecting = spawn_blocking(move || netns::inside(&netns, || connect(port)));
    let socket = async { TcpStream::from_std(connecting.await??) }.await.map_err(|error| {
        CallError::api(
            Code::FailedPrecondition,
            format!("port {port} of the task on {}: {error}", sandboxes.hostname),
        )
    })?;
    Ok(Connection { socket, _place: place })
}

/// Tries the loopback address, then the task's others: some programs listen at only one.
fn connect(port: u16) -> io::Result<net::TcpStream> {
    let to = |address: IpAddr| net::TcpStream::connect_timeout(&(address, port).into(), TIMEOUT);
    let socket = match to(Ipv4Addr::LOCALHOST.into()) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            own_addresses()?.find_map(|address| to(address).ok()).ok_or(error)?
        }
        first => first?,
    };
    socket.set_nodelay(true)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn own_addresses() -> io::Result<impl Iterator<Item = IpAddr>> {
    Ok(getifaddrs()?.filter_map(|interface| ip_of(&interface.address?)))
}

fn ip_of(address: &SockaddrStorage) -> Option<IpAddr> {
    match address.as_sockaddr_in() {
        Some(ipv4) => Some(ipv4.ip().into()),
        None => Some(address.as_sockaddr_in6()?.ip().into()),
    }
}

impl Connection {
    /// Copies both directions, each up to its half-close.
    pub(super) async fn carry(mut self, client: DuplexStream) -> io::Result<()> {
        let (mut from_task, mut to_task) = self.socket.split();
        let (mut from_client, mut to_client) = split(client);
        let up = async {
            // A task that takes no more input may still have answered.
            if copy(&mut from_client, &mut to_task).await.is_ok() {
                let _closed_already = to_task.shutdown().await;
            }
            Ok(())
        };
        let down = async {
            let mut buffer = vec![0; READ_BYTES];
            loop {
                match timeout(CLIENT_CHECK_INTERVAL, from_task.read(&mut buffer)).await {
                    Ok(Ok(0)) => return to_client.shutdown().await,
                    Ok(length) => to_client.write_all(&buffer[..length?]).await?,
                    // An empty write fails if the client is gone.
                    Err(_silent) => to_client.write(&[]).await.map(drop)?,
                }
            }
        };
        tokio::try_join!(up, down).map(drop)
    }
}
