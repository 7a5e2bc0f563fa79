//! The resolver at its own addresses, with upstreams of the host and of a task's sandbox.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swarmnet_agent::dns::{Resolver, Settings, Sockets, Table, UpstreamFiles};
use swarmnet_agent::endpoint_journal::{Endpoint, EndpointJournal, NetworkKind};
use swarmnet_agent::netlink::netns;
use swarmnet_ebpf::abi::{DNS_CLIENTS, RESOLVER};
use swarmnet_model::{NodeId, Task, TaskId, TaskSpec, TaskState, TaskStatus, Timestamp, testing};

use crate::test_host::{on_a_new_host, run};

const SANDBOX: &str = "/run/netns/sandbox";

fn task(name: &str, nameservers: &[&str]) -> Task {
    let mut spec = TaskSpec::default();
    spec.container.dns.nameservers = nameservers.iter().map(|text| (*text).to_owned()).collect();
    let status = TaskStatus::new(Timestamp::UNSET, TaskState::Running, "");
    Task { node_id: Some(NodeId::from_text("n")), spec, status, ..testing::task(name, "s") }
}

fn endpoint(task: &str, endpoint_index: u32) -> Endpoint {
    let address = "172.31.240.2/32".parse().unwrap();
    Endpoint {
        endpoint_index,
        sandbox: Some(PathBuf::from(SANDBOX)),
        ..Endpoint::new(NetworkKind::Gateway, TaskId::from_text(task), address, 1_450)
    }
}

/// Answers every query with one address, until the test's process ends.
fn serve(socket: UdpSocket, addr: Ipv4Addr) {
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut query) {
            let mut reply = query[..length].to_vec();
            (reply[2], reply[7]) = (0x81, 1);
            reply.extend(b"\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x3c\x00\x04");
            reply.extend(addr.octets());
            let _gone = socket.send_to(&reply, from);
        }
    });
}

/// Asks by the attachment of this index; returns the code and the last four bytes, the address.
fn ask(endpoint_index: u32, label: &str) -> (u8, [u8; 4]) {
    let source = Ipv4Addr::from(u32::from(DNS_CLIENTS) + endpoint_index);
    let socket = UdpSocket::bind((source, 0)).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    let mut query = b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00".to_vec();
    query.push(u8::try_from(label.len()).unwrap());
    query.extend(label.as_bytes());
    query.extend(b"\x07example\x00\x00\x01\x00\x01");
    socket.send_to(&query, (RESOLVER, 53)).unwrap();
    let mut reply = [0; 512];
    let length = socket.recv(&mut reply).unwrap();
    (reply[3] & 0x0f, *reply[..length].last_chunk().unwrap())
}

#[test]
#[ignore = "needs root; run by make test"]
fn upstreams_that_a_task_names_are_asked_from_its_sandbox_and_those_of_the_host_from_the_host() {
    on_a_new_host(|host| async move {
        for addr in [format!("{RESOLVER}/32"), "169.254.192.1/32".into(), "169.254.192.2/32".into()]
        {
            run("ip", &["addr", "add", &addr, "dev", "lo"]);
        }
        run("ip", &["netns", "add", "sandbox"]);
        run("ip", &["-n", "sandbox", "link", "set", "lo", "up"]);
        // The same address twice: only the namespace tells them apart.
        let inside = netns::inside(Path::new(SANDBOX), || UdpSocket::bind("127.0.0.1:53"));
        serve(inside.unwrap(), Ipv4Addr::new(203, 0, 113, 1));
        serve(UdpSocket::bind("127.0.0.1:53").unwrap(), Ipv4Addr::new(203, 0, 113, 2));
        let resolv_conf = host.directory.path().join("resolv.conf");
        std::fs::write(&resolv_conf, "nameserver 127.0.0.1\n").unwrap();

        let tasks = [task("own", &["127.0.0.1"]), task("plain", &[])];
        let view = testing::view(tasks.map(|task| testing::assigned(task).into()));
        let mut journal = EndpointJournal::default();
        journal.endpoints.insert("a".to_owned(), endpoint("own", 1));
        journal.endpoints.insert("b".to_owned(), endpoint("plain", 2));
        let table = Arc::new(Table::default());
        table.view_changed(&Arc::new(view), || journal.into());

        let udp = UdpSocket::bind((RESOLVER, 53)).unwrap();
        let tcp = TcpListener::bind((RESOLVER, 53)).unwrap();
        let sockets = Sockets { udp, tcp };
        let resolver =
            Resolver::start(sockets, table, Settings::new(UpstreamFiles::resolv_conf(resolv_conf)))
                .unwrap();
        let asking = |endpoint_index, label: &'static str| async move {
            tokio::task::spawn_blocking(move || ask(endpoint_index, label)).await.unwrap()
        };
        assert_eq!(asking(1, "one").await, (0, [203, 0, 113, 1]));
        assert_eq!(asking(2, "one").await, (0, [203, 0, 113, 2]));
        // A sandbox that is gone cannot be asked from; nobody else is asked instead.
        run("ip", &["netns", "del", "sandbox"]);
        assert_eq!(asking(1, "two").await.0, 2);
        assert_eq!(asking(2, "two").await, (0, [203, 0, 113, 2]));
        resolver.stop().await;
    });
}
