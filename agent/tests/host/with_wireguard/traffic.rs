//! Traffic of the containers and of a client: every packet has a text that the wire is searched for.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use swarmnet_ebpf::netns;

use super::server::Container;
use super::wire::SECRET;

pub(super) const WEB: &str = "10.0.1.6:80";
pub(super) const VIP: &str = "10.0.1.2:80";
pub(super) const BROADCAST: &str = "10.0.1.255:80";
pub(super) const PUBLISHED: &str = "192.168.7.1:30000";
/// Longest wait for one answer.
const TIMEOUT: Duration = Duration::from_secs(2);
const STREAM_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends back whatever arrives at port 80, by UDP and TCP, until the process ends.
pub(super) fn serve(container: &Container) {
    let socket = container.udp(80);
    spawn(move || {
        let mut datagram = vec![0; 1 << 16];
        while let Ok((length, sender)) = socket.recv_from(&mut datagram) {
            let _lost = socket.send_to(&datagram[..length], sender);
        }
    });
    let listener = netns::inside(&container.namespace, || TcpListener::bind("0.0.0.0:80")).unwrap();
    spawn(move || {
        for stream in listener.incoming().flatten() {
            spawn(move || std::io::copy(&mut &stream, &mut &stream));
        }
    });
}

/// Sends the secret text to these addresses again and again, until the process ends.
pub(super) fn chatter(container: &Container, addresses: &'static [&'static str]) {
    let socket = broadcasting(container);
    spawn(move || {
        for address in addresses.iter().cycle() {
            let _lost = socket.send_to(SECRET, address);
            sleep(Duration::from_millis(100));
        }
    });
}

fn broadcasting(container: &Container) -> UdpSocket {
    let socket = container.udp(0);
    socket.set_broadcast(true).unwrap();
    socket
}

/// True if a datagram with `text` comes back.
pub(super) fn is_echoed(container: &Container, address: &str, text: &[u8]) -> bool {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let sent = [text, &NUMBER.fetch_add(1, Ordering::Relaxed).to_be_bytes()].concat();
    let socket = broadcasting(container);
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut answer = vec![0; sent.len()];
    socket.send_to(&sent, address).is_ok() && socket.recv(&mut answer).is_ok() && answer == sent
}

/// True if a socket receives the text soon.
pub(super) fn arrives(socket: &UdpSocket, text: &[u8]) -> bool {
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let (end, mut datagram) = (Instant::now() + TIMEOUT, [0; 100]);
    while Instant::now() < end {
        if socket.recv(&mut datagram).is_ok_and(|length| &datagram[..length] == text) {
            return true;
        }
    }
    false
}

pub(super) fn connect(container: &Container, address: &str) -> TcpStream {
    let address = address.parse().unwrap();
    let stream = netns::inside(&container.namespace, || {
        TcpStream::connect_timeout(&address, STREAM_TIMEOUT)
    });
    let stream = stream.unwrap();
    stream.set_read_timeout(Some(STREAM_TIMEOUT)).unwrap();
    stream
}

/// Sends a quarter of a megabyte of the secret text, and checks the echo.
pub(super) fn exchange(mut stream: &TcpStream) {
    let sent = SECRET.repeat(8_000);
    let mut answer = vec![0; sent.len()];
    std::thread::scope(|scope| {
        let (mut writer, sent) = (stream, &sent);
        scope.spawn(move || writer.write_all(sent).unwrap());
        stream.read_exact(&mut answer).unwrap();
    });
    assert!(answer == sent, "the echo differs");
}
