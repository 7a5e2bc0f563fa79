//! Ageing of the BPF flow table: the sweep, and the pause between two sweeps. Each sweep also makes
//! room in the counters of `swarmnet flows`.

use std::time::Duration;

use swarmnet_ebpf::conntrack::{SweepResult, collect, now_s};
use swarmnet_ebpf::flow_stats::make_room;
use swarmnet_ebpf::map::Maps;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Shortest and longest pause between two sweeps.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(120);

/// Returns the next pause: longer while few entries expire, short again when many do.
pub fn next_pause(pause: Duration, swept: SweepResult) -> Duration {
    let few = swept.removed * 20 < swept.entries.max(1);
    if few { (pause * 3 / 2).min(PAUSE_MAX) } else { PAUSE_MIN }
}

/// Sweeps the flow table until `stop`; after a failed sweep, the pause is the shortest one.
/// `loaded` holds the maps in use: `None` outside a swarm.
pub async fn run(loaded: watch::Receiver<Option<Maps>>, stop: CancellationToken) {
    let mut pause = PAUSE_MIN;
    while stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
        let Some(maps) = loaded.borrow().clone() else { continue };
        let sweep =
            tokio::task::spawn_blocking(move || make_room(&maps).and(collect(&maps, now_s())))
                .await;
        pause = match sweep {
            Ok(Ok(swept)) => {
                tracing::debug!(entries = swept.entries, removed = swept.removed, "flows swept");
                next_pause(pause, swept)
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot remove expired flows; trying again shortly");
                PAUSE_MIN
            }
            Err(_) => return,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quiet_table_is_swept_less_often_and_a_busy_one_at_once() {
        let quiet = SweepResult { entries: 1_000, removed: 3 };
        assert_eq!(next_pause(PAUSE_MIN, quiet), Duration::from_secs(15));
        assert_eq!(next_pause(PAUSE_MAX, quiet), PAUSE_MAX);
        assert_eq!(next_pause(PAUSE_MAX, SweepResult { entries: 100, removed: 50 }), PAUSE_MIN);
    }
}
