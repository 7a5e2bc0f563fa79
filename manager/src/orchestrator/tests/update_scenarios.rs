//! Update tests that a scenario file cannot express.

use std::collections::BTreeSet;
use std::sync::Arc;

use swarmnet_model::defaults::UPDATE_DEADLINE;
use swarmnet_model::node::placement::Platform;
use swarmnet_model::task::container::LogDriver;
use swarmnet_model::{Cluster, Task};

use crate::orchestrator::{Orchestrator, plan, reaper};
use crate::world::{World, show};
use crate::{allocator, scheduler};

#[test]
fn a_rolled_back_spec_is_no_rollback_target() {
    let mut world = World::given(
        "node n1
         service web action=rollback
         task web.1 t1 n1 running",
    );
    world.wait(10);
    world.update_image("web", "two");
    world.line("task web.1 t2 n1 failed at=10");
    assert_eq!(world.step(plan), "update web updating: update in progress\nwish t2 shutdown\n");
    assert!(world.step(plan).contains("service web image nginx: update rolled back"));
    assert_eq!(world.tables.services.values().next().unwrap().previous_spec, None);
}

#[test]
fn other_preferences_and_platforms_alone_replace_nothing_that_may_stay() {
    let mut world = World::given(
        "node n1
         service web replicas=1
         task web.1 t1 n1 running",
    );
    world.edit("web", |service| {
        let placement = &mut service.spec.task.placement;
        placement.max_replicas = 1;
        placement.platforms = vec![Platform::default()];
    });
    assert!(!world.step(plan).contains("create"), "the node runs every platform that is asked for");
    world.edit("web", |service| {
        let os = "plan9".to_owned();
        service.spec.task.placement.platforms = vec![Platform { os, ..Platform::default() }];
    });
    assert!(world.step(plan).contains("create web.1"));
}

#[test]
fn the_log_driver_of_the_swarm_is_for_services_without_one() {
    let mut world = World::given("service web\nservice own log-driver=journald");
    let driver = |name: &str| LogDriver { name: name.to_owned(), ..LogDriver::default() };
    let mut cluster = Cluster::clone(world.tables.cluster.as_ref().unwrap());
    cluster.spec.log_driver = Some(driver("local"));
    world.tables.cluster = Some(cluster.into());
    world.step(plan);
    let drivers = |world: &World| {
        let tasks = world.tables.tasks.values();
        let line =
            |task: &Arc<Task>| format!("{} {}", task.name(), task.log_driver().unwrap().name);
        tasks.map(line).collect::<BTreeSet<_>>()
    };
    let given = drivers(&world);
    assert_eq!(given, ["own.1 journald".to_owned(), "web.1 local".to_owned()].into());
    let mut cluster = Cluster::clone(world.tables.cluster.as_ref().unwrap());
    cluster.spec.log_driver = Some(driver("syslog"));
    world.tables.cluster = Some(cluster.into());
    assert_eq!(world.step(plan), "", "another one is for new tasks");
}

#[test]
fn tasks_on_their_way_are_not_late_by_the_clock_of_a_new_leader() {
    let mut world = World::given(
        "node n1
         service web action=rollback
         task web.1 t1 n1 running",
    );
    world.wait(10);
    world.update_image("web", "two");
    world.step(plan);
    world.wait(3600);
    let mut ids = || 1;
    let mut leader = Orchestrator::default();
    let mut planned = |now| show(&leader.plan(&world.tables, now, &mut ids).changes);
    let before = planned(world.now);
    assert!(!before.contains("rolled back"), "{before}");
    let later = planned(world.now.plus(UPDATE_DEADLINE));
    assert!(later.contains("rolled back because task"), "{later}");
}

/// Lets every new task of an update fail beside the old task, with the reaper at work. Returns the number of new tasks.
fn tasks_until_pause(service: &str, history_limit: i64) -> usize {
    let mut world = World::given(&format!("node n1\n{service}\ntask web.1 t1 n1 running"));
    world.keep_history(history_limit);
    world.wait(10);
    world.update_image("web", "two");
    let mut created = 0;
    for _minute in 0..30 {
        let planned = world.step(plan);
        if planned.contains("update paused") {
            return created;
        }
        if let Some((_, creation)) = planned.split_once("create web.1 ") {
            created += 1;
            world.step(allocator::plan);
            world.step(scheduler::plan);
            world.report(creation.split(' ').next().unwrap(), "failed");
        }
        world.step(reaper::plan);
        world.wait(60);
    }
    panic!("the update has not ended after {created} tasks");
}

#[test]
fn the_retries_of_an_update_end_at_its_deadline_with_any_history_limit() {
    for history_limit in [-1, 0, 5] {
        let service = "service web order=start-first action=continue";
        assert_eq!(tasks_until_pause(service, history_limit), 10, "limit {history_limit}");
    }
}

#[test]
fn the_retries_of_an_update_count_as_restarts_with_any_history_limit() {
    for history_limit in [-1, 0, 5] {
        let service = "service web order=start-first action=continue attempts=6";
        assert_eq!(tasks_until_pause(service, history_limit), 7, "limit {history_limit}");
    }
}
