//! A single writer on shared storage whose node loses the managers.

use super::tasks::{await_on, running};
use crate::lab::{Lab, SLEEPER, wait_for};

const ON_NODE01: &str = "node.hostname==node01";

/// Only real kernels answer the probes of other nodes.
pub(crate) fn writer_stays_while_its_node_answers(lab: &Lab) {
    // The options stand in for those of NFS, which the kernel may lack.
    let volume = "--mount source=db,target=/data,volume-opt=type=ramfs,volume-opt=device=ramfs";
    for (name, mount) in [("db", volume), ("web", "--mount type=tmpfs,target=/data")] {
        lab.create(&format!("--name {name} --constraint {ON_NODE01} {mount} {SLEEPER}"));
        lab.docker(&format!(
            "service update --detach --constraint-rm {ON_NODE01} --constraint-add node.role==worker {name}"
        ));
        await_on(lab, name, "node01");
    }

    lab.lab_ok(&["cut", "node01", "master"]);
    await_on(lab, "web", "node02");
    wait_for("the finding", || {
        lab.sh("master", "swarmnet status").text().contains("still answers other nodes")
    });
    assert_eq!(running(lab, "db"), ["db.1 node01"]);
    assert_eq!(lab.desired_tasks("db").len(), 1, "no successor was created");

    lab.lab_ok(&["kill", "node01", "host"]);
    await_on(lab, "db", "node02");
}
