//! Single writers on shared storage whose node has lost the managers.

use swarmnet_model::defaults::ORPHAN_AFTER;
use swarmnet_model::rules::shared_writers::is_held;
use swarmnet_model::task::container::{LogDriver, Mount, MountKind};
use swarmnet_model::{DesiredState, NodeId, NodeState, NodeStatus, Task};

use crate::orchestrator::{plan, reaper};
use crate::store::Change;
use crate::world::{World, mount};

/// Returns a world with a task of the service `db` on n1, which other nodes still reach.
fn given(node_words: &str, service_words: &str) -> World {
    let mut world = World::given(&format!(
        "node n1 shared=data volume=local {node_words}\nnode n2 shared=data\n\
         service db {service_words}\ntask db.1 t1 n1 running"
    ));
    set_reached(&mut world, true);
    world
}

fn set_reached(world: &mut World, is_reached: bool) {
    let id = NodeId::from_text("n1");
    let status = NodeStatus { is_reached, ..world.tables.nodes[&id].status.clone() };
    world.write(vec![Change::SetNodeStatus { id, status }]);
}

fn only_task(world: &World) -> Task {
    Task::clone(world.tables.tasks.values().next().unwrap())
}

/// Plans until nothing changes; returns true if a task other than the one on n1 may start.
fn starts_successor(world: &mut World) -> bool {
    for _ in 0..5 {
        world.step(plan);
    }
    let mut others = world.tables.tasks.values().filter(|task| task.node_id.is_none());
    others.any(|task| task.desired_state == DesiredState::Running)
}

#[test]
fn only_a_single_writer_is_held() {
    for (words, is_replaced) in [
        ("volume=data", false),
        ("", true),
        ("read-only=data", true),
        ("volume=local", true),
        ("volume-driver=nas", true),
        ("volume=data swarmnet.volumes.sticky=false", true),
    ] {
        assert_eq!(starts_successor(&mut given("down", words)), is_replaced, "{words}");
    }
    let world = given("down", "volume=data replicas=2");
    assert!(!is_held(&world.tables, &only_task(&world)));
}

#[test]
fn drivers_and_their_options_may_mean_shared_storage() {
    let world = given("down", "");
    for (name, kind, is_shared) in [
        ("nas", None, true),
        ("local", Some("nfs"), true),
        ("local", Some("tmpfs"), false),
        ("local", None, false),
    ] {
        let options = kind.iter().map(|kind| ("type".to_owned(), (*kind).to_owned())).collect();
        let driver = Some(LogDriver { name: name.to_owned(), options });
        let labels = Default::default();
        let kind = MountKind::Volume { no_copy: false, labels, driver, subpath: None };
        let mut task = only_task(&world);
        task.spec.container.mounts =
            vec![Mount { kind, source: "files".to_owned(), ..mount("/srv") }];
        assert_eq!(is_held(&world.tables, &task), is_shared, "{name}");
    }
}

#[test]
fn silence_a_drain_or_a_removal_ends_the_hold() {
    let remedies: [fn(&mut World); 3] = [
        |world| set_reached(world, false),
        |world| world.drain("n1", true),
        |world| world.write(vec![Change::RemoveNode { id: NodeId::from_text("n1") }]),
    ];
    for remedy in remedies {
        let mut world = given("down", "volume=data");
        world.wait(ORPHAN_AFTER.as_secs() + 1);
        world.step(reaper::plan);
        assert!(!starts_successor(&mut world));
        assert!(world.tables.serves(&only_task(&world)));
        remedy(&mut world);
        starts_successor(&mut world);
        world.wait(60);
        assert!(starts_successor(&mut world));
    }
}

#[test]
fn a_short_delay_does_not_end_the_hold() {
    let mut world = given("overdue", "volume=data swarmnet.failover.after=2s");
    world.wait(10);
    assert!(!starts_successor(&mut world));
    set_reached(&mut world, false);
    assert!(starts_successor(&mut world));
}

#[test]
fn an_update_does_not_begin_with_a_held_task() {
    let mut world = given("down", "volume=data order=start-first");
    world.update_image("db", "db:2");
    world.wait(60);
    assert!(!starts_successor(&mut world));
    assert_eq!(only_task(&world).desired_state, DesiredState::Running);
}

#[test]
fn a_successor_waits_for_a_held_task_that_was_told_to_stop() {
    let mut world = given("", "volume=data");
    let id = only_task(&world).id;
    world.write(vec![Change::SetDesiredState { id, desired: DesiredState::Shutdown }]);
    world.set_node("n1", NodeState::Down);
    assert!(!starts_successor(&mut world));
    world.wait(300);
    assert!(!starts_successor(&mut world));
    set_reached(&mut world, false);
    assert!(starts_successor(&mut world));
}

#[test]
fn a_bind_mount_counts_only_with_a_database() {
    let world = given("down", "");
    for (target, is_database) in [("/var/lib/mysql", true), ("/var/log/nginx", false)] {
        let kind = MountKind::Bind {
            propagation: None,
            non_recursive: false,
            create_mountpoint: false,
            read_only_non_recursive: false,
            read_only_force_recursive: false,
        };
        let mut task = only_task(&world);
        task.spec.container.mounts =
            vec![Mount { kind, source: "/nfs".to_owned(), ..mount(target) }];
        assert_eq!(is_held(&world.tables, &task), is_database, "{target}");
    }
}
