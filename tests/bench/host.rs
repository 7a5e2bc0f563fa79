//! Traffic of the hosts themselves, which passes our program on the network card: between two servers
//! of a swarm with a published port, against two servers with a Docker Engine alone, and two of a
//! Docker swarm. Then the hosts get into the states in which swarmnet hooks more nft chains.

use swarmnet_tests::harness::lab::{HOSTS, Lab, wait_for};

use crate::own_lab::OwnLab;
use crate::path::{Path, compare};
use crate::peers::DockerSwarm;
use crate::report::Row;
use crate::sockets::Load;

const PAIRS: [(usize, usize); 2] = [(0, 1), (1, 2)];
/// Name of a state, the command that brings a host into it, and the chain that swarmnet then has.
const STATES: [(&str, &str, &str); 2] = [
    (
        "with a container on docker0",
        "docker -H unix:///run/docker.sock run --detach whoami",
        "input",
    ),
    ("with a firewall rule, too", "iptables -I DOCKER-USER -s 192.0.2.1 -j DROP", "output"),
];

/// Sets of new labs. The cost is about 2 %, and the rounds of one set tell it only to within 1 %.
const PASSES: usize = 6;

pub(crate) fn measure() -> Vec<Row> {
    let mut rows = pass(&STATES);
    for _ in 1..PASSES {
        for (row, more) in rows.iter_mut().zip(pass(&[])) {
            more.ours.all().iter().for_each(|sample| row.ours.push(*sample));
            more.peer.all().iter().for_each(|sample| row.peer.push(*sample));
        }
    }
    rows
}

fn pass(states: &[(&'static str, &str, &str)]) -> Vec<Row> {
    // Labs of their own: other tables leave rules and routes on the hosts.
    let ours = OwnLab(Lab::start("bench-host", &["--swarm"]));
    ours.create("--name beside --publish 8080:80 whoami");
    let bare = |name| OwnLab(Lab::start(name, &["--no-daemon"]));
    let (peer, control) = (bare("bench-bare"), bare("bench-bare2"));
    let docker = DockerSwarm::form(&HOSTS);
    let mut paths = [
        Path::between_hosts("hosts with swarmnet", &ours),
        Path::between_hosts("without", &peer),
        Path::between_hosts("other hosts without", &control),
        Path::between_hosts("with Docker Swarm", &docker.lab),
    ];
    let mut rows = compare(&paths, &[(0, 3), PAIRS[0], PAIRS[1]], &Load::ALL);
    for (name, command, chain) in states {
        for host in HOSTS {
            [&ours, &peer, &control]
                .iter()
                .for_each(|lab| drop(lab.ok(host, &["sh", "-c", command])));
            wait_for(chain, || ours.sh(host, &format!("nft list chain ip swarmnet {chain}")).ok());
        }
        paths[0].name = name;
        rows.extend(compare(&paths[..3], &PAIRS, &[Load::Requests]));
    }
    rows
}
