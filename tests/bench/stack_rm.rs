//! `docker stack rm` of 100 services among the many tasks of another service, beside the last release.
//!
//! No node fits any of the tasks, so the engines have no part in the time.

use std::time::Instant;

use swarmnet_tests::harness::lab::{Lab, wait_for};

use crate::figures::Samples;
use crate::own_lab::{OwnLab, PREVIOUS, versions};
use crate::report::{Row, Unit};

const ROUNDS: usize = 6;
const SERVICES: usize = 100;
const NOWHERE: &str = "node.hostname==none";

pub(crate) fn measure() -> Vec<Row> {
    let programs = versions();
    let labs = [0, 1].map(|at| OwnLab::swarm_of(&format!("bench-rm{at}"), &programs[at], &[]));
    for lab in &labs {
        lab.docker(&format!("service create --detach --name many --constraint {NOWHERE} whoami"));
    }
    let row = |tasks: usize| {
        labs.iter().for_each(|it| _ = it.docker(&format!("service scale --detach many={tasks}")));
        labs.iter().for_each(|lab| await_pending(lab, tasks));
        let mut times = <[Samples; 2]>::default();
        for _ in 0..ROUNDS {
            times.iter_mut().zip(&labs).for_each(|(times, lab)| times.push(round(lab, tasks)));
        }
        let (name, [ours, peer]) = (format!("among {tasks} tasks / {PREVIOUS}"), times);
        Row { name, unit: Unit::Milliseconds, ours, peer, conditions: Vec::new() }
    };
    [10_000, 100_000].map(row).into()
}

/// Deploys the stack, and returns the milliseconds of its removal.
fn round(lab: &Lab, other_tasks: usize) -> f64 {
    let spec = format!("{{image: whoami, deploy: {{placement: {{constraints: [{NOWHERE}]}}}}}}");
    let services: String = (0..SERVICES).map(|at| format!("  s{at}: {spec}\n")).collect();
    let deploy = "echo \"$0\" | docker stack deploy --resolve-image never -c - stack";
    lab.ok("master", &["sh", "-c", deploy, &format!("version: '3.8'\nservices:\n{services}")]);
    await_pending(lab, other_tasks + SERVICES);
    let began = Instant::now();
    lab.docker("stack rm stack");
    let time = began.elapsed();
    await_pending(lab, other_tasks);
    time.as_secs_f64() * 1e3
}

fn await_pending(lab: &Lab, tasks: usize) {
    let metrics = ["curl", "-s", "--unix-socket", "/run/swarmnet/docker.sock", "localhost/metrics"];
    let line = format!("{{state=\"pending\"}} {tasks}\n");
    wait_for("the pending tasks", || lab.ok("master", &metrics).contains(&line));
}
