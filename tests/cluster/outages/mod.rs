//! Stalls and deaths of nodes, and busy neighbours, as the clients of services see them.

pub(crate) mod crowd;
pub(crate) mod resets;
pub(crate) mod silence;
pub(crate) mod stalls;

use crate::lab::{Lab, binaries};

/// Returns the output of `swarmnet status`.
fn status(lab: &Lab) -> String {
    lab.sh("master", &format!("{}/swarmnet status", binaries().display())).text()
}

/// Returns the value of a metric, by its name with labels.
fn metric(lab: &Lab, host: &str, series: &str) -> f64 {
    let (_, text) = lab.api(host, "GET /metrics", "");
    text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok()).expect(series)
}
