//! Update tests that a scenario file cannot express.

use std::collections::BTreeSet;
use std::sync::Arc;

use swarmnet_model::defaults::UPDATE_DEADLINE;
use swarmnet_model::node::placement::Platform;
use swarmnet_model::task::container::LogDriver;
use swarmnet_model::{Cluster, Task};

use crate::orchestrator::{Orchestrator, plan};
use crate::world::{World, show};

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
