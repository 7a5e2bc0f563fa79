//! Published ports on a node with a firewall rule, against the fast path of a node without rules.

use swarmnet_tests::harness::lab::{Lab, address, wait_for};
use swarmnet_tests::harness::place::Place;

use crate::path::{PORT, Path, compare};
use crate::published::through_mesh;
use crate::report::Row;
use crate::sockets::Load;

/// Published port of the task on the node with the rule.
const NEAR_PORT: u16 = 7002;

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let [remote, local] = through_mesh(lab);
    lab.create(&format!(
        "--name near --constraint node.hostname==master --publish {NEAR_PORT}:{PORT} -p 8081:80 whoami"
    ));
    let rule = |verb| {
        lab.ok(
            "master",
            &["iptables", verb, "DOCKER-USER", "-p", "tcp", "--dport", "8081", "-j", "REJECT"],
        )
    };
    lab.await_page("client", "http://master:8081/");
    rule("-I");
    wait_for("the effect of the rule", || lab.curl("client", "http://master:8081/").is_empty());
    let far = remote.to("remote task by the firewall", address("master"));
    let server = Place::container(lab, "master", "near");
    let near = Path { name: "local task by the firewall", server, port: NEAR_PORT, ..far.clone() };
    let paths = [far, near, remote.itself(), remote, local];
    let rows = compare(&paths, &[(0, 3), (1, 4), (3, 2)], &[Load::Requests, Load::Connections]);
    rule("-D");
    rows
}
