//! Task to task on two nodes, against a bridge with VXLAN made by hand, against an overlay of
//! Docker's own swarm mode, and against the bare underlay.

use swarmnet_tests::harness::lab::Lab;
use swarmnet_tests::harness::place::Place;

use crate::path::{Path, compare};
use crate::peers::{DockerSwarm, static_overlay};
use crate::report::Row;
use crate::sockets::Load;

/// IPv6 subnet of the network `bench`, without its length.
const PREFIX6: &str = "fd64::";

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let (docker, bridge) = (DockerSwarm::overlay(), static_overlay(lab));
    let (control, underlay) = (bridge.itself(), Path::between_hosts("underlay", lab));
    let paths = [tasks(lab), bridge, docker.path(), underlay, control];
    let mut rows = compare(&paths, &[(0, 1), (0, 2), (0, 3), (1, 4)], &Load::ALL);
    rows[0].conditions.extend([
        "client on node01, server on node02; the same program at both ends of every path;".to_owned(),
        "bridge+vxlan: bridge, VXLAN device, static forwarding entry and neighbours, MTU 1450".to_owned(),
        "  no firewall rules in its namespaces; its outer packets are tracked by the host as usual".to_owned(),
        "Docker overlay: two engines in a swarm of their own, the container's address as dnsrr gives it".to_owned(),
        "underlay: from host to host, no overlay".to_owned(),
    ]);
    rows
}

/// Makes two services of one task each on a dual-stack overlay; the path goes from task to task by IPv4.
pub(crate) fn tasks(lab: &Lab) -> Path<'_> {
    let subnets = format!("--subnet 10.100.0.0/16 --ipv6 --subnet {PREFIX6}/64");
    lab.docker(&format!("network create --driver overlay {subnets} bench"));
    for (name, host) in [("left", "node01"), ("right", "node02")] {
        lab.create(&format!(
            "--name {name} --network bench --constraint node.hostname=={host} whoami"
        ));
    }
    let client = Place::container(lab, "node01", "left");
    let server = Place::container(lab, "node02", "right");
    let address = server.address("eth0");
    Path::new("swarmnet", client, server, &address)
}
