//! Placeholder sockets keep published ports from other programs. They get no connection.
//!
//! The kernel answers a missed connection attempt with a reset, and another program that wants the
//! port gets "address in use".
//!
//! A placeholder can outlive its descriptor: a child process has a copy between `fork` and `exec`, even if the
//! daemon is killed meanwhile. Every placeholder therefore has [`PLACEHOLDER_MARK`] before it is bound, and
//! [`SockDiag`] never lists a socket with this mark as a listener.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use swarmnet_ebpf::abi::PLACEHOLDER_MARK;
use swarmnet_ebpf::alias::is_host_alias;

use crate::firewall::write::nft_rules::PortAddress;
use crate::netlink::diag_message::{Listener, TCP, UDP};
use crate::netlink::sock_diag::SockDiag;

/// Time in which a child process normally reaches `exec`. A predecessor that lives longer is in a hung process.
const PREDECESSOR_LIFETIME: Duration = Duration::from_secs(5);

/// Placeholder sockets of this node, by port and address.
#[derive(Debug, Default)]
pub struct Placeholders {
    held: BTreeMap<PortAddress, Hold>,
}

/// Means by which a port is held at an address.
#[derive(Debug)]
enum Hold {
    Socket(#[cfg_attr(not(test), expect(dead_code, reason = "it only has to stay open"))] Socket),
    /// A closed placeholder still has the port, in another process.
    Predecessor {
        since: Instant,
    },
    /// The protocol has no placeholders.
    Unneeded,
}

impl Placeholders {
    /// Returns the ports and addresses that are held.
    pub fn held(&self) -> BTreeSet<PortAddress> {
        self.held.keys().copied().collect()
    }

    /// Binds a placeholder to a port at an address. The kernel does not allow a socket for all
    /// addresses beside a socket for one address, so a placeholder of ours that is in the way is
    /// closed first. While only a closed placeholder has the port, the port counts as held, and
    /// [`Self::replace_predecessors`] binds it later.
    ///
    /// # Errors
    /// Another program has the port.
    pub fn hold(&mut self, at: PortAddress) -> io::Result<()> {
        let is_other_kind =
            |held: &PortAddress| held.address.is_unspecified() != at.address.is_unspecified();
        for in_the_way in Vec::from_iter(self.of_port(at).filter(is_other_kind)) {
            self.let_go(in_the_way);
        }
        if let Entry::Vacant(place) = self.held.entry(at) {
            place.insert(match open(at) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                    let is_ours = marked(at.protocol).iter().any(|other| overlap(*other, at))
                        && !has_other_listener(at);
                    // A predecessor may have ended since the first attempt.
                    if is_ours { Hold::Predecessor { since: Instant::now() } } else { open(at)? }
                }
                opened => opened?,
            });
        }
        Ok(())
    }

    /// True if a port is held only by a closed placeholder in another process.
    pub fn has_predecessors(&self) -> bool {
        self.held.values().any(|hold| matches!(hold, Hold::Predecessor { .. }))
    }

    /// True if a predecessor is so recent that it will probably end in a moment.
    pub fn expects_predecessor_to_end(&self, now: Instant) -> bool {
        self.held.values().any(|hold| {
            matches!(hold, Hold::Predecessor { since } if now < *since + PREDECESSOR_LIFETIME)
        })
    }

    /// Binds the ports whose predecessors have ended. A port that cannot be bound is no longer held, so the next
    /// plan tries again and reports the error.
    pub fn replace_predecessors(&mut self) {
        if !self.has_predecessors() {
            return;
        }
        let alive = [marked(TCP), marked(UDP)].concat();
        self.held.retain(|at, hold| {
            if !matches!(hold, Hold::Predecessor { .. })
                || alive.iter().any(|other| overlap(*other, *at))
            {
                return true;
            }
            let Ok(opened) = open(*at) else { return false };
            *hold = opened;
            true
        });
    }

    /// True if we hold the port or could bind it at all addresses.
    pub fn is_free(&self, protocol: u8, port: u16) -> bool {
        let at = PortAddress { protocol, address: Ipv4Addr::UNSPECIFIED, port };
        self.of_port(at).next().is_some() || bind(at).is_ok()
    }

    /// True if a placeholder has the port at this address. It could not have been bound after another socket there.
    pub fn overlaps(&self, at: PortAddress) -> bool {
        self.of_port(at).any(|held| overlap(held, at))
    }

    /// Returns the placeholders of a port, at all addresses.
    fn of_port(&self, at: PortAddress) -> impl Iterator<Item = PortAddress> {
        let [first, last] = [Ipv4Addr::UNSPECIFIED, Ipv4Addr::BROADCAST]
            .map(|address| PortAddress { address, ..at });
        self.held.range(first..=last).map(|(held, _)| *held)
    }

    /// Closes the placeholder of a port.
    pub fn let_go(&mut self, at: PortAddress) {
        self.held.remove(&at);
    }

    /// Returns another descriptor of a placeholder, as a child process has between `fork` and `exec`.
    #[cfg(test)]
    pub(crate) fn duplicate(&self, at: PortAddress) -> std::os::fd::OwnedFd {
        let Hold::Socket(socket) = &self.held[&at] else { panic!("{at} has no socket") };
        socket.try_clone().unwrap().into()
    }
}

