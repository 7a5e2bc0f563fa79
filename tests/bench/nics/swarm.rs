//! The swarms that are compared, each with the same tasks in a lab of its own, and their streams.

use swarmnet_tests::harness::lab::{Lab, address, wait_for};
use swarmnet_tests::harness::place::Place;

use super::link::{self, Link};
use crate::own_lab::OwnLab;
use crate::path::{PORT, Path};
use crate::sockets::Load;

/// Manager. It has the task that is a client, and is the entry node of the mesh.
const NEAR: &str = "node01";
/// Worker with the servers.
const FAR: &str = "node02";
const CLIENT: &str = "client";
const PUBLISHED: u16 = 7001;
/// Beginning of the addresses on the overlay network.
const SUBNET: &str = "10.77.1.";

/// How a swarm carries packets between its nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Vxlan,
    /// With the default settings.
    Direct,
    Docker,
}

impl Kind {
    /// Returns the names of the streams to a task's address, to a VIP and through the mesh.
    fn names(self) -> [&'static str; 3] {
        match self {
            Self::Vxlan => ["VXLAN overlay", "VXLAN VIP", "VXLAN mesh"],
            Self::Direct => ["direct overlay", "direct VIP", "direct mesh"],
            Self::Docker => ["Docker overlay", "Docker VIP", "Docker mesh"],
        }
    }
}

/// Step of a stream's data from one host to the next.
#[derive(Clone, Copy)]
pub(super) struct Hop {
    pub(super) from: &'static str,
    pub(super) to: &'static str,
    pub(super) is_tunnel: bool,
}

/// A path, with the hops from its client to its server.
#[derive(Clone)]
pub(super) struct Stream<'a> {
    pub(super) path: Path<'a>,
    hops: Vec<Hop>,
}

impl<'a> Stream<'a> {
    /// Returns the hops that the data of a load takes.
    pub(super) fn hops(&self, load: Load) -> Vec<Hop> {
        if load != Load::Download {
            return self.hops.clone();
        }
        self.hops.iter().rev().map(|hop| Hop { from: hop.to, to: hop.from, ..*hop }).collect()
    }

    /// Returns the end that receives the data of a load.
    pub(super) fn receiver(&self, load: Load) -> &Place<'a> {
        if load == Load::Download { &self.path.client } else { &self.path.server }
    }

    /// Gives the client Linux's default ports again. A connection from a lower port is never direct.
    pub(super) fn use_default_ports(&self) {
        self.path.client.sh("sysctl -q -w net.ipv4.ip_local_port_range='32768 60999'");
    }

    /// Returns the same stream again, for a control row.
    pub(super) fn itself(&self) -> Self {
        Self { path: self.path.itself(), ..self.clone() }
    }
}

pub(super) struct Swarm {
    kind: Kind,
    lab: OwnLab,
}

impl Swarm {
    pub(super) fn start(kind: Kind) -> Self {
        let (name, options): (_, &[_]) = match kind {
            Kind::Vxlan => ("nics-vxlan", &["--swarm"]),
            Kind::Direct => ("nics-direct", &["--swarm"]),
            Kind::Docker => ("nics-docker", &["--docker-swarm", "--no-daemon"]),
        };
        println!("starting {name}");
        let hosts = format!("{NEAR},{FAR}");
        let lab = OwnLab(Lab::start(name, &[options, &["--hosts", &hosts]].concat()));
        link::remove_tunnel_offload(&lab);
        // The setting comes before the tasks, so each node has it when its tasks run.
        if kind == Kind::Vxlan {
            lab.ok(NEAR, &["swarmnet", "settings", "set", "network.direct-routing", "false"]);
        } else if kind == Kind::Direct {
            let test = || lab.sh(NEAR, "swarmnet connectivity test").text();
            wait_for("nodes that have noticed their NICs", || test().contains(": 2 direct"));
        }
        let swarm = Self { kind, lab };
        swarm.docker(&format!("network create --driver overlay --subnet {SUBNET}0/24 bench"));
        swarm
    }

    /// Sets the lab's switch for a load.
    pub(super) fn connect(&self, link: Link, load: Load) {
        let receiving_node = if load == Load::Download { NEAR } else { FAR };
        link.connect(&self.lab, self.between_nodes().is_tunnel.then_some(receiving_node));
    }

    /// Returns the stream between the hosts. It needs a lab without tunnels, in which no port has lost TSO for them.
    pub(super) fn underlay(&self) -> Stream<'_> {
        let hop = Hop { is_tunnel: false, ..self.between_nodes() };
        Stream { path: Path::between_hosts("underlay", &self.lab), hops: vec![hop] }
    }

    /// Starts tasks without VIPs, so that Docker needs no IPVS; returns the stream between them.
    pub(super) fn overlay_only(&self) -> Stream<'_> {
        self.overlay("--network bench --endpoint-mode dnsrr")
    }

    /// Starts the tasks; returns the streams to a task's address, to a VIP and through the mesh.
    pub(super) fn all_streams(&self) -> [Stream<'_>; 3] {
        let [_, vip_name, mesh_name] = self.kind.names();
        let overlay = self.overlay("--network bench");

        let vip_address = address_on_network(&self.docker("service inspect right"));
        await_answer(&overlay.path.client, &vip_address);
        let vip = Stream { path: overlay.path.to(vip_name, &vip_address), ..overlay.clone() };

        let ports = format!("--publish 8080:80 --publish {PUBLISHED}:{PORT}");
        let server = self.start_task("public", FAR, &ports);
        let client = Place::host(&self.lab, CLIENT);
        await_answer(&client, &format!("{NEAR}:8080"));
        let path = Path { port: PUBLISHED, ..Path::new(mesh_name, client, server, address(NEAR)) };
        let to_entry_node = Hop { from: CLIENT, to: NEAR, is_tunnel: false };
        [overlay, vip, Stream { path, hops: vec![to_entry_node, self.between_nodes()] }]
    }

    fn overlay(&self, options: &str) -> Stream<'_> {
        let client = self.start_task("left", NEAR, options);
        let server = self.start_task("right", FAR, options);
        let task_address = server.address("eth0");
        assert!(task_address.starts_with(SUBNET), "{task_address} is not on the overlay network");
        await_answer(&client, &task_address);
        let [name, ..] = self.kind.names();
        let path = Path::new(name, client, server, &task_address);
        Stream { path, hops: vec![self.between_nodes()] }
    }

    fn between_nodes(&self) -> Hop {
        Hop { from: NEAR, to: FAR, is_tunnel: self.kind != Kind::Direct }
    }

    fn start_task(&self, name: &str, host: &'static str, options: &str) -> Place<'_> {
        let place = format!("--name {name} --constraint node.hostname=={host}");
        self.docker(&format!(
            "service create --detach --no-resolve-image {place} {options} whoami"
        ));
        wait_for(name, || self.docker(&format!("service ls --filter name={name}")).contains("1/1"));
        Place::container(&self.lab, host, name)
    }

    /// Runs a docker command on the manager, whose usual socket belongs to the swarm of either kind.
    fn docker(&self, line: &str) -> String {
        self.lab.ok(NEAR, &["sh", "-c", &format!("unset DOCKER_HOST; docker {line}")])
    }
}

/// Returns the first address of the overlay network in a JSON text.
fn address_on_network(text: &str) -> String {
    text.split(['/', '"']).find(|word| word.starts_with(SUBNET)).unwrap().to_owned()
}

fn await_answer(client: &Place<'_>, target: &str) {
    let command = format!("curl --silent --max-time 2 {target} || true");
    wait_for(target, || client.sh(&command).contains("Hostname"));
}
