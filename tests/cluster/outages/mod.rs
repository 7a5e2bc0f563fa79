//! Stalls and deaths of nodes, and busy neighbours, as the clients of services see them.

pub(crate) mod crowd;
pub(crate) mod ejection;
pub(crate) mod resets;
pub(crate) mod silence;
pub(crate) mod stalls;

use crate::lab::{Lab, binaries};
use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("resets_follow_a_removed_permission", Destructive(resets::follow_a_removed_permission)),
    full("resets_follow_a_power_cut", Destructive(resets::follow_a_power_cut)).timed(),
    full("resets_spare_a_sole_writer_that_is_cut_off", Destructive(resets::spare_a_sole_writer_that_is_cut_off)),
    full("resets_spare_a_stopping_task_with_a_host_port", Shared(resets::spare_a_stopping_task_with_a_host_port)),
    full("silence_moves_datagrams_without_a_daemon", Destructive(silence::moves_datagrams_without_a_daemon)).alone(),
    full("silence_takes_names_away", Destructive(silence::takes_names_away_but_a_stalled_daemon_does_not)).timed(),
    full("silence_is_not_caused_by_a_task", Shared(silence::is_not_caused_by_a_task_that_does_not_answer)),
    full("ejection_avoids_a_resetting_replica", Shared(ejection::avoids_a_resetting_replica)).timed(),
    full("stalls_restart_no_task", OwnLab(stalls::restart_no_task)).timed(),
    full("idle_connections_get_every_push", Destructive(crowd::idle_connections_get_every_push)).alone(),
];

/// Returns the output of `swarmnet status`.
fn status(lab: &Lab) -> String {
    lab.sh("master", &format!("{}/swarmnet status", binaries().display())).text()
}

/// Returns the value of a metric, by its name with labels.
fn metric(lab: &Lab, host: &str, series: &str) -> f64 {
    let (_, text) = lab.api(host, "GET /metrics", "");
    text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok()).expect(series)
}
