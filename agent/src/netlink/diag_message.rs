//! Pure: messages of sock_diag (`man 7 sock_diag`), which lists and destroys sockets.
//!
//! Integers are in host order, ports and addresses in network order.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};

use swarmnet_ebpf::abi::PLACEHOLDER_MARK;
use swarmnet_ebpf::alias::host_alias;

use super::attributes;

/// `struct nlmsghdr`.
pub(super) const HEADER: usize = 16;
/// `struct inet_diag_req_v2`.
const REQUEST: usize = 56;
/// `struct inet_diag_sockid`: ports, addresses, device, cookie.
const ID: usize = 48;
/// Offset of the id in `struct inet_diag_msg`, of which a dump consists.
const ID_IN_ANSWER: usize = 4;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
pub(super) const NLMSG_ERROR: u16 = 2;
pub(super) const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_ACK: u16 = 4;
const NLM_F_DUMP: u16 = 0x300;
/// `struct inet_diag_msg`; attributes follow.
const ANSWER: usize = 72;
const SEND_QUEUE_IN_ANSWER: usize = 60;
const USER_IN_ANSWER: usize = 64;
const INODE_IN_ANSWER: usize = 68;
/// Position of `idiag_if` in the id of a socket.
const INTERFACE_IN_ID: usize = 36;
/// Cookie in the id of a request that matches any socket.
const NO_COOKIE: [u8; 8] = [0xff; 8];
const INET_DIAG_INFO: u16 = 2;
const INET_DIAG_SKV6ONLY: u16 = 11;
const INET_DIAG_MARK: u16 = 15;
/// Offset of `idiag_ext`, which has a bit for each wanted attribute.
const EXTENSIONS_IN_REQUEST: usize = 2;
// Offsets in `struct tcp_info`.
const TCPI_RTT: usize = 68;
const TCPI_TOTAL_RETRANS: usize = 100;
const TCPI_DATA_SEGS_OUT: usize = 156;

pub const TCP: u8 = 6;
pub const UDP: u8 = 17;
/// Socket state of an established TCP connection.
const ESTABLISHED: u32 = 1 << 1;
/// Socket state of a closed TCP socket, and of an unconnected UDP socket.
const CLOSED: u32 = 1 << 7;
/// Socket state of a TCP connection that has sent all its data, and still reads.
const FIN_WAIT2: u32 = 1 << 5;
/// Socket state of a TCP connection whose peer has sent all its data.
const CLOSE_WAIT: u32 = 1 << 8;
const LISTENING: u32 = 1 << 10;
/// Socket states of a TCP connection whose FIN is not acknowledged yet: `FIN_WAIT1`, `LAST_ACK` and `CLOSING`.
const ENDING: u32 = 1 << 4 | 1 << 9 | 1 << 11;

/// Address families of sockets, as the kernel numbers them.
pub const AF_INET: u8 = 2;
pub const AF_INET6: u8 = 10;

/// Ends of a TCP connection; IPv4-mapped addresses are IPv4 addresses here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TcpConnection {
    pub local: SocketAddr,
    pub peer: SocketAddr,
}

/// Measurements of the kernel at one end of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpInfo {
    pub ends: TcpConnection,
    pub rtt_us: u32,
    pub segments: u32,
    pub retransmissions: u32,
}

/// Socket that receives packets to a port: a listening TCP socket, or a UDP socket without a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listener {
    pub protocol: u8,
    /// Local address; 0.0.0.0: every address.
    pub address: Ipv4Addr,
    pub port: u16,
    /// Inode, by which `/proc` shows the owning program; 0 for a socket of the kernel.
    pub inode: u32,
    /// Index of the interface that the socket is bound to; 0: none.
    pub device: u32,
    /// True for a socket at `::` that receives both IP versions. Its `address` is 0.0.0.0.
    pub is_dual_stack: bool,
}

impl Listener {
    /// Returns the listener on a port that is in use, for kernels that cannot list sockets.
    pub fn unknown(protocol: u8, port: u16) -> Self {
        Self {
            protocol,
            address: Ipv4Addr::UNSPECIFIED,
            port,
            inode: 0,
            device: 0,
            is_dual_stack: false,
        }
    }
}

