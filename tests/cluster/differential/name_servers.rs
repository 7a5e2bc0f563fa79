//! Sequences about names outside the swarm, with two name servers on the host `client`.
//!
//! The first label of a name tells the servers how to behave. An address in an answer is that of
//! the server, so a fact shows whose answer has counted.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use swarmnet_tests::harness::clients::Client;

use super::facts::Facts;
use super::pair::{CREATE, Pair, SERVER};
use super::swarm::Swarm;
use crate::lab::within;
use crate::network::churn::query;

const FIRST: Ipv4Addr = Ipv4Addr::new(10, 20, 20, 50);
const SECOND: Ipv4Addr = Ipv4Addr::new(10, 20, 20, 51);
/// How long glibc, musl and Go wait for a reply.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time in which a resolver must notice that a server has returned.
const RECOVERY: Duration = Duration::from_secs(5);
/// Time that the first server takes for names that begin with `slow`.
const SLOW_REPLY: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

const HEADER: usize = 12;
const TRUNCATED: u8 = 0x02;
const A: u16 = 1;
const SOA: u16 = 6;
const TXT: u16 = 16;
const ANY: u16 = 255;
const PRIVATE_TYPE: u16 = 65_280;
const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
const NOTIMP: u8 = 4;
const REFUSED: u8 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Udp,
    Tcp,
}

/// First label and type of a query, and the reply that Docker's resolver gives.
type Lookup = (&'static str, u16, &'static str);

const FROM_FIRST: &str = "code 0: 1=[10, 20, 20, 50]";
const FROM_SECOND: &str = "code 0: 1=[10, 20, 20, 51]";

/// Lookups for both transports. Those of `internal` show that the one before has done no harm.
const LOOKUPS: [Lookup; 12] = [
    ("plain", A, FROM_FIRST),
    ("slow", A, FROM_FIRST),
    ("internal-1", A, FROM_FIRST),
    ("ignored", A, FROM_SECOND),
    ("internal-2", A, FROM_FIRST),
    ("filtered", A, "code 3:"),
    ("refused", A, FROM_SECOND),
    ("failed", A, FROM_SECOND),
    ("refused-by-both", A, "code 2:"),
    ("unsupported", A, "code 4:"),
    ("plain", ANY, "code 0: 1=[10, 20, 20, 50] 16=[1, 120]"),
    ("plain", PRIVATE_TYPE, "code 0: 65280=[]"),
];

pub(super) fn run(pair: &mut Pair) {
    let is_first_dead = Arc::new(AtomicBool::new(false));
    let _servers = pair.both(|swarm| {
        swarm.0.ok("client", &["ip", "address", "add", &format!("{SECOND}/32"), "dev", "lo"]);
        [
            NameServer::start(swarm, FIRST, &is_first_dead),
            NameServer::start(swarm, SECOND, &Arc::default()),
        ]
    });
    pair.prepare(&format!(
        "{CREATE} --name app --network front --constraint node.role==manager \
         --dns {FIRST} --dns {SECOND} {SERVER}"
    ));
    pair.await_state(|swarm| {
        swarm.tasks("app").iter().any(|task| task["Status"]["State"] == "running")
    });
    for transport in [Transport::Udp, Transport::Tcp] {
        compare(pair, transport, &LOOKUPS);
        is_first_dead.store(true, Ordering::SeqCst);
        compare(pair, transport, &[("internal-3", A, "code 3:"), ("other", A, FROM_SECOND)]);
        is_first_dead.store(false, Ordering::SeqCst);
        await_recovery(pair, transport);
        compare(pair, transport, &[("internal-3", A, FROM_FIRST), ("other", A, FROM_FIRST)]);
    }
    compare(pair, Transport::Udp, &[("large", A, "truncated")]);
    compare(pair, Transport::Tcp, &[("large", A, "code 0: 100 records"), ("tcp", A, FROM_FIRST)]);
}

