//! Sends a question to an upstream: by UDP from a new port, then by TCP if the reply is truncated.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, UdpSocket};
use tokio::time::timeout;

use crate::dns::forward::question::{Question, UpstreamAnswer, random_id};
use crate::dns::message::UDP_MAX;
use crate::dns::name::labels;
use crate::netlink::netns;

/// Time without a reply after which a datagram is sent again.
const RESEND: Duration = Duration::from_secs(1);
/// Longest reply accepted by UDP, in bytes; upstreams are told a smaller size.
const DATAGRAM_MAX: usize = 4_096;

/// Asks an upstream and waits for the reply; the caller sets the deadline.
///
/// # Errors
/// The upstream cannot be reached, or its reply cannot be read.
pub(super) async fn ask(question: &Question, server: IpAddr) -> io::Result<UpstreamAnswer> {
    let id = random_id();
    let packet = encode(question, id)?;
    let to = SocketAddr::new(server, question.ports.udp);
    if let Some(found) = by_udp(question, to, id, &packet).await? {
        return Ok(found);
    }
    by_tcp(question, SocketAddr::new(server, question.ports.tcp), id, &packet).await
}

/// Returns the reply, or `None` if the answer is too long for a datagram.
async fn by_udp(
    question: &Question,
    to: SocketAddr,
    id: u16,
    packet: &[u8],
) -> io::Result<Option<UpstreamAnswer>> {
    let socket = open(question, to, Type::DGRAM).await?;
    let socket = UdpSocket::from_std(socket.into())?;
    // A connected socket receives only this upstream's datagrams, and reports a closed port.
    socket.connect(to).await?;
    loop {
        socket.send(packet).await?;
        let sent = Instant::now();
        while let Some(left) = RESEND.checked_sub(sent.elapsed()) {
            let Ok(received) = timeout(left, receive(&socket)).await else { break };
            match accept(question, id, &received?) {
                MatchResult::Reply(found) if found.message.metadata.truncation => return Ok(None),
                MatchResult::Reply(found) => return Ok(Some(*found)),
                MatchResult::Unreadable => return Ok(None),
                MatchResult::Foreign => {}
            }
        }
    }
}

/// Receives a datagram. The buffer is allocated only when data is ready, because many questions may
/// wait long.
async fn receive(socket: &UdpSocket) -> io::Result<Vec<u8>> {
    loop {
        socket.readable().await?;
        let mut bytes = vec![0; DATAGRAM_MAX];
        match socket.try_recv(&mut bytes) {
            Ok(length) => {
                bytes.truncate(length);
                return Ok(bytes);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

async fn by_tcp(
    question: &Question,
    to: SocketAddr,
    id: u16,
    packet: &[u8],
) -> io::Result<UpstreamAnswer> {
    let socket = open(question, to, Type::STREAM).await?;
    let mut stream = TcpSocket::from_std_stream(socket.into()).connect(to).await?;
    let length = u16::try_from(packet.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], packet].concat()).await?;
    let mut reply = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut reply).await?;
    match accept(question, id, &reply) {
        MatchResult::Reply(found) => Ok(*found),
        MatchResult::Unreadable | MatchResult::Foreign => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Opens a socket in the network namespace from which the question is asked.
async fn open(question: &Question, to: SocketAddr, kind: Type) -> io::Result<Socket> {
    let make = move || {
        let protocol = if kind == Type::DGRAM { Protocol::UDP } else { Protocol::TCP };
        let socket = Socket::new(Domain::for_address(to), kind, Some(protocol))?;
        socket.set_nonblocking(true)?;
        Ok(socket)
    };
    let Some(sandbox) = question.sandbox.clone() else { return make() };
    let joined = tokio::task::spawn_blocking(move || netns::inside(&sandbox, make)).await;
    joined.map_err(io::Error::other)?
}

fn encode(question: &Question, id: u16) -> io::Result<Vec<u8>> {
    let mut message = Message::new(id, MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = question.recursion_desired;
    message.metadata.checking_disabled = question.checking_disabled;
    let asked = question_of(&question.name, question.kind);
    message.add_query(asked.ok_or(io::ErrorKind::InvalidInput)?);
    if let Some(dnssec_ok) = question.edns {
        let mut edns = Edns::new();
        edns.set_max_payload(UDP_MAX).set_dnssec_ok(dnssec_ok);
        message.set_edns(edns);
    }
    message.to_vec().map_err(io::Error::other)
}

/// Returns the question for a name in wire format; `None` if the name is malformed.
pub(super) fn question_of(name: &[u8], kind: u16) -> Option<Query> {
    let mut name = Name::from_labels(labels(name)).ok()?;
    name.set_fqdn(true);
    Some(Query::query(name, RecordType::from(kind)))
}

/// Result of matching a received message with the question.
enum MatchResult {
    Reply(Box<UpstreamAnswer>),
    /// The reply to the question, but unreadable because it was cut off.
    Unreadable,
    /// A late reply, or a forged one.
    Foreign,
}

fn accept(question: &Question, id: u16, bytes: &[u8]) -> MatchResult {
    if bytes.get(..2) != Some(&id.to_be_bytes()[..]) {
        return MatchResult::Foreign;
    }
    let Ok(message) = Message::from_vec(bytes) else { return MatchResult::Unreadable };
    let metadata = &message.metadata;
    let refused = message.queries.is_empty() && metadata.response_code != ResponseCode::NoError;
    let same = message.queries.len() == 1
        && message.queries.first() == question_of(&question.name, question.kind).as_ref();
    if metadata.message_type != MessageType::Response || !(same || refused) {
        return MatchResult::Foreign;
    }
    MatchResult::Reply(Box::new(UpstreamAnswer {
        size: bytes.len(),
        message,
        at: Instant::now(),
        admitted: 0.into(),
    }))
}

/// Returns the message if it would be accepted as the reply.
#[cfg(test)]
pub(super) fn accepted(question: &Question, id: u16, bytes: &[u8]) -> Option<UpstreamAnswer> {
    match accept(question, id, bytes) {
        MatchResult::Reply(found) => Some(*found),
        MatchResult::Unreadable | MatchResult::Foreign => None,
    }
}
