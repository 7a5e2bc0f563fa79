//! Published ports on a node with a forward rule or with ufw, against the fast path of a node without rules.

use swarmnet_tests::harness::lab::{Lab, address, wait_for};
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::ufw;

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
    let mut paths = [far, near, remote.itself(), remote, local];
    let pairs = [(0, 3), (1, 4), (3, 2)];
    let mut rows = compare(&paths, &pairs, &[Load::Requests, Load::Connections]);
    rule("-D");

    ufw::install(lab, "master");
    for arguments in ["allow 2377/tcp", "allow 4789/udp", "allow 7001:7002/tcp", "--force enable"] {
        ufw::run(lab, "master", arguments);
    }
    wait_for("the fast path, with input rules", || {
        let table = lab.sh("master", "nft list table ip swarmnet").stdout;
        table.contains("after_input") && table.contains("iifkind \"bridge\" return")
    });
    paths[0].name = "remote task with ufw";
    paths[1].name = "local task with ufw";
    let with_ufw = compare(&paths, &pairs, &[Load::Requests, Load::Connections, Load::Download]);
    rows.extend(with_ufw.into_iter().filter(|row| row.name.contains("ufw")));
    ufw::run(lab, "master", "disable");
    // ufw leaves its empty chains, which would count as input rules in later tables.
    lab.ok("master", &["sh", "-ec", "iptables -F INPUT; iptables -F OUTPUT; ip6tables -F INPUT"]);
    rows
}
