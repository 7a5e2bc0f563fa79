//! Network policy on a swarm.

pub(crate) mod churn;
pub(crate) mod names;
pub(crate) mod outside;
pub(crate) mod page;
pub(crate) mod rules;
pub(crate) mod trust;

use swarmnet_model::diagnostics::flows::Flows;

use crate::lab::{Lab, binaries};
use crate::support::vip_client::WHOAMI;

/// Returns the end of a `service create` line for tasks that connect to an address from their first moment on.
pub(crate) fn caller_of(address: &str) -> String {
    format!(
        "--stop-signal KILL --entrypoint {WHOAMI} busybox call --each --every 50 --count 1000000 {address} 80"
    )
}

/// Runs a command of swarmnet on the manager; returns both streams.
fn swarmnet(lab: &Lab, line: &str) -> String {
    lab.sh("master", &format!("{}/swarmnet {line}", binaries().display())).text()
}

/// Returns `caller callee port verdict` for each flow.
fn flows(lab: &Lab, options: &str) -> Vec<String> {
    let text = swarmnet(lab, &format!("flows -o json {options}"));
    let Flows { flows, silent, .. } = serde_json::from_str(&text).expect(&text);
    assert_eq!(silent, [""; 0]);
    flows
        .iter()
        .map(|it| {
            format!(
                "{} {} {} {}",
                it.id.caller,
                it.id.callee,
                it.id.port_text(),
                it.id.verdict.as_str()
            )
        })
        .collect()
}

fn label(lab: &Lab, service: &str, label: &str) {
    lab.docker(&format!("service update --detach --label-add swarmnet.policy.{label} {service}"));
}