/// Message from the kernel, with a socket of the requested kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiagMessage<S> {
    Socket(S),
    /// Socket for IPv6 only, or a message of another kind.
    Other,
    /// The dump is complete.
    Done,
    /// Result of a request: 0, or the number of an error.
    Answer(i32),
}

/// Returns the request for all TCP sockets of a family that may wait for data.
pub fn dump_tcp_connections(family: u8) -> Vec<u8> {
    request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, (family, TCP), ESTABLISHED | FIN_WAIT2, &[0; ID])
}

/// Returns the request for all TCP sockets of a family that may wait for data, or whose peer may.
pub fn dump_open_tcp_connections(family: u8) -> Vec<u8> {
    let states = ESTABLISHED | FIN_WAIT2 | CLOSE_WAIT;
    request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, (family, TCP), states, &[0; ID])
}

/// Returns the request for all TCP sockets of a family that are closed, but still send.
pub fn dump_ending_tcp_connections(family: u8) -> Vec<u8> {
    request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, (family, TCP), ENDING, &[0; ID])
}

/// Returns the request of [`dump_tcp_connections`], with `struct tcp_info` for each socket.
pub fn dump_tcp_infos(family: u8) -> Vec<u8> {
    let mut request = dump_tcp_connections(family);
    request[HEADER + EXTENSIONS_IN_REQUEST] = 1 << (INET_DIAG_INFO - 1);
    request
}

/// Returns the request for all listeners of a family and a protocol.
pub fn dump_listeners(family: u8, protocol: u8) -> Vec<u8> {
    let states = if protocol == TCP { LISTENING } else { CLOSED };
    request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, (family, protocol), states, &[0; ID])
}

/// Returns the request for the one TCP socket with these ends. It may be an IPv6 socket with mapped addresses.
pub fn find_tcp(local: SocketAddrV4, peer: SocketAddrV4) -> Vec<u8> {
    let mut id = Vec::with_capacity(ID);
    id.extend(local.port().to_be_bytes());
    id.extend(peer.port().to_be_bytes());
    for end in [local, peer] {
        id.extend(end.ip().octets());
        id.extend([0; 12]); // the rest of an IPv6 address
    }
    id.extend([0; 4]); // no device
    id.extend(NO_COOKIE);
    let id = array(&id, 0).expect("the id is complete");
    request(SOCK_DIAG_BY_FAMILY, 0, (AF_INET, TCP), 0, &id)
}

/// Returns the request that destroys the TCP socket of an answer. The cookie in its id protects a
/// later socket with the same addresses.
pub fn destroy_tcp(body: &[u8]) -> Option<Vec<u8>> {
    Some(request(SOCK_DESTROY, NLM_F_ACK, (*body.first()?, TCP), 0, &array(body, ID_IN_ANSWER)?))
}

fn request(
    kind: u16,
    flags: u16,
    (family, protocol): (u8, u8),
    states: u32,
    id: &[u8; ID],
) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER + REQUEST);
    let length = u32::try_from(HEADER + REQUEST).expect("72 fits");
    bytes.extend(length.to_ne_bytes());
    bytes.extend(kind.to_ne_bytes());
    bytes.extend((NLM_F_REQUEST | flags).to_ne_bytes());
    bytes.extend([0; 8]); // sequence and port: one request at a time on a socket of its own
    bytes.extend([family, protocol, 0, 0]);
    bytes.extend(states.to_ne_bytes());
    bytes.extend(id);
    bytes
}

/// Returns the messages of one datagram, with the sockets that `read` finds; a damaged rest is left
/// out.
pub fn messages<S>(mut bytes: &[u8], read: impl Fn(&[u8]) -> Option<S>) -> Vec<DiagMessage<S>> {
    let mut found = Vec::new();
    while let Some((message, rest)) = next(bytes, &read) {
        found.push(message);
        bytes = rest;
    }
    found
}

