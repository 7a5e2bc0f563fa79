//! Published ports that programs of the hosts have already: the programs keep them.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use swarmnet_ebpf::features::can_set_socket_errors;
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::lab::binaries;

use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for, within};
use crate::mesh::ipv6::change_addresses;

const PORT: &str = "8097";
const OWN: &str = "of the host";

/// Starts a web server on a host that says whose it is; `at` is its address with a colon, or empty.
fn start_program(lab: &Lab, host: &str, at: &str) {
    let program =
        format!("setsid busybox httpd -f -p {at}{PORT} -h $d </dev/null >/dev/null 2>&1 &");
    let line = format!("d=$(mktemp -d); echo {OWN} >$d/index.html; {program}");
    assert!(lab.sh(host, &line).ok());
    let url = format!("http://{}{PORT}/", if at.is_empty() { "localhost:" } else { at });
    wait_for("the web server listens", || lab.curl(host, &url).contains(OWN));
}

/// Ends the web servers of a host; what they serve at the moment goes on.
fn end_program(lab: &Lab, host: &str) {
    // Processes of all hosts are in one list; the network tells them apart.
    let line = "pkill --ns $$ --nslist net -f '^busybox httpd -f -p'";
    assert!(lab.sh(host, line).ok());
}

/// True if the program answers, false if a service does, and nothing if nobody does.
fn is_programs(lab: &Lab, from: &str, address: &str) -> Option<bool> {
    let answer = lab.curl(from, &format!("http://{address}:{PORT}/"));
    (answer.contains(OWN) || answer.contains("Hostname")).then(|| answer.contains(OWN))
}

fn take(lab: &Lab, host: &str) -> String {
    let swarmnet = binaries().join("swarmnet");
    let ran = lab.on(host, &[swarmnet.to_str().unwrap(), "port", "take", PORT]);
    ran.text()
}

pub(crate) fn stay_with_their_programs(lab: &Lab) {
    lab.form();
    for host in HOSTS {
        start_program(lab, host, "");
    }
    let mut session = lab.spawn("client", &["busybox", "nc", "node02", PORT]);
    let create = format!("docker service create --quiet --name who --publish {PORT}:80 whoami");
    let said = lab.sh("master", &create).stderr;
    assert_contains(
        &said,
        &format!("port {PORT}/tcp belongs to busybox on master, node01, node02"),
    );
    let all_own = || HOSTS.iter().all(|at| is_programs(lab, "client", at) == Some(true));
    assert!(all_own() && is_programs(lab, "node01", "localhost") == Some(true));
    assert_contains(&take(lab, "node01"), "still listens on port 8097/tcp");

    end_program(lab, "node01");
    lab.restart_daemon("node01");
    wait_for("the node is back", || lab.ready_nodes() == HOSTS.len());
    assert_eq!(is_programs(lab, "client", "node01"), None, "the port waits for its program");
    start_program(lab, "node01", "");
    assert!(all_own());
    write!(session.stdin.take().unwrap(), "GET / HTTP/1.0\r\n\r\n").unwrap();
    let mut heard = String::new();
    session.stdout.take().unwrap().read_to_string(&mut heard).unwrap();
    assert_contains(&heard, OWN);
    session.wait().unwrap();

    end_program(lab, "node02");
    let swarmnet = binaries().join("swarmnet");
    let status = || lab.on("master", &[swarmnet.to_str().unwrap(), "status"]).text();
    wait_for("the program is missed", || status().contains("is reserved for busybox"));
    assert_contains(&take(lab, "node02"), "is no longer reserved for a process");
    wait_for("the service has the port", || is_programs(lab, "client", "node02") == Some(false));
    // The next case publishes the port again.
    for host in ["master", "node01"] {
        end_program(lab, host);
        assert_contains(&take(lab, host), "is no longer reserved for a process");
    }
}

