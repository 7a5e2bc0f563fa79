//! Tests of which task ends count as restart attempts.

use swarmnet_model::service::registry::{LoginOrigin, RegistryLogin};
use swarmnet_model::{SecretText, TaskReason, TaskState, TaskStatus};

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

#[test]
fn a_task_that_ends_after_its_replacement_was_created_is_shut_down() {
    for successor in ["- pending", "n1 running"] {
        let mut world = World::given(&format!(
            "node n1
             service db replicas=1
             task db.1 t0 n1 running
             task db.1 t1 {successor} at=1"
        ));
        world.wait(60);
        interrupt(&mut world, "t0");
        assert_eq!(world.step(plan), "wish t0 shutdown\n");
        assert_eq!(world.step(plan), "");
    }
}

#[test]
fn new_credentials_give_a_rejected_slot_one_more_task() {
    let mut world = World::given(
        "node n1
         service web replicas=3 restart=none
         task web.1 t1 n1 rejected desired=shutdown
         task web.2 t2 n1 failed desired=shutdown
         task web.3 t3 n1 running",
    );
    world.wait(10);
    assert_eq!(world.step(plan), "");
    let origin = LoginOrigin { registry: "registry.example".to_owned(), given_at: world.now };
    let login = RegistryLogin { credentials: SecretText::new(String::new()), origin: Some(origin) };
    world.edit("web", |service| service.registry.current = Some(login));
    assert_eq!(world.step(plan), "create web.1 #1 ready nginx\n");
    world.step(allocator::plan);
    world.step(scheduler::plan);
    world.report("#1", "rejected");
    assert_eq!(world.step(plan), "wish #1 shutdown\n");
}

#[test]
fn restarts_before_a_change_of_a_config_do_not_count() {
    let mut world = World::given(
        "node n1
         config app
         service web config=app attempts=1 restart-delay=0 action=continue
         task web.1 t0 n1 failed desired=shutdown
         task web.1 t1 n1 failed desired=shutdown at=1",
    );
    world.migrate();
    world.wait(10);
    assert_eq!(world.step(plan), "");
    world.change_config("app");
    world.wait(10);
    assert!(world.step(plan).contains("create web.1 #1"));
    world.step(allocator::plan);
    world.step(scheduler::plan);
    world.report("#1", "failed");
    assert!(world.step(plan).contains("create web.1 #2"));
}
