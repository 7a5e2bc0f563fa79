//! Holders of floating addresses in a lab.

use super::lab::{Lab, wait_for};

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