pub(crate) fn are_shared_by_address(lab: &Lab) {
    lab.form();
    let other = "10.20.20.210";
    let device = format!("$(ip -o addr show to {} | cut -d' ' -f2)", address("node01"));
    assert!(lab.sh("node01", &format!("ip addr add {other}/24 dev {device}")).ok());
    start_program(lab, "node01", &format!("{other}:"));
    start_program(lab, "node01", "127.0.0.1:");
    lab.create(&format!("--name who --publish {PORT}:80 whoami"));
    let at = |from: &str, address: &str| is_programs(lab, from, address);
    wait_for("the service answers", || at("client", "node01") == Some(false));
    assert_eq!(at("client", other), Some(true));
    assert_eq!(at("node01", "127.0.0.1"), Some(true));
    assert_eq!(at("node01", address("node01")), Some(false), "a host reaches its own port");

    let only = format!("--label-add swarmnet.publish.address={}", address("node01"));
    lab.docker(&format!("service update --detach {only} who"));
    wait_for("only one address is published", || at("client", "node02").is_none());
    assert_eq!(at("client", other), Some(true));
    assert_eq!(at("node01", address("node01")), Some(false));
    end_program(lab, "node01");
    assert!(lab.sh("node01", &format!("ip addr del {other}/24 dev {device}")).ok());
}

pub(crate) fn are_closed_without_a_manager(lab: &Lab) {
    lab.form();
    lab.create(&format!("--name who --publish {PORT}:80 whoami"));
    let is_served = || is_programs(lab, "client", "node01") == Some(false);
    wait_for("the service answers", is_served);
    lab.lab_ok(&["cut", "node01", "master"]);
    lab.set_options("node01", &format!("closed-ports = \"{PORT}\""));
    wait_for("the server leaves the port alone", || !is_served());

    lab.lab_ok(&["heal"]);
    lab.set_options("node01", "");
    wait_for("the service answers again", is_served);
}

fn bind_on_node(
    lab: &Lab,
    kind: Type,
    address: &str,
    device: Option<&'static str>,
) -> io::Result<Socket> {
    bind_socket(lab, kind, address, device, true)
}

fn bind_socket(
    lab: &Lab,
    kind: Type,
    address: &str,
    device: Option<&'static str>,
    reuses: bool,
) -> io::Result<Socket> {
    let bind = move |address: SocketAddr| {
        let socket = Socket::new(Domain::for_address(address), kind, None)?;
        socket.set_reuse_address(reuses)?;
        socket.set_reuse_port(reuses)?;
        socket.bind_device(device.map(str::as_bytes))?;
        if address.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        socket.bind(&address.into())?;
        if kind == Type::STREAM {
            socket.listen(1)?;
        }
        Ok(socket)
    };
    Client::on_host(lab, "node01", address).spawn(bind).join().unwrap()
}

fn is_refused(bound: &io::Result<Socket>) -> bool {
    let Err(error) = bound else { return false };
    let is_default_error =
        error.kind() == io::ErrorKind::PermissionDenied && !can_set_socket_errors();
    assert!(error.kind() == io::ErrorKind::AddrInUse || is_default_error, "{error}");
    true
}

const CHILD_START_TIME: Duration = Duration::from_secs(5);

