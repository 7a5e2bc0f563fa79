//! Published ports on a node with a firewall rule, against the fast path of a node without rules.

use swarmnet_tests::harness::lab::{Lab, address, wait_for};
use swarmnet_tests::harness::place::Place;

use crate::mesh::{WRK, in_turns, pin_task};
use crate::path::{PORT, Path, compare};
use crate::published::through_mesh;
use crate::report::{Row, Unit};
use crate::sockets::Load;

/// Published port of the task on the node with the rule.
const NEAR_PORT: u16 = 7002;
/// Rounds of `wrk`, whose rate varies by a fifth from one second to the next.
const HTTP_ROUNDS: usize = 31;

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
    let mut rows = compare(&paths, &[(0, 3), (1, 4), (3, 2)], &[Load::Requests, Load::Connections]);
    rows.extend(http_requests(lab));
    rule("-D");
    rows
}

fn http_requests(lab: &Lab) -> [Row; 2] {
    pin_task(lab);
    let targets = ["master:8080", "node01:8080", "node01:8080"];
    let [filtered, fast, again] = in_turns(lab, targets, "", HTTP_ROUNDS);
    let row = |name, ours| {
        Row::new(format!("HTTP requests, {name}"), Unit::PerSecond, ours, fast.clone())
    };
    let mut ours = row("remote task by the firewall / remote task", filtered);
    ours.conditions.push(format!("{WRK}; wrk and the task each have a CPU of their own"));
    [ours, row("remote task / itself", again).into_control()]
}
