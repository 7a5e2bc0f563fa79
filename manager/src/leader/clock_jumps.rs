//! Replaces a planner when the wall clock is set.
//!
//! A new planner expects stored times from another leader's clock, and counts deadlines from its own start.

use std::time::Duration;

use swarmnet_model::{IdSource, Tables, Timestamp};
use tokio::time::Instant;

use crate::plan::Plan;

/// Smallest change of the clock that counts; smaller changes only shift a timer by as much.
const JUMP_MIN: Duration = Duration::from_secs(2);

/// Returns a planner that `make` creates again after each jump of the clock.
pub(super) fn renewing<P>(
    make: impl Fn() -> P,
) -> impl FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan
where
    P: FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan,
{
    let mut planner = make();
    let mut last_pass: Option<(Timestamp, Instant)> = None;
    move |tables, now, ids| {
        let expected = last_pass.map_or(now, |(time, instant)| time.plus(instant.elapsed()));
        last_pass = Some((now, Instant::now()));
        if now.distance(expected) >= JUMP_MIN {
            planner = make();
        }
        planner(tables, now, ids)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::orchestrator::Orchestrator;
    use crate::world::{World, show};

    #[tokio::test(start_paused = true)]
    async fn a_restart_delay_begins_again_when_the_clock_is_set_back() {
        let mut world = World::given(
            "node n1
             service web
             task web.1 t1 n1 failed desired=shutdown
             task web.1 t2 n1 ready desired=ready",
        );
        world.migrate();
        let mut planner = renewing(|| {
            let mut orchestrator = Orchestrator::default();
            move |tables: &Tables, now, ids: &mut dyn IdSource| orchestrator.plan(tables, now, ids)
        });
        let mut plan_at = |now| planner(&world.tables, now, &mut || 1);
        let delay = Duration::from_secs(5);
        assert_eq!(plan_at(world.now).wake_at, Some(world.now.plus(delay)));

        let earlier = Timestamp(world.now.0 / 2);
        assert_eq!(plan_at(earlier).wake_at, Some(earlier.plus(delay)));
        tokio::time::advance(delay).await;
        assert_eq!(show(&plan_at(earlier.plus(delay)).changes), "wish t2 running\n");
    }
}