/// Compares a service with a container that `docker run -p` has published at the same address.
pub(crate) fn at_one_address_allow_the_binds_that_docker_allows(lab: &Lab) {
    change_addresses(lab, "add");
    let published = [("127.0.0.1", "lo"), ("10.20.20.110", "eth0"), ("[fd20::110]", "eth0")];
    let mut differences = Vec::new();
    for (port, (at, own_device)) in (8_100..).zip(published) {
        let docker_port = port + 100;
        let run =
            format!("docker run -d -p {at}:{docker_port}:80 -p {at}:{docker_port}:80/udp whoami");
        lab.ok("node01", &["sh", "-fc", &run]);
        let label = format!("swarmnet.publish.address={}", at.trim_matches(['[', ']']));
        lab.create(&format!(
            "--name at{port} --label {label} -p {port}:80 -p {port}:80/udp whoami"
        ));
        let client = if own_device == "lo" { "node01" } else { "client" };
        let url = format!("http://{at}:{port}/");
        lab.await_page(client, &url);
        for (kind, host, device) in socket_kinds() {
            // With SO_REUSEADDR, any user could share the UDP socket of Docker's proxy. A service never shares.
            let docker_address = format!("{host}:{docker_port}");
            let docker_allows = || {
                !is_refused(&bind_socket(lab, kind, &docker_address, device, kind == Type::STREAM))
            };
            let beside_service = bind_on_node(lab, kind, &format!("{host}:{port}"), device);
            // Docker's proxy conflicts with this socket, although no client of the port could reach it.
            let is_on_other_device = kind == Type::STREAM
                && host == "0.0.0.0"
                && device.is_some_and(|device| device != own_device);
            let agrees = if is_refused(&beside_service) {
                !is_on_other_device && !docker_allows()
            } else {
                // A child of another case can hold the previous socket between its fork and its exec.
                is_on_other_device || within(CHILD_START_TIME, docker_allows)
            };
            if !agrees {
                differences
                    .push(format!("at {at}: {kind:?} {host} {device:?}: {beside_service:?}"));
            }
            assert_contains(&lab.curl(client, &url), "Hostname");
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");

    // If the node has noticed one of the sockets above, it keeps the port for that socket at its address.
    wait_for("no port is reserved for an earlier socket", || {
        lab.sh("node01", "swarmnet port take 8100/tcp; swarmnet port take 8100/udp");
        !lab.sh("node01", "swarmnet status").text().contains("8100")
    });
    keep_their_ports_beside_allowed_sockets(lab);
}

fn keep_their_ports_beside_allowed_sockets(lab: &Lab) {
    let sockets = [("[::]:8100", None), ("0.0.0.0:8100", Some("eth0")), ("0.0.0.0:8102", None)];
    let _listeners =
        sockets.map(|(address, device)| bind_on_node(lab, Type::STREAM, address, device).unwrap());
    // Each new port makes the node look at all listeners again: the first daemon, and then its successor.
    for port in [8_110, 8_111] {
        lab.create(&format!(
            "--name later{port} --constraint node.hostname==node01 -p {port}:80 whoami"
        ));
        assert_contains(&lab.curl("node01", "http://127.0.0.1:8100/"), "Hostname");
        assert_contains(&lab.curl("client", "http://[fd20::110]:8102/"), "Hostname");
        assert!(is_refused(&bind_on_node(lab, Type::STREAM, "127.0.0.1:8100", None)));
        let status = lab.sh("node01", "swarmnet status").text();
        assert!(!status.contains("8100"), "{status}");
        lab.restart_daemon("node01");
    }
}

/// Returns type, address and interface of sockets that a program of node01 may bind.
fn socket_kinds() -> Vec<(Type, &'static str, Option<&'static str>)> {
    let mut kinds = Vec::new();
    for kind in [Type::STREAM, Type::DGRAM] {
        for host in ["0.0.0.0", "127.0.0.1", "10.20.20.110", "[::]", "[::1]", "[fd20::110]"] {
            kinds.extend([None, Some("lo"), Some("eth0")].map(|device| (kind, host, device)));
        }
    }
    // The kernel allows this address only on its own interface.
    kinds.retain(|(_, host, device)| (*host, *device) != ("[::1]", Some("eth0")));
    kinds
}

pub(crate) fn are_refused_to_later_programs(lab: &Lab) {
    change_addresses(lab, "add");
    let bind_earlier = || {
        [("[::]:8095", None), ("0.0.0.0:8096", Some("eth0"))]
            .map(|(address, device)| bind_on_node(lab, Type::STREAM, address, device).unwrap())
    };
    let earlier = bind_earlier();
    lab.create(
        "--name who --constraint node.hostname==node01 -p 8095:80 -p 8096:80 -p 8097:80 -p 8097:80/udp \
         -p mode=host,published=8098,target=80 whoami",
    );
    lab.await_page("client", "http://node01:8098/");
    for (kind, port) in [(Type::STREAM, 8097), (Type::DGRAM, 8097), (Type::STREAM, 8098)] {
        for host in ["0.0.0.0", address("node01"), "[::]", "[fd20::110]", "[::1]"] {
            for device in [None, Some("eth0")] {
                let bound = bind_on_node(lab, kind, &format!("{host}:{port}"), device);
                assert!(is_refused(&bound), "{kind:?} {host}:{port} {device:?}");
            }
        }
    }

    drop(earlier);
    drop(bind_earlier());
    lab.lab_ok(&["kill", "node01", "host"]);
    lab.lab_ok(&["start", "node01", "host"]);
    lab.await_page("client", "http://node01:8095/");
    drop(bind_earlier());
}