/// True if two sockets would have the same port at a common address.
fn overlap(first: PortAddress, second: PortAddress) -> bool {
    let has_wildcard = first.address.is_unspecified() || second.address.is_unspecified();
    (first.protocol, first.port) == (second.protocol, second.port)
        && (has_wildcard || first.address == second.address)
}

/// Returns the placeholders of a protocol in all processes; none if the kernel cannot list sockets.
fn marked(protocol: u8) -> Vec<PortAddress> {
    let sockets = SockDiag::open().and_then(|diag| diag.placeholders(protocol)).unwrap_or_default();
    sockets
        .iter()
        .map(|socket| PortAddress { protocol, address: socket.address, port: socket.port })
        .collect()
}

/// True if a socket other than a placeholder receives IPv4 packets to the port at this address.
fn has_other_listener(at: PortAddress) -> bool {
    let listeners = SockDiag::open().and_then(|diag| diag.listeners()).unwrap_or_default();
    listeners.iter().any(|&Listener { protocol, address, port, .. }| {
        !is_host_alias(address) && overlap(PortAddress { protocol, address, port }, at)
    })
}

fn open(at: PortAddress) -> io::Result<Hold> {
    let bound = bind(at).or_else(|error| bind_beside_other_devices(at).map(Some).ok_or(error))?;
    let Some(socket) = bound else { return Ok(Hold::Unneeded) };
    if at.protocol == TCP
        && let Err(error) = show_as_listener(&socket)
    {
        tracing::debug!(%error, %at, "the published port is missing among the listeners");
    }
    Ok(Hold::Socket(socket))
}

fn marked_socket(kind: Type, protocol: Protocol) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, kind, Some(protocol))?;
    socket.set_mark(PLACEHOLDER_MARK)?;
    Ok(socket)
}

/// Lets `ss -ltn` show the port, where installers look for a free one. The socket listens on an interface
/// from which no packet reaches the host's stack.
fn show_as_listener(socket: &Socket) -> io::Result<()> {
    socket.bind_device(Some(super::HOST_PEER.as_bytes()))?;
    socket.listen(0)
}

/// Binds a TCP socket at one address, although a program listens on all addresses of another interface.
fn bind_beside_other_devices(at: PortAddress) -> Option<Socket> {
    if at.protocol != TCP || at.address.is_unspecified() {
        return None;
    }
    let socket = marked_socket(Type::STREAM, Protocol::TCP).ok()?;
    socket.bind_device(Some(super::HOST_PEER.as_bytes())).ok()?;
    socket.bind(&SocketAddrV4::new(at.address, at.port).into()).ok()?;
    Some(socket)
}

