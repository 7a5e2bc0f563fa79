//! How many managers may fail: of one none, of three one, of five two.

use swarmnet_tests::harness::engine::Engine;

use crate::lab::{Lab, assert_contains, wait_for};
use crate::services::updates::assert_lost_nothing;
use crate::support::vip_client::Client;

const HOSTS: &str = "master,node01,node02,node03,node04";
const NO_LEADER: &str = "rpc error: code = Unknown desc = The swarm does not have a leader. It's \
    possible that too few managers are online. Make sure more than half of the managers are online.";

/// Kills daemons of managers: with the last one gone, the majority is lost, and comes back with it.
fn assert_fails_with_the_last(lab: &Lab, killed: &[&str], name: &str) {
    let (last, spare) = killed.split_last().unwrap();
    for host in spare {
        lab.lab_ok(&["kill", host, "daemon"]);
    }
    let create = format!("echo data | docker config create {name} -");
    wait_for("a write by those that are left", || lab.sh("master", &create).ok());
    lab.lab_ok(&["kill", last, "daemon"]);
    wait_for("the loss is told", || {
        lab.on("master", &["docker", "node", "ls"]).stderr.contains(NO_LEADER)
    });
    assert_contains(&lab.refused("master", &format!("config rm {name}")), NO_LEADER);
    lab.lab_ok(&["start", last, "daemon"]);
    wait_for("a write after its return", || {
        lab.on("master", &["docker", "config", "rm", name]).ok()
    });
    for host in spare {
        lab.lab_ok(&["start", host, "daemon"]);
    }
}

/// A lab of its own, with five managers.
pub(crate) fn is_more_than_half_of_the_managers(engine: Engine) {
    let lab = Lab::on_engine(engine, "quorum", &["--hosts", HOSTS, "--swarm", "--managers", "5"]);
    lab.create("--name kept --constraint node.hostname==node02 --publish 8099:80 whoami");
    let client = Client::on_host(&lab, "client", "quorum", "--each 10.20.20.120 8099");
    wait_for("an answer", || !client.lines(&lab).is_empty());
    assert_fails_with_the_last(&lab, &["node04", "node03", "node01"], "five");
    for host in ["node03", "node04"] {
        wait_for("a demotion", || lab.on("master", &["docker", "node", "demote", host]).ok());
    }
    assert_fails_with_the_last(&lab, &["node01", "node02"], "three");
    assert_lost_nothing(&lab, client);
    lab.stop();
}
