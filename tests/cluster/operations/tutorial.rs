//! Pages that lead a reader step by step: the tutorial, floating addresses and the examples.

use swarmnet_tests::harness::engine::Engine;

use crate::lab::{HOSTS, Lab, wait_for};
use crate::support::console;

/// Runs the whole tutorial in a lab without a swarm, and leaves one with three nodes.
pub(crate) fn shows_what_its_commands_print(lab: &Lab) {
    for host in HOSTS.into_iter().rev() {
        lab.on(host, &["docker", "swarm", "leave", "--force"]);
    }
    lab.lab_ok(&["mysql"]);
    lab.lab_ok(&[&["volume-plugin"], &HOSTS[..]].concat());
    console::follow(lab, "docs/getting-started/tutorial.md");
    wait_for("no container of a task", || {
        HOSTS.iter().all(|host| lab.task_containers(host).is_empty())
    });
}

pub(crate) fn floating_page_works(lab: &Lab) {
    console::follow(lab, "docs/concepts/floating.md");
    lab.docker("node update --label-rm edge node02");
}

pub(crate) fn capture_page_works(lab: &Lab) {
    console::follow(lab, "docs/concepts/capture.md");
}

pub(crate) fn examples_work(engine: Engine) {
    let lab = Lab::on_engine(engine, "examples", &["--swarm"]);
    lab.lab_ok(&["mysql"]);
    lab.lab_ok(&["database", "redis"]);
    lab.lab_ok(&["image", "traefik"]);
    console::follow_in_place(&lab, "examples/README.md");
    lab.stop();
}