/// Binds a socket; `None` for protocols without placeholders.
fn bind(PortAddress { protocol, address, port }: PortAddress) -> io::Result<Option<Socket>> {
    let (kind, number) = match protocol {
        TCP => (Type::STREAM, Protocol::TCP),
        UDP => (Type::DGRAM, Protocol::UDP),
        _ => return Ok(None),
    };
    let socket = marked_socket(kind, number)?;
    if protocol == UDP {
        // No program reads datagrams from this socket, so its buffer is as small as the kernel
        // allows.
        socket.set_recv_buffer_size(1)?;
    }
    let address = SockAddr::from(SocketAddrV4::new(address, port));
    match socket.bind(&address) {
        // After a program has ended, its closed connections keep the port for a minute; with this
        // option the port can be bound. A program that still runs keeps the port in spite of the
        // option.
        Err(error) if protocol == TCP && error.kind() == io::ErrorKind::AddrInUse => {
            socket.set_reuse_address(true)?;
            socket.bind(&address)?;
            // Without the option again, no other program can share the port.
            socket.set_reuse_address(false)?;
        }
        bound => bound?,
    }
    Ok(Some(socket))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    fn tcp(address: Ipv4Addr, port: u16) -> PortAddress {
        PortAddress { protocol: TCP, address, port }
    }

    #[test]
    fn a_predecessor_in_a_hung_process_is_not_expected_to_end() {
        let since = Instant::now();
        let held = [(tcp(Ipv4Addr::UNSPECIFIED, 80), Hold::Predecessor { since })].into();
        let placeholders = Placeholders { held };
        assert!(placeholders.expects_predecessor_to_end(since + Duration::from_secs(1)));
        assert!(!placeholders.expects_predecessor_to_end(since + PREDECESSOR_LIFETIME));
        assert!(placeholders.has_predecessors(), "the usual passes still try to bind the port");
    }

    #[test]
    #[ignore = "needs root; run by make test"]
    fn a_held_port_is_refused_to_others() {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let everywhere = tcp(Ipv4Addr::UNSPECIFIED, port);
        let mut placeholders = Placeholders::default();
        assert!(placeholders.hold(everywhere).is_err());
        drop(listener);
        placeholders.hold(everywhere).unwrap();
        assert_eq!(placeholders.held(), [everywhere].into());
        assert!(TcpListener::bind(("0.0.0.0", port)).is_err());
        placeholders.let_go(everywhere);
        TcpListener::bind(("0.0.0.0", port)).unwrap();
    }

    #[test]
    #[ignore = "needs root; run by make test"]
    fn a_port_can_be_held_at_one_address_alone() {
        let other = TcpListener::bind("127.0.0.2:0").unwrap();
        let port = other.local_addr().unwrap().port();
        let mut placeholders = Placeholders::default();
        placeholders.hold(tcp(Ipv4Addr::LOCALHOST, port)).unwrap();
        assert!(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err());
        drop(other);
        placeholders.hold(tcp(Ipv4Addr::UNSPECIFIED, port)).expect("our own socket gives way");
        assert_eq!(placeholders.held().len(), 1);
    }

    #[test]
    #[ignore = "needs root; run by make test"]
    fn closed_connections_of_a_program_that_is_gone_do_not_keep_its_port() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let client = std::net::TcpStream::connect(address).unwrap();
        let (served, _) = listener.accept().unwrap();
        let mut placeholders = Placeholders::default();
        let key = tcp(Ipv4Addr::UNSPECIFIED, address.port());
        assert!(placeholders.hold(key).is_err(), "it is there");
        // The side that closes first waits.
        drop(served);
        drop(client);
        drop(listener);
        placeholders.hold(key).unwrap();
        let other = TcpListener::bind(("0.0.0.0", address.port()));
        assert!(other.is_err(), "the port is ours");
    }
}
