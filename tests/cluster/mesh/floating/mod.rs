//! Floating addresses on a swarm.

pub(crate) mod cloud;
pub(crate) mod failover;
pub(crate) mod half_failures;
pub(crate) mod handover;
pub(crate) mod ports;
pub(crate) mod serving;
pub(crate) mod upgrade;

use std::collections::BTreeSet;

use swarmnet_tests::harness::floating::{choose_holder, holder};

use crate::lab::{HOSTS, Lab, until, wait_for};
use crate::platforms::products::swarmnet;

pub(super) const ADDRESS: &str = "10.20.20.200";
const ADDRESS6: &str = "fd20::200";
const PORT: &str = "10.20.20.200:8080";
const PORT6: &str = "[fd20::200]:8080";
const LABEL: &str = "swarmnet.publish.floating";

/// Creates the service `web`, whose tasks answer with the name of their node.
pub(super) fn create(lab: &Lab, addresses: &str, options: &str) {
    lab.create(&format!(
        "--name web -p 8080:80 --hostname {{{{.Node.Hostname}}}} {options} whoami --ipv6"
    ));
    // Nodes may have yet to report a new subnet.
    let update = format!("docker service update --detach --label-add {LABEL}={addresses} web");
    wait_for("an accepted address", || lab.sh("master", &update).ok());
    addresses.split(',').for_each(|address| _ = holder(lab, &HOSTS, address));
}

/// Brings addresses to a host, and waits until the others are standbys again.
fn move_to(lab: &Lab, host: &str, addresses: &[&str]) {
    choose_holder(lab, host, addresses);
    wait_until_healthy(lab);
}

/// Waits for `swarmnet status`. That lasts more than a second, in which the standbys get the holder's connections, too.
fn wait_until_healthy(lab: &Lab) {
    lab.ok("master", &["swarmnet", "status", "--wait", "60"]);
}

fn others(host: &str) -> Vec<&'static str> {
    HOSTS.into_iter().filter(|other| *other != host).collect()
}

/// Returns the host name in the answer that a host gets at an address with a port.
fn answer(lab: &Lab, host: &str, at: &str) -> Option<String> {
    let page =
        lab.on(host, &["curl", "--silent", "--max-time", "1", &format!("http://{at}/")]).stdout;
    page.lines().find_map(|line| Some(line.strip_prefix("Hostname: ")?.to_owned()))
}

#[track_caller]
fn await_answer(lab: &Lab, at: &str, task: &str) {
    wait_for(&format!("an answer of {task} at {at}"), || {
        answer(lab, "client", at).as_deref() == Some(task)
    });
}

#[track_caller]
fn await_status(lab: &Lab, words: &str) {
    assert!(
        until(|| swarmnet(lab, "master", "status").contains(words)),
        "{words}:\n{}",
        swarmnet(lab, "master", "status")
    );
}

pub(crate) fn addresses_prefer_different_nodes(lab: &Lab) {
    let mut holders = BTreeSet::new();
    for number in 1..=HOSTS.len() {
        let address = format!("10.20.20.20{number}");
        lab.create(&format!(
            "--name web{number} --label {LABEL}={address} --publish 808{number}:80 whoami"
        ));
        assert!(holders.insert(holder(lab, &HOSTS, &address)), "{address}: {holders:?}");
        wait_until_healthy(lab);
    }
}
