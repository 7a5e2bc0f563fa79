//! Swarm of two servers on one switch. The test plays the managers.
//!
//! ```text
//!   client ── a ── switch ── b         network secret: client (a), web (b), VIP 10.0.1.2, port 30000
//!                                       network public: left (a), right (b)
//! ```

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use swarmnet_agent::managers::received_view::{ReceivedView, ViewSource};
use swarmnet_agent::wiring::Wiring as _;
use swarmnet_ebpf::netns;
use swarmnet_model::labels::network_modes::EncryptionMode;
use swarmnet_model::network::encryption::{EncryptionScope, NodeEncryption, TunnelKey};
use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::view::Switch;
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

/// Held by the running swarm. Two swarms share no namespace, but would compete for the processor, and one would not
/// wait for a kernel module that the other is loading.
static TURN: Mutex<()> = Mutex::new(());

/// State of the network `secret`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SecretNetwork {
    Missing,
    Clear,
    Encrypted,
}

pub(super) struct Swarm {
    pub(super) servers: [Server; 2],
    /// First three numbers of the servers' addresses.
    subnet: [u8; 3],
    /// Last number of each server's address.
    pub(super) addresses: [u8; 2],
    /// False while server `b` is removed: it gets no views, and `a` does not know it.
    pub(super) has_b: bool,
    /// Server without a session, which gets no views.
    pub(super) offline: Option<usize>,
    pub(super) secret: SecretNetwork,
    pub(super) mode: EncryptionMode,
    /// Progress of both servers in the last views, while the managers list them as switching.
    pub(super) switches: Option<[Switch; 2]>,
    /// Floating address of the service `web`.
    pub(super) floating: Option<IpAddr>,
    /// True if the servers meet at `fd20::` and the last number of their addresses.
    pub(super) by_ipv6: bool,
    pub(super) wire: Wire,
    generation: u64,
    /// Keys in the last views.
    told: [Option<TunnelKey>; 2],
    /// Network namespace of the switch between the servers.
    lan: File,
    _turn: MutexGuard<'static, ()>,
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

fn shell_inside(namespace: &File, line: &str) {
    netns::inside(namespace, || Ok(shell(line))).unwrap();
}

impl Swarm {
    /// Starts both servers, without the network `secret` and without containers.
    pub(super) fn start(subnet: [u8; 3], mode: EncryptionMode) -> Self {
        let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let lan = netns::inside_new(|| File::open("/proc/thread-self/ns/net")).unwrap();
        shell_inside(&lan, "ip link add switch up type bridge");
        let mut swarm = Self {
            servers: [Server::start(), Server::start()],
            subnet,
            addresses: [100, 110],
            has_b: true,
            offline: None,
            secret: SecretNetwork::Missing,
            mode,
            switches: None,
            floating: None,
            by_ipv6: false,
            wire: Wire::tap(&lan),
            generation: 0,
            told: [None; 2],
            lan,
            _turn: turn,
        };
        swarm.plug_in(A);
        swarm.plug_in(B);
        swarm.tell();
        swarm
    }

    /// Connects a server to the switch.
    fn plug_in(&self, server: usize) {
        let name = NAMES[server];
        self.servers[server].shell(&format!(
            "ip link add eth0 up type veth peer name to-{name} netns {}
             ip address add {}/24 dev eth0; ip route add default via {}",
            path_of(&self.lan),
            self.address(server),
            self.in_subnet(1)
        ));
        shell_inside(&self.lan, &format!("ip link set to-{name} up master switch"));
    }

    /// Replaces a server with one that has nothing in its kernel but its address, and starts from its last view.
    pub(super) fn reboot(&mut self, server: usize) {
        self.servers[server].stop();
        self.servers[server].shell("ip link del eth0");
        self.servers[server] = Server::start();
        self.plug_in(server);
        self.send_view(server, ViewSource::Disk);
    }

    /// Returns the IPv4 address of a server.
    pub(super) fn address(&self, server: usize) -> Ipv4Addr {
        self.in_subnet(self.addresses[server])
    }

