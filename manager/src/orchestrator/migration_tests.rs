use std::time::Duration;

use swarmnet_model::service::served::{Served, ServedVersions};
use swarmnet_model::{ServiceId, TaskId};

use super::*;
use crate::orchestrator;
use crate::world::{World, show};

/// A slot that has used its two restarts, without records.
const USED_UP: &str = "
    service web attempts=2
    task web.1 t1 n1 failed desired=shutdown at=1
    task web.1 t2 n1 failed desired=shutdown at=2
    task web.1 t3 n1 failed desired=shutdown at=3";

fn web(world: &World) -> &Service {
    &world.tables.services[&ServiceId::from_text("web")]
}

#[test]
fn used_up_restarts_are_counted_once_and_no_time_changes() {
    let mut world = World::given(&format!("node n1 manager\n{USED_UP}"));
    world.wait(100);
    let newest =
        |world: &World| Task::clone(world.tables.tasks.get(&TaskId::from_text("t3")).unwrap());
    let before = newest(&world);
    assert_ne!(
        show(&world.plan(orchestrator::plan).changes),
        "",
        "without records, the slot restarts"
    );

    let mut migration = Migration::default();
    world.write(migration.plan(&world.tables, world.now).unwrap().changes);
    assert_eq!(migration.plan(&world.tables, world.now), None);
    let after = newest(&world);
    assert_eq!(after.slot_facts.record.unwrap().restarts(Duration::ZERO, world.now), 2);
    assert_eq!(after.updated_at, before.updated_at);
    assert_eq!(show(&world.plan(orchestrator::plan).changes), "");
}

#[test]
fn only_a_manager_of_the_previous_release_delays_the_records_of_slots() {
    for (other, migrates) in [
        ("manager level=38", false),
        ("level=38", true),
        ("manager level=39", true),
        ("manager level=32", true),
    ] {
        let mut world = World::given(&format!("node n1 manager\nnode n2 {other}\n{USED_UP}"));
        let mut migration = Migration::default();
        assert_eq!(migration.plan(&world.tables, world.now).is_some(), migrates, "{other}");
        world.line("node n2 manager level=39");
        assert!(migration.plan(&world.tables, world.now).is_some(), "{other}, upgraded");
    }
}

#[test]
fn a_swarm_with_all_records_gets_no_entry() {
    let mut world = World::given("node n1 manager\nconfig app\nservice web replicas=2 config=app");
    let steps: [fn(&mut World); 6] = [
        |_| {},
        |world| world.update_image("web", "httpd"),
        |world| world.roll_back("web"),
        |world| world.change_config("app"),
        |world| world.update("web", &["replicas=3"]),
        |world| world.update_image("web", "broken"),
    ];
    for step in steps {
        step(&mut world);
        orchestrator::tests::simulation::run(&mut world, |world| {
            assert_eq!(Migration::default().plan(&world.tables, world.now), None);
        });
        assert_eq!(Migration::default().plan(&world.tables, world.now), None);
    }
}

#[test]
fn a_rollback_that_only_the_status_shows_is_recorded_beside_the_previous_release() {
    let mut world = World::given("node n1 manager\nnode n2 manager level=38\nservice web");
    world.update_image("web", "httpd");
    world.roll_back("web");
    world.edit("web", |service| service.served = ServedVersions::default());
    world.migrate();
    assert_eq!(web(&world).served.current, Served::Since(Timestamp::UNSET));
    assert_eq!(Migration::default().plan(&world.tables, world.now), None);
}

#[test]
fn an_entry_with_new_data_is_replayed_as_its_managers_have_applied_it() {
    for (level, is_recorded) in [(32, false), (38, true)] {
        let given = format!("node n1 manager level={level}\nconfig app\nservice web config=app");
        let mut world = World::given(&given);
        world.change_config("app");
        assert_eq!(web(&world).served.previous != Served::Unrecorded, is_recorded, "{level}");
        assert_eq!(web(&world).previous_spec.as_ref(), Some(&web(&world).spec));
        assert_ne!(web(&world).revisions.current, web(&world).revisions.previous);
    }
}