/// Waits until both resolvers prefer the first server again.
///
/// The name is a slow one: a resolver does not wait for it while it considers the server down, so
/// these lookups show the recovery without causing it.
fn await_recovery(pair: &Pair, transport: Transport) {
    let have_recovered = pair.both(|swarm| {
        let client = client_of_resolver(swarm);
        within(RECOVERY, || {
            look_up(&client, "slow-recovery", A, transport).join().unwrap() == FROM_FIRST
        })
    });
    assert_eq!(have_recovered, [true; 2], "recovery of Docker and swarmnet by {transport:?}");
}

/// Sends each query once through both resolvers, because a second try would hide a wrong reply.
fn compare(pair: &mut Pair, transport: Transport, lookups: &[Lookup]) {
    let clients = pair.both(client_of_resolver);
    let mut differences = Vec::new();
    for (label, kind, expected) in lookups {
        let subject = format!("dns.{label} type {kind} by {transport:?}");
        let running = clients.each_ref().map(|client| look_up(client, label, *kind, transport));
        let replies = running.map(|thread| thread.join().unwrap());
        assert_eq!(replies[0], *expected, "Docker's reply: {subject}");
        let [docker, ours] = replies.map(|reply| Facts::default().text(&subject, &reply));
        differences.extend(docker.differences(&ours));
    }
    pair.record(1, lookups.len(), differences);
}

fn client_of_resolver(swarm: &Swarm) -> Client {
    let script = "awk '/^nameserver/ { print $2; exit }' /etc/resolv.conf";
    let resolver = swarm.inside("$(docker ps -q --filter name=app)", script);
    Client::in_task(&swarm.0, "master", "app", &format!("{}:53", resolver.trim()))
}

/// Starts a lookup on a thread, which returns the description of the reply or the error.
fn look_up(client: &Client, label: &str, kind: u16, transport: Transport) -> JoinHandle<String> {
    let query = query::question_for(&format!("{label}.example"), kind);
    client.spawn(move |resolver| match exchange(&query, resolver, transport) {
        Ok(reply) => describe(&reply),
        Err(error) => error.to_string(),
    })
}

fn exchange(query: &[u8], resolver: SocketAddr, transport: Transport) -> io::Result<Vec<u8>> {
    if transport == Transport::Tcp {
        let mut stream = TcpStream::connect_timeout(&resolver, CLIENT_TIMEOUT)?;
        stream.set_read_timeout(Some(CLIENT_TIMEOUT))?;
        write_message(&mut stream, query)?;
        return read_message(&mut stream);
    }
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    socket.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    socket.send_to(query, resolver)?;
    let mut reply = [0; 512];
    let length = socket.recv(&mut reply)?;
    Ok(reply[..length].to_vec())
}

/// Returns the code of a reply, and type and data of its answers.
fn describe(reply: &[u8]) -> String {
    if reply[2] & TRUNCATED != 0 {
        return "truncated".to_owned();
    }
    let answers = query::answers(reply).unwrap();
    let mut words = vec![format!("code {}:", reply[3] & 0x0f)];
    if answers.len() > 2 {
        words.push(format!("{} records", answers.len()));
    } else {
        words.extend(answers.iter().map(|(kind, data)| format!("{kind}={data:?}")));
    }
    words.join(" ")
}

fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).unwrap();
    stream.write_all(&[&length.to_be_bytes(), message].concat())
}

fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message)?;
    Ok(message)
}

/// Name server on a thread; it ends with the value.
struct NameServer {
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Clone)]
struct Behaviour {
    address: Ipv4Addr,
    is_dead: Arc<AtomicBool>,
}

impl NameServer {
    fn start(swarm: &Swarm, address: Ipv4Addr, is_dead: &Arc<AtomicBool>) -> Self {
        let behaviour = Behaviour { address, is_dead: Arc::clone(is_dead) };
        let is_stopped = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&is_stopped);
        let host = Client::outside(&swarm.0, &format!("{address}:53"));
        let thread = host.spawn(move |local| behaviour.serve(local, &stop));
        Self { is_stopped, thread: Some(thread) }
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        // A failure of the thread has already shown as missing replies.
        let _ended = self.thread.take().map(JoinHandle::join);
    }
}