    pub(super) fn in_subnet(&self, last: u8) -> Ipv4Addr {
        let [first, second, third] = self.subnet;
        Ipv4Addr::new(first, second, third, last)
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

    /// Returns the progress of both servers after their newest reports. As on a manager, a report removes no peer.
    pub(super) fn reported_switches(&self) -> Option<[Switch; 2]> {
        let mut switches = self.switches.clone()?;
        for (switch, server) in switches.iter_mut().zip(&self.servers) {
            let reported = server.plane.encrypted_peers().borrow().clone();
            switch.encrypted_peers.extend(reported);
        }
        Some(switches)
    }

    /// Sends new views, and waits until the servers have applied them.
    pub(super) fn tell(&mut self) {
        self.told = self.keys();
        self.switches = self.reported_switches();
        self.generation += 1;
        for server in self.members().filter(|server| Some(*server) != self.offline) {
            self.send_view(server, ViewSource::Managers { generation: self.generation });
            let applied = self.servers[server].plane.applied();
            wait_for("the view is applied", || *applied.borrow() == self.generation);
        }
    }

    /// Passes new keys and reports on until `reached`.
    pub(super) fn manage_until(&mut self, what: &str, mut reached: impl FnMut(&Self) -> bool) {
        wait_for(what, || {
            if self.keys() != self.told || self.reported_switches() != self.switches {
                self.tell();
            }
            reached(self)
        });
    }

    fn members(&self) -> impl Iterator<Item = usize> {
        (A..=B).filter(move |server| *server == A || self.has_b)
    }

    fn send_view(&self, server: usize, source: ViewSource) {
        let node = NodeId::from_text(NAMES[server]);
        let received = ReceivedView::new(node, source, Arc::new(self.view(server)));
        self.servers[server].plane.set_view(received);
    }

    fn peer(&self, server: usize) -> Peer {
        let addr6: IpAddr = format!("fd20::{}", self.addresses[server]).parse().unwrap();
        Peer {
            addr: if self.by_ipv6 { addr6 } else { self.address(server).into() },
            tunnel_key: self.told[server],
            switch: self.switches.as_ref().map(|switches| switches[server].clone()),
            floating: self.floating.iter().map(|address| (*address, true)).collect(),
            ..testing::peer(NAMES[server], self.addresses[server])
        }
    }

    fn view(&self, of: usize) -> NodeView {
        let has_secret = self.secret != SecretNetwork::Missing;
        let encrypted = self.secret == SecretNetwork::Encrypted;
        let settings = Settings {
            data_path_port: DATA_PATH_PORT,
            encryption: if encrypted {
                EncryptionScope::Networks
            } else {
                EncryptionScope::Nothing
            },
            encryption_mode: self.mode,
            ..testing::settings()
        };
        let mut items: Vec<Item> = vec![settings.into(), testing::network("public", 2).into()];
        items.extend(self.members().map(|server| Item::from(self.peer(server))));
        if has_secret {
            let secret = NetworkItem { encrypted, ..testing::network("secret", 1) };
            let vips = vec![Vip {
                network_id: secret.id.clone(),
                address: "10.0.1.2/24".parse().unwrap(),
            }];
            let floating = self.floating.into_iter().collect();
            let publish = PublishRules { floating, ..PublishRules::default() };
            items.extend([
                secret.into(),
                ServiceItem { vips, ports: ports(), publish, ..testing::service("web") }.into(),
            ]);
        }
        for found in TASKS.into_iter().filter(|task| has_secret || task.2 == "public") {
            let task = task(found);
            let gateway = (found.0 == "web").then_some(FIRST_GATEWAY);
            let backend = Backend {
                service_id: Some(task.service_id.clone()),
                attachments: task.attachments.clone(),
                gateway: gateway.filter(|_| !encrypted),
                encrypted_gateway: gateway.filter(|_| encrypted),
                ..testing::backend(found.0, NAMES[found.1])
            };
            items.push(backend.into());
            items.extend((found.1 == of).then(|| testing::assigned(task).into()));
        }
        testing::view(items)
    }
}
