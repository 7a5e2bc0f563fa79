//! Connections that the host has itself, with a published port as its own.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd as _;

use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, setsockopt, socket, sockopt,
};
use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;

use crate::BULK;
use crate::lab::{Lab, inside};
use crate::traffic::{DEADLINE, exchange};

const PUBLISHED: u16 = 30_000;
const OUTSIDE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 20, 20, 50), 9000);

/// Connects with a source port of the caller's choice.
fn connect_from(port: u16, to: SocketAddrV4) -> std::io::Result<TcpStream> {
    let own = socket(AddressFamily::Inet, SockType::Stream, SockFlag::empty(), None)?;
    setsockopt(&own, sockopt::ReuseAddr, &true)?;
    setsockopt(&own, sockopt::SendTimeout, &nix::sys::time::TimeVal::new(3, 0))?;
    bind(own.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, port))?;
    connect(own.as_raw_fd(), &SockaddrIn::from(to))?;
    Ok(own.into())
}

fn clients6_are_served(lab: &Lab) {
    let called = lab.tcp("c", "10.20.20.100:30000", BULK).unwrap();
    assert_eq!(called.0, "10.20.20.50");
    assert_eq!(lab.udp("c", "10.20.20.100:30000", 1400).unwrap().0, "10.20.20.50");
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_host_itself_may_call_from_a_published_port() {
    let lab = Lab::new_serving("own", &["t1"]);
    lab.serve("c", "10.20.20.50:9000");
    lab.serve_by(&[1]);
    let (client, seen) = inside(&lab.ns("h1"), || {
        let stream = connect_from(PUBLISHED, OUTSIDE).expect("an answer to the SYN");
        exchange(stream, BULK).expect("an answer to what follows")
    });
    assert_eq!((client.as_str(), seen.as_str()), ("10.20.20.100", "10.20.20.50:9000"));
    let answer = inside(&lab.ns("h1"), || {
        let socket = UdpSocket::bind(("0.0.0.0", PUBLISHED)).unwrap();
        socket.connect(OUTSIDE).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket.send(b"hello").unwrap();
        socket.recv(&mut [0; 100])
    });
    answer.expect("an answer by UDP");
    clients6_are_served(&lab);
}

#[test]
#[ignore = "needs root; run by make test"]
fn open_connections_outlive_that_their_port_is_published() {
    const LATE: u16 = 31_000;
    let lab = Lab::new_serving("late", &["t1"]);
    lab.serve_by(&[1]);
    let listener = inside(&lab.ns("h1"), || TcpListener::bind(("0.0.0.0", LATE)).unwrap());
    let to = SocketAddr::from(([10, 20, 20, 100], LATE));
    let mut client =
        inside(&lab.ns("c"), move || TcpStream::connect_timeout(&to, DEADLINE).unwrap());
    let (mut server, _) = listener.accept().unwrap();
    for proto in [6, 17] {
        let key = PortKey { port: Be16::new(LATE), proto, ..PortKey::default() };
        // Not for everybody, which the host's own are no matter of.
        for flags in [0, PORT_ALLOWLIST] {
            let port = Port { service_index: 2, target_port: Be16::new(80), flags };
            lab.hosts[0].maps().set::<Ports>(&key, &port).unwrap();
            let mut word = [0; 5];
            client.set_read_timeout(Some(DEADLINE)).unwrap();
            server.set_read_timeout(Some(DEADLINE)).unwrap();
            client.write_all(b"hello").unwrap();
            server.read_exact(&mut word).unwrap();
            server.write_all(&word).unwrap();
            client.read_exact(&mut word).unwrap();
            assert_eq!(&word, b"hello");
        }
        let port = Port { service_index: 2, target_port: Be16::new(80), flags: 0 };
        lab.hosts[0].maps().set::<Ports>(&key, &port).unwrap();
    }
    let called = lab.tcp("c", "10.20.20.100:31000", BULK).unwrap();
    assert_eq!(called.0, "10.20.20.50", "a new connection is the service's");
    clients6_are_served(&lab);
}
