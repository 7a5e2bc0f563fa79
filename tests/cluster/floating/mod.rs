//! Floating addresses on a swarm.

pub(crate) mod failover;
pub(crate) mod handover;
pub(crate) mod serving;

use swarmnet_tests::harness::floating::{choose_holder, holder};

use crate::lab::{HOSTS, Lab, wait_for};

const ADDRESS: &str = "10.20.20.200";
const ADDRESS6: &str = "fd20::200";
const PORT: &str = "10.20.20.200:8080";
const PORT6: &str = "[fd20::200]:8080";
const LABEL: &str = "swarmnet.publish.floating";

/// Creates the service `web`, whose tasks answer with the name of their node.
fn create(lab: &Lab, addresses: &str, options: &str) {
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
