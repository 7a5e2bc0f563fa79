//! Keeps connection tracking out of sandboxes: removes the engine's DNS rules, which need
//! connection tracking.
//!
//! This loop runs beside the reconcile passes, which never wait for it. After a failure, packets of
//! the sandbox are only slower. The engine writes its rules after it has made a sandbox, and again
//! after a restart. So a sandbox is checked often at first, and then counts as settled. A restart
//! concerns all sandboxes, so one check of a settled sandbox every [`LOOK_EVERY`] finds it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::netlink::engine_resolver::untrack;

/// Pause before the first check of a sandbox, and between the first two checks; it doubles up to
/// [`LOOK_EVERY`]. An engine that starts many containers needs about as long to write its rules, and
/// an earlier check would only take CPU from these containers.
const LOOK_FIRST: Duration = Duration::from_secs(3);
/// Longest pause between two checks; a check costs a short-lived process.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// Time of the next check of a sandbox, and the following pause.
#[derive(Clone, Copy, Debug)]
struct SandboxVisit {
    at: Instant,
    pause: Duration,
}

/// Checks all sandboxes in turn until `stop`.
pub async fn run(mut sandboxes: watch::Receiver<BTreeSet<PathBuf>>, stop: CancellationToken) {
    let mut looks: BTreeMap<PathBuf, SandboxVisit> = BTreeMap::new();
    let mut rest_until = Instant::now();
    loop {
        follow(&mut looks, &sandboxes.borrow_and_update(), Instant::now());
        let next = next_visit(&looks, rest_until);
        let wait = next.as_ref().map_or(LOOK_EVERY, |(_, look)| look.at - Instant::now());
        let changed = tokio::time::timeout(wait, sandboxes.changed());
        match stop.run_until_cancelled(changed).await {
            None | Some(Ok(Err(_))) => return,
            Some(Ok(Ok(())) | Err(_)) => {}
        }
        if let Some((path, look)) = next.filter(|(_, look)| look.at <= Instant::now()) {
            let done = look_into(&path).await;
            if look.is_settled() && !done {
                rest_until = Instant::now() + LOOK_EVERY;
            }
            looks.insert(path, look.after(done, Instant::now()));
        }
    }
}

/// Returns the next check. Settled sandboxes wait until `rest_until`, the longest unchecked first.
fn next_visit(
    looks: &BTreeMap<PathBuf, SandboxVisit>,
    rest_until: Instant,
) -> Option<(PathBuf, SandboxVisit)> {
    let due =
        |look: &SandboxVisit| if look.is_settled() { look.at.max(rest_until) } else { look.at };
    let (path, look) = looks.iter().min_by_key(|(_, look)| (due(look), look.at))?;
    Some((path.clone(), SandboxVisit { at: due(look), ..*look }))
}

/// Adds new sandboxes, to be checked soon, and forgets sandboxes that are gone.
fn follow(looks: &mut BTreeMap<PathBuf, SandboxVisit>, there: &BTreeSet<PathBuf>, now: Instant) {
    looks.retain(|path, _| there.contains(path));
    for path in there {
        looks
            .entry(path.clone())
            .or_insert(SandboxVisit { at: now + LOOK_FIRST, pause: LOOK_FIRST });
    }
}

impl SandboxVisit {
    fn is_settled(self) -> bool {
        self.pause == LOOK_EVERY
    }

    /// Returns the next check; the pause is long once the rules have been removed.
    fn after(self, done: bool, now: Instant) -> Self {
        let pause = if done { LOOK_EVERY } else { self.pause };
        Self { at: now + pause, pause: (pause * 2).min(LOOK_EVERY) }
    }
}

async fn look_into(path: &Path) -> bool {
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
        let rest_until = now + LOOK_EVERY;
        let settled = |at| SandboxVisit { at, pause: LOOK_EVERY };
        let mut looks =
            [("a".into(), settled(now + LOOK_FIRST)), ("b".into(), settled(now))].into();
        let next = |looks: &_| next_visit(looks, rest_until).map(|(path, look)| (path, look.at));
        assert_eq!(next(&looks), Some(("b".into(), rest_until)));
        follow(&mut looks, &["a", "b", "new"].map(PathBuf::from).into(), now);
        assert_eq!(next(&looks), Some(("new".into(), now + LOOK_FIRST)));
    }

    #[test]
    fn a_new_sandbox_is_looked_into_often_and_then_rarely() {
        let now = Instant::now();
        let path = PathBuf::from("/run/docker/netns/one");
        let mut looks = BTreeMap::new();
        follow(&mut looks, &[path.clone()].into(), now);
        let mut look = looks[&path];
        assert_eq!(look.at, now + LOOK_FIRST);
        let mut pauses = Vec::new();
        for _ in 0..12 {
            let next = look.after(false, look.at);
            pauses.push(next.at - look.at);
            look = next;
        }
        assert_eq!(pauses[..2], [LOOK_FIRST, LOOK_FIRST * 2]);
        assert_eq!(pauses[11], LOOK_EVERY);
        assert_eq!(looks[&path].after(true, now).at, now + LOOK_EVERY, "found");
        follow(&mut looks, &BTreeSet::new(), now);
        assert!(looks.is_empty());
    }
}
