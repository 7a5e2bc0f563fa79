//! Time of `swarmnet status` with 300 running services on three nodes.

use std::time::Instant;

use swarmnet_tests::harness::lab::{Lab, wait_for};

use crate::figures::Samples;
use crate::report::{Row, Unit};

const ROUNDS: usize = 10;
const STACKS: usize = 10;
const SERVICES_PER_STACK: usize = 30;

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let services: String = (0..SERVICES_PER_STACK)
        .map(|index| format!("  s{index}: {{image: whoami, ports: ['80']}}\n"))
        .collect();
    for stack in 0..STACKS {
        let deploy = format!(
            "echo \"$0\" | docker stack deploy -c - status{stack} && swarmnet status --wait 100"
        );
        lab.ok("master", &["sh", "-c", &deploy, &format!("version: '3.8'\nservices:\n{services}")]);
    }
    let mut ours = Samples::new();
    for _ in 0..ROUNDS {
        let began = Instant::now();
        lab.ok("master", &["swarmnet", "status"]);
        ours.push(began.elapsed().as_secs_f64() * 1e3);
    }
    for stack in 0..STACKS {
        // With --detach=false, the CLI may count an ended task twice, and then waits forever.
        lab.docker(&format!("stack rm status{stack}"));
        wait_for("the stack's tasks end", || {
            !lab.sh("master", &format!("docker stack ps status{stack}")).ok()
        });
    }
    let conditions = vec!["each service has one task and a published port".to_owned()];
    vec![Row {
        name: "status with 300 services".to_owned(),
        unit: Unit::Milliseconds,
        ours,
        peer: Samples::new(),
        conditions,
    }]
}