/// Returns type and body of the first netlink message, and the rest of the datagram.
pub(super) fn split_message(bytes: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let length = usize::try_from(u32::from_ne_bytes(array(bytes, 0)?)).ok()?;
    let kind = u16::from_ne_bytes(array(bytes, 4)?);
    let body = bytes.get(HEADER..length)?;
    Some((kind, body, bytes.get(length.next_multiple_of(4)..).unwrap_or_default()))
}

fn next<S>(bytes: &[u8], read: impl Fn(&[u8]) -> Option<S>) -> Option<(DiagMessage<S>, &[u8])> {
    let (kind, body, rest) = split_message(bytes)?;
    let message = match kind {
        NLMSG_DONE => DiagMessage::Done,
        NLMSG_ERROR => DiagMessage::Answer(-i32::from_ne_bytes(array(body, 0)?)),
        SOCK_DIAG_BY_FAMILY => read(body).map_or(DiagMessage::Other, DiagMessage::Socket),
        _ => DiagMessage::Other,
    };
    Some((message, rest))
}

/// Reads the number of bytes that a TCP connection's peer has yet to acknowledge; a FIN counts as one.
pub fn send_queue(body: &[u8]) -> Option<u32> {
    array(body, SEND_QUEUE_IN_ANSWER).map(u32::from_ne_bytes)
}

/// Reads the id of the user who owns a socket. A closed socket has no inode, and may be reported as root's.
pub fn owner(body: &[u8]) -> Option<u32> {
    let inode = u32::from_ne_bytes(array(body, INODE_IN_ANSWER)?);
    array(body, USER_IN_ANSWER).map(u32::from_ne_bytes).filter(|_| inode != 0)
}

/// Reads a TCP connection.
pub fn tcp_connection(body: &[u8]) -> Option<TcpConnection> {
    let id: [u8; ID] = array(body, ID_IN_ANSWER)?;
    let end = |port_at, address_at| {
        let address = match *body.first()? {
            AF_INET => IpAddr::from(array::<4>(&id, address_at)?),
            _ => IpAddr::from(array::<16>(&id, address_at)?).to_canonical(),
        };
        Some(SocketAddr::new(address, u16::from_be_bytes(array(&id, port_at)?)))
    };
    Some(TcpConnection { local: end(0, 4)?, peer: end(2, 20)? })
}

/// Reads a TCP connection with its measurements.
pub fn tcp_info(body: &[u8]) -> Option<TcpInfo> {
    let info = attribute(body, INET_DIAG_INFO)?;
    let field = |at| array(info, at).map(u32::from_ne_bytes);
    Some(TcpInfo {
        ends: tcp_connection(body)?,
        rtt_us: field(TCPI_RTT)?,
        segments: field(TCPI_DATA_SEGS_OUT)?,
        retransmissions: field(TCPI_TOTAL_RETRANS)?,
    })
}

/// Reads a listener of a protocol. A socket that receives no IPv4 packets has the alias of its address.
pub fn listener(body: &[u8], protocol: u8) -> Option<Listener> {
    let id: [u8; ID] = array(body, ID_IN_ANSWER)?;
    let address = match *body.first()? {
        AF_INET => Ipv4Addr::from(array::<4>(&id, 4)?),
        AF_INET6 => match Ipv6Addr::from(array::<16>(&id, 4)?) {
            Ipv6Addr::UNSPECIFIED if takes_ipv4(body) => Ipv4Addr::UNSPECIFIED,
            address => address.to_ipv4_mapped().unwrap_or_else(|| host_alias(address)),
        },
        _ => return None,
    };
    let port = u16::from_be_bytes(array(&id, 0)?);
    let inode = u32::from_ne_bytes(array(body, INODE_IN_ANSWER)?);
    let device = u32::from_ne_bytes(array(&id, INTERFACE_IN_ID)?);
    let is_dual_stack = *body.first()? == AF_INET6 && address.is_unspecified();
    Some(Listener { protocol, address, port, inode, device, is_dual_stack })
}

