//! openraft's configuration.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy, StepDownPolicy};

/// Interval between heartbeats.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(HEARTBEAT_MS);
const HEARTBEAT_MS: u64 = 100;
/// Longest wait for a vote. `election` decides when an election starts.
const VOTE_TIMEOUT_MS: u64 = 400;
/// Time without an answer from a majority after which a leader is no longer shown as leader, and takes no writes.
///
/// This is openraft's lease. It counts from the sending of a message, so it must be much longer than a round trip on a
/// slow link. No read relies on it, and it does not delay elections (`service`).
pub(super) const QUORUM_SILENCE_MAX: Duration = Duration::from_millis(QUORUM_SILENCE_MS);
const QUORUM_SILENCE_MS: u64 = 2_000;
/// Entries kept behind a snapshot for followers that lag a little; the same number as in Docker Swarm.
const ENTRIES_KEPT: u64 = 500;

pub(super) fn of_openraft() -> Arc<Config> {
    let config = Config {
        cluster_name: "swarmnet".into(),
        heartbeat_interval: HEARTBEAT_MS,
        election_timeout_min: VOTE_TIMEOUT_MS,
        election_timeout_max: QUORUM_SILENCE_MS,
        // `election::run` starts the elections, also after the restart of a leader.
        enable_elect: false,
        enable_leader_restore: Some(false),
        // openraft's pre-vote refuses while the lease runs, which would delay a failover.
        enable_pre_vote: Some(false),
        // A removed leader has this time to announce the commit. Then the others elect a leader as usual: `network`
        // does not send openraft's request to take over.
        removed_leader_step_down: StepDownPolicy::After(HEARTBEAT_MS),
        // A manager whose disk was set back gets the lost entries again.
        allow_log_reversion: Some(true),
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: ENTRIES_KEPT,
        ..Config::default()
    };
    Arc::new(config.validate().expect("the constants above fit each other"))
}
