//! Tests of port owners with real sockets: placeholders that live on in a child process.

#![expect(clippy::disallowed_methods, reason = "tests may run programs")]

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::process::{Child, Command};
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};

use super::*;
use crate::dataplane::ingress::HOST_PEER;
use crate::netlink::diag_message::{TCP, UDP};

const PORT: u16 = 8001;

/// Process that has a placeholder open, like a child of the daemon between `fork` and `exec`.
struct ChildWithSocket(Child);

impl ChildWithSocket {
    fn start(placeholders: &Placeholders, at: PortAddress) -> Self {
        Self(Command::new("sleep").arg("60").stdin(placeholders.duplicate(at)).spawn().unwrap())
    }
}

impl Drop for ChildWithSocket {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Runs a test for UDP and TCP, each in a new network namespace with a new state directory.
fn for_each_protocol(test: impl AsyncFn(&Path, PortAddress) + Sync) {
    for protocol in [UDP, TCP] {
        let run = || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            let script = format!("ip link set lo up && ip link add {HOST_PEER} type veth");
            assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
            let directory = tempfile::tempdir().unwrap();
            let at = PortAddress { protocol, address: Ipv4Addr::UNSPECIFIED, port: PORT };
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(test(directory.path(), at));
        };
        std::thread::scope(|scope| scope.spawn(run).join().unwrap());
    }
}

fn start_daemon(directory: &Path) -> HostPorts {
    HostPorts::open(directory, watch::channel(Vec::new()).0)
}

/// Returns the owners after a pass in which a service publishes the port.
async fn owners_after_pass(ports: &mut HostPorts, at: PortAddress) -> Vec<Owner> {
    let published = [(at.protocol, at.port)].into();
    let listeners = ports.listeners(&published, &BTreeSet::new());
    ports.follow_listeners(&published, &listeners).await;
    ports.port_owners.owners()
}

/// Binds a socket as another program would.
fn bind_as_other_program(at: PortAddress) -> std::io::Result<std::os::fd::OwnedFd> {
    match at.protocol {
        TCP => TcpListener::bind((at.address, at.port)).map(Into::into),
        _ => UdpSocket::bind((at.address, at.port)).map(Into::into),
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_closed_placeholder_in_a_child_process_owns_no_port() {
    for_each_protocol(async |directory, at| {
        let mut ports = start_daemon(directory);
        assert_eq!(owners_after_pass(&mut ports, at).await, []);
        ports.placeholders.hold(at).unwrap();
        let _child = ChildWithSocket::start(&ports.placeholders, at);
        ports.placeholders.let_go(at);
        assert_eq!(owners_after_pass(&mut ports, at).await, []);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_placeholder_in_the_child_of_a_killed_daemon_owns_no_port() {
    for_each_protocol(async |directory, at| {
        let mut killed = start_daemon(directory);
        killed.placeholders.hold(at).unwrap();
        let _child = ChildWithSocket::start(&killed.placeholders, at);
        drop(killed);
        assert_eq!(owners_after_pass(&mut start_daemon(directory), at).await, []);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_placeholder_is_bound_when_its_predecessor_is_gone() {
    for_each_protocol(async |directory, at| {
        let mut ports = start_daemon(directory);
        ports.placeholders.hold(at).unwrap();
        let child = ChildWithSocket::start(&ports.placeholders, at);
        // The service now publishes the port at one address.
        let at = PortAddress { address: Ipv4Addr::LOCALHOST, ..at };
        ports.placeholders.hold(at).expect("our own socket is no obstacle");
        assert_eq!(owners_after_pass(&mut ports, at).await, []);
        assert!(ports.placeholders.has_predecessors());
        drop(child);
        // A child of another test may have the socket for a moment, too.
        let deadline = Instant::now() + Duration::from_secs(10);
        while ports.placeholders.has_predecessors() {
            assert!(Instant::now() < deadline, "the port is never bound");
            assert_eq!(owners_after_pass(&mut ports, at).await, []);
        }
        assert_eq!(ports.placeholders.held(), [at].into());
        assert!(bind_as_other_program(at).is_err(), "the port is held");
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_closed_placeholder_hides_no_program_at_another_address() {
    for_each_protocol(async |directory, everywhere| {
        let mut ports = start_daemon(directory);
        let closed = PortAddress { address: Ipv4Addr::LOCALHOST, ..everywhere };
        ports.placeholders.hold(closed).unwrap();
        let _child = ChildWithSocket::start(&ports.placeholders, closed);
        ports.placeholders.let_go(closed);
        let other = PortAddress { address: Ipv4Addr::new(127, 0, 0, 2), ..everywhere };
        let _socket = bind_as_other_program(other).unwrap();
        assert!(ports.placeholders.hold(everywhere).is_err());
        assert_eq!(owners_after_pass(&mut ports, everywhere).await.len(), 1);
        ports.placeholders.hold(closed).expect("the program does not have this address");
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_socket_of_another_program_owns_its_port() {
    for_each_protocol(async |directory, at| {
        let _socket = bind_as_other_program(at).unwrap();
        let mut ports = start_daemon(directory);
        assert_eq!(owners_after_pass(&mut ports, at).await.len(), 1);
        assert!(ports.placeholders.hold(at).is_err());
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_program_that_came_while_no_daemon_ran_owns_no_served_port() {
    for_each_protocol(async |directory, at| {
        let _socket = bind_as_other_program(at).unwrap();
        let mut ports = start_daemon(directory);
        let served = [(at.protocol, at.port)].into();
        assert_eq!(ports.listeners(&served, &served), []);
        assert_eq!(owners_after_pass(&mut ports, at).await, []);
    });
}
