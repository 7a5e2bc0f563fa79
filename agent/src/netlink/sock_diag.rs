//! Sockets of a network namespace: lists listeners and TCP connections, and destroys
//! connections.
//!
//! All calls work in the namespace of the calling thread ([`super::netns::inside`]) and block for
//! at most [`CALL_TIMEOUT`] per answer of the kernel.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket,
    sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

use super::diag_message::{
    self, AF_INET, AF_INET6, DiagMessage, Listener, TCP, TcpConnection, TcpInfo, UDP,
    is_placeholder,
};
use super::{CALL_TIMEOUT, netns};

/// Buffer for one datagram; the kernel fills datagrams of a dump up to 32 KiB.
const ANSWER_BYTES: usize = 64 * 1024;

/// Connection to the kernel's list of sockets.
#[derive(Debug)]
pub struct SockDiag {
    socket: OwnedFd,
}

impl SockDiag {
    /// Opens a connection for the namespace of the calling thread.
    ///
    /// # Errors
    /// The kernel has no sock_diag.
    pub fn open() -> io::Result<Self> {
        let (family, flags) = (AddressFamily::Netlink, SockFlag::SOCK_CLOEXEC);
        let socket = socket(family, SockType::Raw, flags, SockProtocol::NetlinkSockDiag)?;
        let seconds = i64::try_from(CALL_TIMEOUT.as_secs()).unwrap_or(i64::MAX);
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::seconds(seconds))?;
        Ok(Self { socket })
    }

    /// Returns the TCP connections that may wait for data.
    ///
    /// # Errors
    /// The kernel refused, for example because it cannot list TCP sockets.
    pub fn tcp_connections(&self) -> io::Result<Vec<TcpConnection>> {
        self.of_both_families(diag_message::dump_tcp_connections, diag_message::tcp_connection)
    }

    /// Returns the TCP connections on which either end may wait for data.
    ///
    /// # Errors
    /// As [`Self::tcp_connections`].
    pub fn open_tcp_connections(&self) -> io::Result<Vec<TcpConnection>> {
        self.of_both_families(diag_message::dump_open_tcp_connections, diag_message::tcp_connection)
    }

    /// Returns the connections of [`Self::tcp_connections`] with their measurements.
    ///
    /// # Errors
    /// As [`Self::tcp_connections`].
    pub fn tcp_infos(&self) -> io::Result<Vec<TcpInfo>> {
        self.of_both_families(diag_message::dump_tcp_infos, diag_message::tcp_info)
    }

    /// Returns the id of the user whose TCP socket has these ends; `None` if no process has it open.
    ///
    /// # Errors
    /// The kernel refused.
    pub fn tcp_owner(&self, local: SocketAddrV4, peer: SocketAddrV4) -> io::Result<Option<u32>> {
        // Without such a connection, the kernel answers with a listener on that port.
        let ends = TcpConnection { local: local.into(), peer: peer.into() };
        let read = |body: &[u8]| {
            diag_message::owner(body).filter(|_| diag_message::tcp_connection(body) == Some(ends))
        };
        self.send(&diag_message::find_tcp(local, peer))?;
        match self.receive(read)?.pop() {
            Some(DiagMessage::Socket(user)) => Ok(Some(user)),
            Some(DiagMessage::Answer(number)) if number != Errno::ENOENT as i32 => {
                Err(io::Error::from_raw_os_error(number))
            }
            Some(DiagMessage::Answer(_) | DiagMessage::Other | DiagMessage::Done) | None => {
                Ok(None)
            }
        }
    }

    /// Returns the number of bytes that closed TCP connections have yet to deliver.
    ///
    /// # Errors
    /// As [`Self::tcp_connections`].
    pub fn unsent_bytes(&self) -> io::Result<u64> {
        let dump = diag_message::dump_ending_tcp_connections;
        let queues = self.of_both_families(dump, diag_message::send_queue)?;
        Ok(queues.into_iter().map(u64::from).sum())
    }

    /// Returns the sockets that receive IPv4 packets to a port, without placeholders.
    ///
    /// # Errors
    /// The kernel refused, for example because it cannot list sockets of a protocol.
    pub fn listeners(&self) -> io::Result<Vec<Listener>> {
        let of = |protocol| {
            let dump = move |family| diag_message::dump_listeners(family, protocol);
            self.of_both_families(dump, move |body| {
                diag_message::listener(body, protocol).filter(|_| !is_placeholder(body))
            })
        };
        Ok([of(TCP)?, of(UDP)?].concat())
    }

    /// Returns the addresses of the listeners of a protocol, of both IP versions, without placeholders.
    ///
    /// # Errors
    /// As [`Self::listeners`].
    pub fn listening_addresses(&self, protocol: u8) -> io::Result<Vec<SocketAddr>> {
        let dump = |family| diag_message::dump_listeners(family, protocol);
        self.of_both_families(dump, |body| {
            diag_message::listening_address(body).filter(|_| !is_placeholder(body))
        })
    }

    /// Returns swarmnet's placeholder sockets of a protocol, in all processes.
    ///
    /// # Errors
    /// As [`Self::listeners`].
    pub fn placeholders(&self, protocol: u8) -> io::Result<Vec<Listener>> {
        let dump = |family| diag_message::dump_listeners(family, protocol);
        self.of_both_families(dump, |body| {
            diag_message::listener(body, protocol).filter(|_| is_placeholder(body))
        })
    }

    /// Returns the ports on which TCP sockets listen, by either IP version, without placeholders.
    ///
    /// # Errors
    /// The kernel refused, for example because it cannot list TCP sockets.
    pub fn tcp_ports(&self) -> io::Result<Vec<u16>> {
        let dump = |family| diag_message::dump_listeners(family, TCP);
        self.of_both_families(dump, |body| {
            diag_message::local_port(body).filter(|_| !is_placeholder(body))
        })
    }

    fn of_both_families<S>(
        &self,
        dump: impl Fn(u8) -> Vec<u8>,
        read: impl Fn(&[u8]) -> Option<S>,
    ) -> io::Result<Vec<S>> {
        let mut found = Vec::new();
        for family in [AF_INET, AF_INET6] {
            match self.dump(&dump(family), &read, &mut found) {
                // A kernel without IPv6 has no IPv6 sockets.
                Err(error) if family == AF_INET6 && is(&error, Errno::ENOENT) => {}
                other => other?,
            }
        }
        Ok(found)
    }

    fn dump<S>(
        &self,
        request: &[u8],
        read: impl Fn(&[u8]) -> Option<S>,
        found: &mut Vec<S>,
    ) -> io::Result<()> {
        self.send(request)?;
        loop {
            for message in self.receive(&read)? {
                match message {
                    DiagMessage::Socket(socket) => found.push(socket),
                    DiagMessage::Other => {}
                    DiagMessage::Done => return Ok(()),
                    DiagMessage::Answer(number) => result(number)?,
                }
            }
        }
    }

    /// Destroys the chosen TCP connections: their owners get ECONNABORTED, and their peers a reset.
    ///
    /// # Errors
    /// The kernel refused.
    pub fn destroy_tcp(&self, is_chosen: impl Fn(&TcpConnection) -> bool) -> io::Result<()> {
        let request = |body: &[u8]| {
            diag_message::tcp_connection(body)
                .filter(&is_chosen)
                .and_then(|_| diag_message::destroy_tcp(body))
        };
        let requests = self.of_both_families(diag_message::dump_tcp_connections, request)?;
        requests.iter().try_for_each(|request| self.send_destroy(request))
    }

    /// Succeeds also if the socket is already gone.
    fn send_destroy(&self, request: &[u8]) -> io::Result<()> {
        self.send(request)?;
        loop {
            for message in self.receive(diag_message::tcp_connection)? {
                if let DiagMessage::Answer(number) = message {
                    return match result(number) {
                        Err(error) if is(&error, Errno::ENOENT) => Ok(()),
                        other => other,
                    };
                }
            }
        }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        send(self.socket.as_raw_fd(), bytes, MsgFlags::empty())?;
        Ok(())
    }

    fn receive<S>(&self, read: impl Fn(&[u8]) -> Option<S>) -> io::Result<Vec<DiagMessage<S>>> {
        let mut buffer = vec![0; ANSWER_BYTES];
        loop {
            match recv(self.socket.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                Ok(length) => {
                    let bytes = buffer.get(..length).unwrap_or_default();
                    return Ok(diag_message::messages(bytes, read));
                }
                Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }
}

/// Works with the sockets of a container; returns the default if its sandbox is gone, or not made yet.
///
/// # Errors
/// The kernel refused.
pub fn in_sandbox<T: Default + Send>(
    sandbox: Option<&Path>,
    work: impl FnOnce(&SockDiag) -> io::Result<T> + Send,
) -> io::Result<T> {
    match sandbox.map(|path| netns::inside(path, || Ok(SockDiag::open().and_then(|it| work(&it)))))
    {
        Some(Ok(result)) => result,
        Some(Err(error))
            if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidInput) =>
        {
            Err(error)
        }
        Some(Err(_)) | None => Ok(T::default()),
    }
}

fn result(number: i32) -> io::Result<()> {
    if number == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(number)) }
}

fn is(error: &io::Error, errno: Errno) -> bool {
    error.raw_os_error() == Some(errno as i32)
}
