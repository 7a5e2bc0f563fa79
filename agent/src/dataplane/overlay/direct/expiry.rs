//! End of direct paths: removes the expired entries of `direct_senders`, and ends all paths before a teardown.

use std::time::Duration;

use swarmnet_ebpf::abi::{DIRECT_EXPECT_MS, Node};
use swarmnet_ebpf::map::{DirectSenders, DirectUntil, MapError, Maps, Nodes};
use swarmnet_ebpf::probe::now_ns;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::direct_nodes;

/// Pause between two sweeps, and the time for which an expired entry stays.
const SWEEP_EVERY: Duration = Duration::from_secs(30);

/// Sweeps the table at intervals. `loaded` holds the maps in use.
pub(crate) async fn run(loaded: watch::Receiver<Option<Maps>>) {
    loop {
        sleep(SWEEP_EVERY).await;
        let Some(maps) = loaded.borrow().clone() else { continue };
        if let Ok(Err(error)) = spawn_blocking(move || sweep(&maps, now_ns())).await {
            tracing::warn!(%error, "cannot remove expired direct paths; trying again later");
        }
    }
}

fn sweep(maps: &Maps, now_ns: u64) -> Result<(), MapError> {
    let is_old =
        |until_ns: u64| Duration::from_nanos(now_ns.saturating_sub(until_ns)) > SWEEP_EVERY;
    for key in maps.keys::<DirectSenders>()? {
        // Each entry is read immediately before its removal, because a probe may renew it at any time.
        if maps.get::<DirectSenders>(&key)?.is_some_and(|sender| is_old(sender.probes_until_ns)) {
            maps.delete::<DirectSenders>(&key)?;
        }
    }
    Ok(())
}

/// Makes the programs refuse all probes, and waits until no other node sends direct frames any more.
///
/// # Errors
/// A map could not be read or written.
pub(crate) async fn end_paths(maps: &Maps) -> Result<(), MapError> {
    for (index, node) in direct_nodes(maps)? {
        maps.set::<Nodes>(&index, &Node { direct: 0, ..node })?;
    }
    let until_ns = maps.get::<DirectUntil>(&0)?.unwrap_or_default();
    let time_left = Duration::from_nanos(until_ns.saturating_sub(now_ns()));
    sleep(time_left.min(Duration::from_millis(DIRECT_EXPECT_MS.into()))).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::{DirectSender, DirectSenderKey};
    use swarmnet_ebpf::memory::MemoryMaps;
    use tokio::time::Instant;

    use super::*;

    const NS_PER_SECOND: u64 = 1_000_000_000;

    #[test]
    fn only_entries_that_expired_long_ago_are_removed() {
        let maps = MemoryMaps::new().maps();
        let key = |ifindex| DirectSenderKey { ifindex, ..DirectSenderKey::default() };
        for second in [10, 90, 102] {
            let probes_until_ns = u64::from(second) * NS_PER_SECOND;
            let sender = DirectSender { probes_until_ns, ..DirectSender::default() };
            maps.set::<DirectSenders>(&key(second), &sender).unwrap();
        }
        sweep(&maps, 100 * NS_PER_SECOND).unwrap();
        let left = maps.entries::<DirectSenders>().unwrap();
        assert_eq!(Vec::from_iter(left.into_keys()), [key(90), key(102)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_teardown_refuses_probes_and_waits_for_the_last_path() {
        let maps = MemoryMaps::new().maps();
        maps.set::<Nodes>(&3, &Node { direct: 2, mtu: 1450, ..Node::default() }).unwrap();
        maps.set::<DirectUntil>(&0, &(now_ns() + 60 * NS_PER_SECOND)).unwrap();
        let start = Instant::now();
        end_paths(&maps).await.unwrap();
        assert_eq!(start.elapsed().as_millis(), DIRECT_EXPECT_MS.into());
        assert_eq!(maps.get::<Nodes>(&3).unwrap(), Some(Node { mtu: 1450, ..Node::default() }));
    }
}
