//! Swarm of two servers on one switch. The test plays the managers.
//!
//! ```text
//!   client ── a ── switch ── b         network secret: client (a), web (b), VIP 10.0.1.2, port 30000
//!                                       network public: left (a), right (b)
//! ```

use std::fs::File;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swarmnet_agent::managers::received_view::{ReceivedView, ViewSource};
use swarmnet_agent::wiring::Wiring as _;
use swarmnet_ebpf::netns;
use swarmnet_model::network::encryption::{EncryptionScope, NodeEncryption, TunnelKey};
use swarmnet_model::view::{Backend, NetworkItem, Peer, ServiceItem, Settings};
use swarmnet_model::{
    EndpointSpec, Item, NodeId, NodeView, PortSpec, Protocol, PublishMode, Task, Vip, testing,
};

use super::server::{Container, Server, path_of, shell};
use super::wire::Wire;

/// Not the default, which is also the port inside the encrypted tunnel.
pub(super) const DATA_PATH_PORT: u16 = 4790;
pub(super) const SECRET_VNI: u32 = 4097;
pub(super) const CLEAR_VNI: u32 = 4098;
pub(super) const A: usize = 0;
pub(super) const B: usize = 1;
const NAMES: [&str; 2] = ["a", "b"];
/// Name, server, network and address of each task.
const TASKS: [(&str, usize, &str, &str); 4] = [
    ("client", A, "secret", "10.0.1.5/24"),
    ("web", B, "secret", "10.0.1.6/24"),
    ("left", A, "public", "10.0.2.5/24"),
    ("right", B, "public", "10.0.2.6/24"),
];
/// Gateway address of the first container of a server.
const FIRST_GATEWAY: Ipv4Addr = Ipv4Addr::new(172, 31, 240, 1);
/// Longest wait for a state, in an emulated machine on a busy computer.
const DEADLINE: Duration = Duration::from_secs(150);

pub(super) struct Swarm {
    pub(super) servers: [Server; 2],
    /// Last number of each server's address.
    pub(super) addresses: [u8; 2],
    /// False while server `b` is removed: it gets no views, and `a` does not know it.
    pub(super) has_b: bool,
    pub(super) encrypts: bool,
    /// True if the servers meet at `fd20::` and the last number of their addresses.
    pub(super) by_ipv6: bool,
    pub(super) wire: Wire,
    generation: u64,
    /// Keys in the last views.
    told: [Option<TunnelKey>; 2],
    _switch: File,
}

