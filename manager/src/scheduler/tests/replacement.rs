//! Placement of the tasks of a stop-first update, while their predecessors still run.

use swarmnet_model::{DesiredState, TaskId};

use crate::scheduler::plan;
use crate::world::World;

const ZONES: &str = "
    node a1 label.zone=a cpus=1 memory=100 gpu=1
    node a2 label.zone=a cpus=1 memory=100 gpu=1
    node b1 label.zone=b cpus=1 memory=100 gpu=1";

/// Each of these leaves room for one task on a node of [`ZONES`].
const LIMITS: [&str; 5] = [
    "max-per-node=1",
    "reserve-cpus=1",
    "reserve-memory=100",
    "reserve-gpu=1",
    "publish=80:80@host",
];

fn node_of<'w>(world: &'w World, task: &str) -> &'w str {
    let node = &world.tables.tasks[&TaskId::from_text(task)].node_id;
    node.as_ref().map_or("-", |node| node.as_str())
}

/// Lets the scheduler place a successor for each of these tasks.
fn replace(world: &mut World, unplaced: &World, tasks: &[&str]) {
    for name in tasks {
        let mut successor = unplaced.tables.tasks[&TaskId::from_text(*name)].as_ref().clone();
        successor.id = TaskId::from_text(format!("new-{name}"));
        successor.desired_state = DesiredState::Ready;
        world.tables.tasks.insert(successor);
    }
    world.step(plan);
}

#[test]
fn an_update_keeps_a_replica_in_each_zone() {
    for limit in LIMITS {
        for replaced in [&["t2"][..], &["t1", "t2"]] {
            let given = format!(
                "{ZONES}
                 service web spread=node.labels.zone {limit}
                 task web.1 t1 - pending
                 task web.2 t2 - pending"
            );
            let mut world = World::given(&given);
            world.step(plan);
            assert_eq!(node_of(&world, "t2"), "b1", "{limit}");
            replace(&mut world, &World::given(&given), replaced);
            assert_eq!(node_of(&world, "new-t2"), "b1", "{limit}, {replaced:?}");
        }
    }
}

#[test]
fn an_update_still_moves_a_replica_to_an_empty_zone() {
    let mut world = World::given(&format!(
        "{ZONES}
         service web spread=node.labels.zone max-per-node=1
         task web.1 t1 a1 running
         task web.2 t2 a2 running
         task web.1 t3 - pending desired=ready
         task web.2 t4 - pending desired=ready"
    ));
    world.step(plan);
    assert_eq!([node_of(&world, "t3"), node_of(&world, "t4")], ["a1", "b1"]);
}

#[test]
fn two_replicas_on_a_full_node_are_replaced_together() {
    let mut world = World::given(
        "node n1
         service web max-per-node=2
         task web.1 t1 n1 running
         task web.2 t2 n1 running
         task web.1 t3 - pending desired=ready
         task web.2 t4 - pending desired=ready
         task web.3 t5 - pending",
    );
    world.step(plan);
    assert_eq!(["t3", "t4", "t5"].map(|task| node_of(&world, task)), ["n1", "n1", "-"]);
}
