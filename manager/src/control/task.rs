//! Pure: stops a single task on request. The orchestrator replaces it as the restart policy says.

use swarmnet_model::{CallError, DesiredState, Tables, TaskId};

use super::call::CallDecision;
use crate::store::Change;

pub(super) fn stop(tables: &Tables, id: &TaskId) -> Result<CallDecision, CallError> {
    if !tables.tasks.contains_key(id) {
        return Err(CallError::not_found("task", id.as_str()));
    }
    let desired = DesiredState::Shutdown;
    Ok(CallDecision::done(Change::SetDesiredState { id: id.clone(), desired }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::orchestrator::plan;
    use crate::world::World;

    fn with_stopped_task(words: &str) -> World {
        let mut world = World::given(&format!(
            "node n1
             service web {words}
             task web.1 t1 n1 running"
        ));
        let decision = stop(&world.tables, &TaskId::from_text("t1")).unwrap();
        world.write(decision.changes);
        world
    }

    #[test]
    fn a_stopped_task_is_replaced_as_its_restart_policy_says() {
        for (condition, tasks) in [("any", 2), ("on-failure", 2), ("none", 1)] {
            let mut world = with_stopped_task(&format!("restart={condition}"));
            world.step(plan);
            assert_eq!(world.tables.tasks.len(), tasks, "{condition}");
        }
    }

    #[test]
    fn the_successor_waits_for_a_delay_that_is_longer_than_the_grace_period() {
        let mut world = with_stopped_task("swarmnet.stop.delay=3m");
        let waits = |world: &World| {
            world.tables.tasks.values().any(|task| task.desired_state == DesiredState::Ready)
        };
        world.step(plan);
        world.wait(180);
        world.step(plan);
        assert!(waits(&world), "{}", world.tasks());
        world.report("t1", "shutdown");
        world.step(plan);
        assert!(!waits(&world), "{}", world.tasks());
    }
}
