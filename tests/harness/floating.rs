//! Holders of floating addresses in a lab.

use super::lab::{HOSTS, Lab, wait_for};

/// Returns the hosts that hold an address by their own metrics.
pub fn holders(lab: &Lab, among: &[&'static str], address: &str) -> Vec<&'static str> {
    let line = format!("swarmnet_floating_holder{{address=\"{address}\"}} 1");
    among
        .iter()
        .copied()
        .filter(|host| lab.api(host, "GET /metrics", "").1.contains(&line))
        .collect()
}

/// Waits until just one of the hosts holds an address.
#[track_caller]
pub fn holder(lab: &Lab, among: &[&'static str], address: &str) -> &'static str {
    let mut found = Vec::new();
    wait_for(&format!("one holder of {address} among {among:?}"), || {
        found = holders(lab, among, address);
        found.len() == 1
    });
    found[0]
}

/// Brings addresses of the service `web` to a host, by a constraint that is removed afterwards.
pub fn choose_holder(lab: &Lab, host: &str, addresses: &[&str]) {
    const LABEL: &str = "swarmnet.publish.floating.constraints";
    lab.docker(&format!("service update --detach --label-add {LABEL}=node.hostname=={host} web"));
    wait_for("the chosen holder", || addresses.iter().all(|it| holder(lab, &HOSTS, it) == host));
    lab.docker(&format!("service update --detach --label-rm {LABEL} web"));
}
