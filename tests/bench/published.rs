//! Paths from the client to a published port.

use swarmnet_tests::harness::lab::{Lab, address};
use swarmnet_tests::harness::place::Place;

use crate::path::{PORT, Path};

/// Published port of the servers. Their own port stays free on the hosts.
const PUBLISHED: u16 = 7001;

/// Publishes the port of a task on node02; returns the paths through node01 and through node02.
pub(crate) fn through_mesh(lab: &Lab) -> [Path<'_>; 2] {
    let ports = format!("--publish 8080:80 --publish {PUBLISHED}:{PORT}");
    lab.create(&format!("--name who --constraint node.hostname==node02 {ports} whoami --ipv6"));
    lab.await_page("client", "http://node01:8080/");
    let (client, server) = (Place::host(lab, "client"), Place::container(lab, "node02", "who"));
    let remote =
        Path { port: PUBLISHED, ..Path::new("remote task", client, server, address("node01")) };
    let local = remote.to("local task", address("node02"));
    [remote, local]
}
