//! Keeps connection tracking out of sandboxes: removes the engine's DNS rules, which need
//! connection tracking.
//!
//! This loop runs beside the reconcile passes, which never wait for it. After a failure, packets of
//! the sandbox are only slower. The engine writes its rules after it has made a sandbox, and again
//! after a restart. So a sandbox is checked often at first, and then counts as settled. A restart
//! concerns all sandboxes, so one check of a settled sandbox every [`POLL_INTERVAL`] finds it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use swarmnet_model::Backoff;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::firewall::write::engine_resolver::untrack;

/// Pause before the first check of a sandbox, and between the first two checks; it doubles up to
/// [`POLL_INTERVAL`]. An engine that starts many containers needs about as long to write its rules, and
/// an earlier check would only take CPU from these containers.
const FIRST_POLL_DELAY: Duration = Duration::from_secs(3);
/// Longest pause between two checks; a check costs a short-lived process.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
const POLL_PAUSES: Backoff = Backoff::new(FIRST_POLL_DELAY, POLL_INTERVAL);
/// Stands for the number of checks once the rules have been removed, which gives the longest pause.
const DONE: u32 = u32::MAX;

/// Time of the next check of a sandbox, and its number, from 1.
#[derive(Clone, Copy, Debug)]
struct SandboxVisit {
    at: Instant,
    number: u32,
}

/// Checks all sandboxes in turn until `stop`.
pub async fn run(mut sandboxes: watch::Receiver<BTreeSet<PathBuf>>, stop: CancellationToken) {
    let mut scans: BTreeMap<PathBuf, SandboxVisit> = BTreeMap::new();
    let mut rest_until = Instant::now();
    loop {
        follow(&mut scans, &sandboxes.borrow_and_update(), Instant::now());
        let next = next_visit(&scans, rest_until);
        let wait = next.as_ref().map_or(POLL_INTERVAL, |(_, scan)| scan.at - Instant::now());
        let changed = tokio::time::timeout(wait, sandboxes.changed());
        match stop.run_until_cancelled(changed).await {
            None | Some(Ok(Err(_))) => return,
            Some(Ok(Ok(())) | Err(_)) => {}
        }
        if let Some((path, scan)) = next.filter(|(_, scan)| scan.at <= Instant::now()) {
            let done = scan_sandbox(&path).await;
            if scan.is_settled() && !done {
                rest_until = Instant::now() + POLL_INTERVAL;
            }
            scans.insert(path, scan.after(done, Instant::now()));
        }
    }
}

/// Returns the next check. Settled sandboxes wait until `rest_until`, the longest unchecked first.
fn next_visit(
    scans: &BTreeMap<PathBuf, SandboxVisit>,
    rest_until: Instant,
) -> Option<(PathBuf, SandboxVisit)> {
    let due =
        |scan: &SandboxVisit| if scan.is_settled() { scan.at.max(rest_until) } else { scan.at };
    let (path, scan) = scans.iter().min_by_key(|(_, scan)| (due(scan), scan.at))?;
    Some((path.clone(), SandboxVisit { at: due(scan), ..*scan }))
}

/// Adds new sandboxes, to be checked soon, and forgets sandboxes that are gone.
fn follow(scans: &mut BTreeMap<PathBuf, SandboxVisit>, there: &BTreeSet<PathBuf>, now: Instant) {
    scans.retain(|path, _| there.contains(path));
    for path in there {
        scans.entry(path.clone()).or_insert(SandboxVisit { at: now + FIRST_POLL_DELAY, number: 1 });
    }
}

impl SandboxVisit {
    fn is_settled(self) -> bool {
        POLL_PAUSES.wait_after(self.number) == POLL_INTERVAL
    }

    /// Returns the next check; the pause is long once the rules have been removed.
    fn after(self, done: bool, now: Instant) -> Self {
        let checks = if done { DONE } else { self.number };
        Self { at: now + POLL_PAUSES.wait_after(checks), number: checks.saturating_add(1) }
    }
}

async fn scan_sandbox(path: &Path) -> bool {
    match untrack(path).await {
        Ok(done) => done,
        Err(error) => {
            tracing::debug!(sandbox = %path.display(), %error, "connections stay tracked");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settled_sandboxes_take_turns_and_new_ones_do_not_wait() {
        let now = Instant::now();
        let rest_until = now + POLL_INTERVAL;
        let settled = |at| SandboxVisit { at, number: DONE };
        let mut scans =
            [("a".into(), settled(now + FIRST_POLL_DELAY)), ("b".into(), settled(now))].into();
        let next = |scans: &_| next_visit(scans, rest_until).map(|(path, scan)| (path, scan.at));
        assert_eq!(next(&scans), Some(("b".into(), rest_until)));
        follow(&mut scans, &["a", "b", "new"].map(PathBuf::from).into(), now);
        assert_eq!(next(&scans), Some(("new".into(), now + FIRST_POLL_DELAY)));
    }

    #[test]
    fn a_new_sandbox_is_looked_into_often_and_then_rarely() {
        let now = Instant::now();
        let path = PathBuf::from("/run/docker/netns/one");
        let mut scans = BTreeMap::new();
        follow(&mut scans, &[path.clone()].into(), now);
        let mut scan = scans[&path];
        assert_eq!(scan.at, now + FIRST_POLL_DELAY);
        let mut pauses = Vec::new();
        for _ in 0..12 {
            let next = scan.after(false, scan.at);
            pauses.push(next.at - scan.at);
            scan = next;
        }
        assert_eq!(pauses[..2], [FIRST_POLL_DELAY, FIRST_POLL_DELAY * 2]);
        assert_eq!(pauses[11], POLL_INTERVAL);
        assert_eq!(scans[&path].after(true, now).at, now + POLL_INTERVAL, "found");
        follow(&mut scans, &BTreeSet::new(), now);
        assert!(scans.is_empty());
    }
}