/// Reads the local address of a listener, without an alias. A socket for both IP versions has 0.0.0.0.
pub fn listening_address(body: &[u8]) -> Option<SocketAddr> {
    let mut local = tcp_connection(body)?.local;
    if local.ip() == Ipv6Addr::UNSPECIFIED && takes_ipv4(body) {
        local.set_ip(Ipv4Addr::UNSPECIFIED.into());
    }
    Some(local)
}

/// Reads the local port of a socket of either family.
pub fn local_port(body: &[u8]) -> Option<u16> {
    array(body, ID_IN_ANSWER).map(u16::from_be_bytes)
}

/// True for a placeholder socket of swarmnet, whichever process has it open. The kernel reports marks only to
/// callers with `CAP_NET_ADMIN`.
pub fn is_placeholder(body: &[u8]) -> bool {
    attribute(body, INET_DIAG_MARK).is_some_and(|mark| mark == PLACEHOLDER_MARK.to_ne_bytes())
}

/// True if an IPv6 socket also receives IPv4 packets, by the attribute `INET_DIAG_SKV6ONLY`.
fn takes_ipv4(body: &[u8]) -> bool {
    attribute(body, INET_DIAG_SKV6ONLY).is_none_or(|value| value.first() == Some(&0))
}

fn attribute(body: &[u8], kind: u16) -> Option<&[u8]> {
    attributes::find(body.get(ANSWER..)?, kind)
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ID_IN_REQUEST: usize = 8;

    fn answer(family: u8, peer: &[u8]) -> Vec<u8> {
        let mut body = vec![family, 1, 0, 0];
        body.extend([0x9c, 0x40, 0, 53]);
        body.extend([0; 16]);
        body.extend(peer.iter().copied().chain(std::iter::repeat(0)).take(16));
        body.extend([0; 4]);
        body.extend(7_u32.to_ne_bytes());
        body.extend(1_u32.to_ne_bytes());
        body.extend([0; 20]);
        let length = u32::try_from(HEADER + body.len()).unwrap();
        let mut bytes = length.to_ne_bytes().to_vec();
        bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        bytes.extend([0; 10]);
        bytes.extend(body);
        bytes
    }

    #[test]
    fn sockets_of_both_families_are_read_with_their_peer() {
        let mut bytes = answer(AF_INET, &[10, 0, 1, 4]);
        let mapped = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 0, 1, 5];
        bytes.extend(answer(AF_INET6, &mapped));
        bytes.extend(answer(AF_INET6, &[0x20, 1]));
        let found = messages(&bytes, tcp_connection);
        let peers: Vec<_> = found
            .iter()
            .map(|message| match message {
                DiagMessage::Socket(socket) => Some(socket.peer.to_string()),
                DiagMessage::Other | DiagMessage::Done | DiagMessage::Answer(_) => None,
            })
            .collect();
        let expected = ["10.0.1.4:53", "10.0.1.5:53", "[2001::]:53"];
        assert_eq!(peers, expected.map(|peer| Some(peer.to_owned())));
    }

    /// Returns an IPv6 socket bound to `address`, with or without the attribute for "IPv6 only".
    fn bound(address: Ipv6Addr, v6only: Option<u8>) -> Vec<u8> {
        let mut body = vec![0; ANSWER];
        body[0] = AF_INET6;
        body[ID_IN_ANSWER..][..2].copy_from_slice(&22_u16.to_be_bytes());
        body[ID_IN_ANSWER + 4..][..16].copy_from_slice(&address.octets());
        body[INODE_IN_ANSWER..].copy_from_slice(&4711_u32.to_ne_bytes());
        // An attribute with two bytes, and two to fill up, comes first.
        body.extend([6_u16.to_ne_bytes(), 5_u16.to_ne_bytes(), [0; 2], [0; 2]].concat());
        if let Some(flag) = v6only {
            body.extend([5_u16.to_ne_bytes(), INET_DIAG_SKV6ONLY.to_ne_bytes()].concat());
            body.extend([flag, 0, 0, 0]);
        }
        body
    }

    #[test]
    fn a_listener_of_ipv6_takes_ipv4_unless_it_says_otherwise() {
        let all = Listener { inode: 4711, ..Listener::unknown(TCP, 22) };
        let read = |address, v6only| listener(&bound(address, v6only), TCP);
        let dual_stack = Listener { is_dual_stack: true, ..all };
        assert_eq!(read(Ipv6Addr::UNSPECIFIED, Some(0)), Some(dual_stack));
        assert_eq!(read(Ipv6Addr::UNSPECIFIED, None), Some(dual_stack));
        let by_alias = |address| Some(Listener { address: host_alias(address), ..all });
        assert_eq!(read(Ipv6Addr::UNSPECIFIED, Some(1)), by_alias(Ipv6Addr::UNSPECIFIED));
        let own = Ipv4Addr::new(10, 0, 0, 1);
        assert_eq!(read(own.to_ipv6_mapped(), None), Some(Listener { address: own, ..all }));
        assert_eq!(read(Ipv6Addr::LOCALHOST, None), by_alias(Ipv6Addr::LOCALHOST));
    }

    #[test]
    fn the_address_of_a_listener_is_never_an_alias() {
        let read = |address, v6only| listening_address(&bound(address, Some(v6only))).unwrap();
        assert_eq!(read(Ipv6Addr::UNSPECIFIED, 1).to_string(), "[::]:22");
        assert_eq!(read(Ipv6Addr::UNSPECIFIED, 0).to_string(), "0.0.0.0:22");
        assert_eq!(read(Ipv6Addr::LOCALHOST, 0).to_string(), "[::1]:22");
        assert_eq!(read(Ipv4Addr::LOCALHOST.to_ipv6_mapped(), 0).to_string(), "127.0.0.1:22");
    }

    #[test]
    fn only_our_mark_makes_a_placeholder() {
        let unmarked = bound(Ipv6Addr::UNSPECIFIED, None);
        let marked = |mark: u32| {
            [unmarked.clone(), attributes::attribute(INET_DIAG_MARK, &mark.to_ne_bytes())].concat()
        };
        assert!(is_placeholder(&marked(PLACEHOLDER_MARK)));
        assert!(!is_placeholder(&marked(1)));
        assert!(!is_placeholder(&unmarked));
    }

    #[test]
    fn the_end_of_a_socket_names_it_as_the_dump_did() {
        let bytes = answer(AF_INET, &[10, 0, 1, 4]);
        let request = destroy_tcp(&bytes[HEADER..]).unwrap();
        assert_eq!(request.len(), HEADER + REQUEST);
        let (id, told) = (HEADER + ID_IN_REQUEST, HEADER + ID_IN_ANSWER);
        assert_eq!(request[id..id + ID], bytes[told..told + ID]);
        assert_eq!(request[HEADER..HEADER + 2], [AF_INET, TCP]);
    }

    #[test]
    fn answers_carry_the_number_of_the_error() {
        let mut bytes = 36_u32.to_ne_bytes().to_vec();
        bytes.extend(NLMSG_ERROR.to_ne_bytes());
        bytes.extend([0; 10]);
        bytes.extend((-95_i32).to_ne_bytes());
        bytes.extend([0; 16]);
        assert_eq!(messages(&bytes, tcp_connection), [DiagMessage::Answer(95)]);
    }

    proptest! {
        #[test]
        fn no_bytes_are_too_strange(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let read = |body: &[u8]| listener(body, TCP).map(|_| ()).or(tcp_connection(body).map(|_| ()));
            prop_assert!(messages(&bytes, read).len() <= bytes.len());
        }

        #[test]
        fn a_dump_cut_anywhere_ends_there(cut in 0_usize..200) {
            let bytes = answer(AF_INET, &[10, 0, 1, 4]).repeat(2);
            let whole = bytes.len() / 2;
            let expected = cut.min(bytes.len()) / whole;
            let messages = messages(&bytes[..cut.min(bytes.len())], tcp_connection);
            prop_assert_eq!(messages.len(), expected);
        }
    }
}
