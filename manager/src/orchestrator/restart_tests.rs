//! Tests of which task ends count as restart attempts.

use swarmnet_model::{TaskReason, TaskState, TaskStatus};

use crate::orchestrator::plan;
use crate::store::Change;
use crate::world::{World, long};
use crate::{allocator, scheduler};

/// Reports that the engine of the task's node, or its host, was stopped.
fn interrupt(world: &mut World, id: &str) {
    let id = long(id);
    let node_id = world.tables.tasks[&id].node_id.clone().expect("the task is placed");
    let status = TaskStatus::new(world.now, TaskState::Failed, "started")
        .with_error(TaskReason::Interrupted, "in other words");
    world.write(vec![Change::ReportTask { id, node_id, status: Box::new(status) }]);
}

#[test]
fn stops_of_the_engine_are_no_attempts() {
    let mut world = World::given(
        "node n1
         service web restart=on-failure attempts=2
         task web.1 t0 n1 running",
    );
    let mut running = "t0".to_owned();
    for reboot in 1..5 {
        world.wait(60);
        interrupt(&mut world, &running);
        let planned = world.step(plan);
        let next = format!("#{reboot}");
        assert_eq!(
            planned,
            format!("create web.1 {next} running nginx\nwish {running} shutdown\n")
        );
        world.step(allocator::plan);
        world.step(scheduler::plan);
        running = next;
    }
}