pub(super) fn wait_for(what: &str, mut reached: impl FnMut() -> bool) {
    let end = Instant::now() + DEADLINE;
    while !reached() {
        assert!(Instant::now() < end, "not so within {} s: {what}", DEADLINE.as_secs());
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn ports() -> Vec<PortSpec> {
    let port = |protocol| PortSpec {
        name: String::new(),
        protocol,
        target_port: 80,
        published_port: 30_000,
        mode: PublishMode::Ingress,
    };
    vec![port(Protocol::Tcp), port(Protocol::Udp)]
}

fn task((name, server, network, address): (&str, usize, &str, &str)) -> Task {
    let ports = if name == "web" { ports() } else { Vec::new() };
    Task {
        node_id: Some(NodeId::from_text(NAMES[server])),
        endpoint_spec: EndpointSpec { ports, ..EndpointSpec::default() },
        attachments: vec![testing::attachment(network, address)],
        ..testing::task(name, name)
    }
}

impl Swarm {
    /// Starts both servers, without encrypted networks and containers.
    pub(super) fn start() -> Self {
        let switch = netns::inside_new(|| File::open("/proc/thread-self/ns/net")).unwrap();
        let on_switch = |line: &str| netns::inside(&switch, || Ok(shell(line))).unwrap();
        on_switch("ip link add switch up type bridge");
        let (servers, addresses) = ([Server::start(), Server::start()], [100, 110]);
        for ((server, name), last) in servers.iter().zip(NAMES).zip(addresses) {
            server.shell(&format!(
                "ip link add eth0 up type veth peer name to-{name} netns {}
                 ip address add 10.20.20.{last}/24 dev eth0; ip route add default via 10.20.20.1",
                path_of(&switch)
            ));
            on_switch(&format!("ip link set to-{name} up master switch"));
        }
        let (wire, told) = (Wire::tap(&switch), [None; 2]);
        let (has_b, encrypts, generation) = (true, false, 0);
        let mut swarm = Self {
            servers,
            addresses,
            by_ipv6: false,
            has_b,
            encrypts,
            wire,
            generation,
            told,
            _switch: switch,
        };
        swarm.tell();
        swarm
    }

    /// Connects a client to a second network card of server `a`, which has 192.168.7.1.
    pub(super) fn add_client6(&self) -> Container {
        let client6 = self.servers[A].add_namespace("client6");
        self.servers[A].shell(
            "ip link add eth1 up type veth peer name eth0 netns client6; ip address add 192.168.7.1/24 dev eth1
             ip -n client6 address add 192.168.7.2/24 dev eth0; ip -n client6 link set eth0 up",
        );
        client6
    }

    pub(super) fn start_container(&self, name: &str) -> Result<Container, String> {
        let found = TASKS.into_iter().find(|task| task.0 == name).unwrap();
        self.servers[found.1].start_container(&task(found), &self.view(found.1))
    }

    pub(super) fn report(&self, server: usize) -> Option<NodeEncryption> {
        self.servers[server].plane.encryption().borrow().clone()
    }

    pub(super) fn keys(&self) -> [Option<TunnelKey>; 2] {
        [A, B].map(|server| match self.report(server)? {
            NodeEncryption::Ready(key) => Some(key),
            NodeEncryption::Unable { .. } => None,
        })
    }

    /// Sends new views, and waits until the servers have applied them.
    pub(super) fn tell(&mut self) {
        (self.told, self.generation) = (self.keys(), self.generation + 1);
        let source = ViewSource::Managers { generation: self.generation };
        for server in (A..=B).filter(|server| *server == A || self.has_b) {
            let (node, plane) = (NodeId::from_text(NAMES[server]), &self.servers[server].plane);
            plane.set_view(ReceivedView::new(node, source, Arc::new(self.view(server))));
            wait_for("the view is applied", || *plane.applied().borrow() == self.generation);
        }
    }

    /// Passes new keys on until `reached`.
    pub(super) fn manage_until(&mut self, what: &str, mut reached: impl FnMut(&Self) -> bool) {
        wait_for(what, || {
            if self.keys() != self.told {
                self.tell();
            }
            reached(self)
        });
    }

    fn view(&self, of: usize) -> NodeView {
        let encryption =
            if self.encrypts { EncryptionScope::Networks } else { EncryptionScope::Nothing };
        let settings =
            Settings { data_path_port: DATA_PATH_PORT, encryption, ..testing::settings() };
        let mut items: Vec<Item> = vec![settings.into(), testing::network("public", 2).into()];
        for server in (A..=B).filter(|server| *server == A || self.has_b) {
            let peer = testing::peer(NAMES[server], self.addresses[server]);
            let addr6 = format!("fd20::{}", self.addresses[server]).parse().unwrap();
            let addr = if self.by_ipv6 { addr6 } else { peer.addr };
            items.push(Peer { tunnel_key: self.told[server], addr, ..peer }.into());
        }
        if self.encrypts {
            let secret = NetworkItem { encrypted: true, ..testing::network("secret", 1) };
            let vips = vec![Vip {
                network_id: secret.id.clone(),
                address: "10.0.1.2/24".parse().unwrap(),
            }];
            items.extend([
                secret.into(),
                ServiceItem { vips, ports: ports(), ..testing::service("web") }.into(),
            ]);
        }
        for found in TASKS.into_iter().filter(|task| self.encrypts || task.2 == "public") {
            let task = task(found);
            let backend = Backend {
                service_id: Some(task.service_id.clone()),
                attachments: task.attachments.clone(),
                encrypted_gateway: (found.0 == "web").then_some(FIRST_GATEWAY),
                ..testing::backend(found.0, NAMES[found.1])
            };
            items.push(backend.into());
            items.extend((found.1 == of).then(|| testing::assigned(task).into()));
        }
        testing::view(items)
    }
}
