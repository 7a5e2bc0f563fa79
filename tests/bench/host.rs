//! Traffic of the hosts themselves, which passes our program on the network card: between two servers
//! of a swarm with a published port, against two servers with a Docker Engine alone, and two of a
//! Docker swarm. Then swarmnet's parts are removed one after the other.

use swarmnet_tests::harness::lab::{HOSTS, Lab};

use crate::own_lab::OwnLab;
use crate::path::{Path, compare};
use crate::peers::DockerSwarm;
use crate::report::Row;
use crate::sockets::Load;

const PAIRS: [(usize, usize); 2] = [(0, 1), (1, 2)];
/// Name of what is left, and the command that removes one more part.
const PARTS: [(&str, &str); 3] = [
    ("less the nft table", "nft delete table ip swarmnet"),
    ("less the uplink's program, too", "rm /sys/fs/bpf/swarmnet/*/links/uplink-*"),
    ("less the socket programs, too", "rm /sys/fs/bpf/swarmnet/*/links/cgroup/*"),
];

pub(crate) fn measure() -> Vec<Row> {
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
    // A running daemon would put the parts back.
    HOSTS.iter().for_each(|host| drop(ours.lab_ok(&["stop", host, "daemon"])));
    for (name, removal) in PARTS {
        HOSTS.iter().for_each(|host| drop(ours.ok(host, &["sh", "-c", removal])));
        paths[0].name = name;
        rows.extend(compare(&paths[..3], &PAIRS, &[Load::Connections]));
    }
    rows
}