impl Behaviour {
    /// Answers each query on a thread of its own, so that a slow name delays no other.
    fn serve(&self, local: SocketAddr, is_stopped: &AtomicBool) {
        let socket = Arc::new(UdpSocket::bind(local).unwrap());
        socket.set_read_timeout(Some(POLL_INTERVAL)).unwrap();
        let listener = TcpListener::bind(local).unwrap();
        listener.set_nonblocking(true).unwrap();
        while !is_stopped.load(Ordering::SeqCst) {
            let mut query = [0; 512];
            if let Ok((length, peer)) = socket.recv_from(&mut query) {
                let behaviour = self.clone();
                let socket = Arc::clone(&socket);
                thread::spawn(move || {
                    if let Some(reply) = behaviour.reply(&query[..length], Transport::Udp) {
                        socket.send_to(&reply, peer).unwrap();
                    }
                });
            }
            if let Ok((stream, _)) = listener.accept() {
                let behaviour = self.clone();
                thread::spawn(move || behaviour.converse(stream));
            }
        }
    }

    fn converse(&self, mut stream: TcpStream) -> io::Result<()> {
        loop {
            if let Some(reply) = self.reply(&read_message(&mut stream)?, Transport::Tcp) {
                write_message(&mut stream, &reply)?;
            }
        }
    }

    fn reply(&self, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
        if self.is_dead.load(Ordering::SeqCst) {
            return None;
        }
        let name = query::name(query).unwrap();
        let label = name.split('.').next().unwrap();
        let mut reply = Reply::to(query);
        let own_address = self.address.octets();
        match (label, self.address == FIRST) {
            ("ignored", true) => return None,
            ("tcp", _) if transport == Transport::Udp => return None,
            ("refused", true) | ("refused-by-both", _) => reply.set_code(REFUSED),
            ("failed", true) => reply.set_code(SERVFAIL),
            ("unsupported", true) => reply.set_code(NOTIMP),
            ("filtered", true) => reply.deny(),
            (_, false) if label.starts_with("internal") => reply.deny(),
            (_, true) if label.starts_with("slow") => {
                thread::sleep(SLOW_REPLY);
                reply.add_answer(A, &own_address);
            }
            ("large", _) if transport == Transport::Udp => reply.bytes[2] |= TRUNCATED,
            ("large", _) => (0..100).for_each(|host| reply.add_answer(A, &[192, 0, 2, host])),
            _ if reply.kind == A => reply.add_answer(A, &own_address),
            _ if reply.kind == ANY => {
                reply.add_answer(A, &own_address);
                reply.add_answer(TXT, b"\x01x");
            }
            _ if reply.kind == PRIVATE_TYPE => reply.add_answer(PRIVATE_TYPE, &[]),
            _ => {}
        }
        Some(reply.bytes)
    }
}

/// Reply whose records may be cached for five minutes.
struct Reply {
    bytes: Vec<u8>,
    /// Type that the query asks for.
    kind: u16,
}

impl Reply {
    const TTL: [u8; 4] = 300_u32.to_be_bytes();

    fn to(query: &[u8]) -> Self {
        let name_end = HEADER + query[HEADER..].iter().position(|byte| *byte == 0).unwrap() + 1;
        let flags_and_counts = [0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0];
        Self {
            bytes: [&query[..2], &flags_and_counts, &query[HEADER..name_end + 4]].concat(),
            kind: u16::from_be_bytes([query[name_end], query[name_end + 1]]),
        }
    }

    fn set_code(&mut self, code: u8) {
        self.bytes[3] |= code;
    }

    fn add_answer(&mut self, kind: u16, data: &[u8]) {
        self.bytes[7] += 1;
        self.append(kind, data);
    }

    /// Says that the name does not exist, with the SOA record that allows caching.
    fn deny(&mut self) {
        self.set_code(NXDOMAIN);
        self.bytes[9] += 1;
        self.append(SOA, &[&[0, 0], &Self::TTL.repeat(5)[..]].concat());
    }

    fn append(&mut self, kind: u16, data: &[u8]) {
        let length = u16::try_from(data.len()).unwrap().to_be_bytes();
        let fields = [&[0xc0, 12][..], &kind.to_be_bytes(), &[0, 1], &Self::TTL, &length, data];
        self.bytes.extend(fields.concat());
    }
}
