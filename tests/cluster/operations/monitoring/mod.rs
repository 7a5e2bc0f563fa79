//! `swarmnet status`, findings, history and the web UI, for applications.

pub(crate) mod absent_work;
pub(crate) mod alerts;
pub(crate) mod false_alarms;
pub(crate) mod large_web_ui;
pub(crate) mod mistakes;
pub(crate) mod reports;
pub(crate) mod routine;
pub(crate) mod waiting;

use std::time::Duration;

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::{Finding, Health};

use crate::lab::{Lab, wait_for, within};

const CREATE: &str = "docker service create --detach --no-resolve-image --stop-signal KILL";
/// Some findings begin only after a minute.
const FOUND_WITHIN: Duration = Duration::from_secs(120);

#[track_caller]
fn run(lab: &Lab, line: &str) -> String {
    lab.ok("master", &["sh", "-ec", line])
}

/// Returns the status without the warning about the lab's missing name server.
fn health(lab: &Lab, host: &str) -> Health {
    let ran = lab.sh(host, "swarmnet status -o json");
    let mut health: Health =
        serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{}", ran.text()));
    health.findings.retain(|finding| !finding.what.contains("no name server"));
    health
}

/// Waits for the finding with this code whose text has these words.
#[track_caller]
fn finding(lab: &Lab, code: FindingCode, words: &str) -> Finding {
    let mut findings = Vec::new();
    let is_wanted = |finding: &Finding| finding.code == code && finding.what.contains(words);
    within(FOUND_WITHIN, || {
        findings = health(lab, "master").findings;
        findings.iter().any(is_wanted)
    });
    let found = findings.iter().find(|finding| is_wanted(finding));
    found.unwrap_or_else(|| panic!("no {code} with {words:?}: {findings:#?}")).clone()
}

fn promote_all(lab: &Lab) {
    lab.docker("node promote node01 node02");
    wait_for("three managers", || lab.followers_at("master") == 2);
    run(lab, "swarmnet status --wait 30");
}

/// Stalls the leader, which is `master`, until the others have elected a new one.
fn force_election(lab: &Lab) {
    lab.lab_ok(&["pause", "master", "daemon"]);
    wait_for("another leader", || {
        let raft = lab.sh("node01", "swarmnet debug raft -o json").stdout;
        raft.contains("\"leader\": \"node0")
    });
    lab.lab_ok(&["resume", "master", "daemon"]);
}
