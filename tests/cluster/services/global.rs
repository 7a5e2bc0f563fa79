//! Global services: one task on every node, while nodes come and go.

use super::schedule::nodes_of;
use crate::lab::{HOSTS, Lab, wait_for};

pub(crate) fn is_on_a_new_node_at_once(lab: &Lab) {
    lab.form();
    lab.create("--name every --mode global whoami");
    lab.docker("node rm --force node02");
    wait_for("two tasks", || nodes_of(lab, "every") == ["master", "node01"]);
    lab.ok("node02", &["docker", "swarm", "leave", "--force"]);
    lab.join("node02");
    wait_for("a task on the new node", || nodes_of(lab, "every") == HOSTS);
    assert_eq!(lab.docker("service ls --format {{.Replicas}}").trim(), "3/3");
}
