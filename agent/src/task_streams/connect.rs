//! TCP connection to a port of a task, from inside its network namespace.

use std::io;
use std::net::{self, IpAddr, Ipv4Addr, Shutdown};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use socket2::SockRef;
use swarmnet_ebpf::netns;
use swarmnet_model::{CallError, Code, TaskId};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;

use super::sandboxes::{Sandbox, Sandboxes};

/// Longest wait for one address: with a full backlog, the kernel repeats the SYN after a second.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Connection that is reset if it is closed without a shutdown, even by the daemon's death, so that
/// the task never takes a part of its input for the whole.
pub(super) struct Connection {
    socket: TcpStream,
    /// The kernel reports a reset only once. If a write got the report, reads find a normal end.
    was_reset: bool,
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
    Ok(Connection { socket, was_reset: false, _place: place })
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
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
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

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
        if self.was_reset && buffer.remaining() == room {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.socket).poll_write(context, bytes));
        self.was_reset |=
            written.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::ConnectionReset);
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    /// Fails if the task has reset the connection, which tokio's own shutdown ignores.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let socket = SockRef::from(&self.socket);
        socket.set_linger(None)?;
        Poll::Ready(socket.shutdown(Shutdown::Write))
    }
}
