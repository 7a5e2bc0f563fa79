//! Text scenarios: the chosen nodes, and the explanations for waiting tasks.

use expect_test::{Expect, expect};

use swarmnet_model::{DesiredState, Node, NodeId};

use super::plan;
use crate::orchestrator::reaper;
use crate::orchestrator::tests::simulation;
use crate::world::World;
use crate::{allocator, orchestrator};

/// Compares the plan for a given state; a second plan must be empty.
fn check(given: &str, expected: Expect) {
    let mut world = World::given(given);
    world.wait(1);
    expected.assert_eq(&world.step(plan));
    assert_eq!(world.step(plan), "", "the plan reached its goal");
}

#[test]
fn replicas_spread_over_the_nodes() {
    check(
        "node n1
         node n2
         node n3
         service web replicas=4
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending
         task web.4 t4 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            assign t2 to n2: scheduler assigned task to node
            assign t3 to n3: scheduler assigned task to node
            assign t4 to n1: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn fewest_tasks_of_the_service_come_before_fewest_tasks() {
    check(
        "node n1
         node n2
         service web
         service db
         task web.1 w1 n1 running
         task db.1 d1 n2 running
         task db.2 d2 n2 running
         task web.2 w2 - pending
         task db.3 d3 - pending",
        expect![[r#"
            assign d3 to n1: scheduler assigned task to node
            assign w2 to n2: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn among_equals_the_emptier_node_wins() {
    check(
        "node n1
         node n2
         service web
         service db
         task db.1 d1 n1 running
         task web.1 w1 - pending",
        expect![[r#"
            assign w1 to n2: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn only_ready_and_active_nodes_get_tasks() {
    check(
        "node n1 down
         node n2 pause
         node n3 drain
         node n4 unknown
         node n5
         service web
         task web.1 t1 - pending",
        expect![[r#"
            assign t1 to n5: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn a_node_whose_engine_does_not_answer_gets_no_tasks() {
    let given = |nodes: &str| {
        let mut world = World::given(&format!("{nodes}\nservice web\ntask web.1 t1 - pending"));
        let id = NodeId::from_text("n1");
        let mut node = Node::clone(&world.tables.nodes[&id]);
        node.description.as_mut().unwrap().engine_version = None;
        world.tables.nodes.insert(id, node.into());
        world
    };
    let mut world = given("node n1\nnode n2");
    assert_eq!(world.step(plan), "assign t1 to n2: scheduler assigned task to node\n");
    let mut world = given("node n1\nnode n2 pause");
    expect![[r#"
        explain t1: : no suitable node (1 node not available for new tasks; Docker Engine not answering on 1 node): no answer from the engine of n1
    "#]]
    .assert_eq(&world.step(plan));
}

/// Stored tables may have such a description, from a daemon that has started before its engine.
#[test]
fn unknown_facts_of_an_engine_end_no_wait_for_a_volume() {
    let planned = |placement: &str| {
        let mut world = World::given(&format!(
            "node n1 volume=data
             node n2 engine.disk=ssd
             service db volume=data {placement}
             task db.1 t1 - pending"
        ));
        let id = NodeId::from_text("n1");
        let mut node = Node::clone(&world.tables.nodes[&id]);
        let blank = node.description.as_mut().unwrap();
        (blank.os, blank.architecture, blank.engine_version) = Default::default();
        world.tables.nodes.insert(id, node.into());
        world.step(plan)
    };
    for placement in
        ["arch=amd64", "constraint=node.platform.os==linux", "constraint=engine.labels.disk==ssd"]
    {
        let planned = planned(placement);
        assert!(planned.contains("local volume data is on n1"), "{placement}: {planned}");
    }
    assert!(planned("constraint=node.hostname!=n1").starts_with("assign t1 to n2"));
}

#[test]
fn a_task_without_a_node_says_why_most_refusals_first() {
    check(
        "node n1 down
         node n2 label.rack=a
         node n3 label.rack=b
         service web constraint=node.labels.rack==c
         task web.1 t1 - pending",
        expect![[r#"
            explain t1: : no suitable node (scheduling constraints not satisfied on 2 nodes; 1 node not available for new tasks)
        "#]],
    );
}

#[test]
fn reservations_bound_what_a_node_takes() {
    check(
        "node n1 cpus=2
         node n2 cpus=1
         service web reserve-cpus=1
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending
         task web.4 t4 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            assign t2 to n2: scheduler assigned task to node
            assign t3 to n1: scheduler assigned task to node
            explain t4: : no suitable node (insufficient resources on 2 nodes)
        "#]],
    );
}

#[test]
fn a_stopping_task_keeps_its_reservation_until_it_has_ended() {
    let mut world = World::given(
        "node n1 cpus=1
         service web reserve-cpus=1
         task web.1 t1 n1 running desired=shutdown
         task web.1 t2 - pending",
    );
    expect![[r#"
        explain t2: : no suitable node (insufficient resources on 1 node)
    "#]]
    .assert_eq(&world.step(plan));
    world.report("t1", "shutdown");
    expect![[r#"
        assign t2 to n1: scheduler assigned task to node
    "#]]
    .assert_eq(&world.step(plan));
}

#[test]
fn a_successor_gets_the_room_and_the_port_of_the_task_that_stops_for_it() {
    check(
        "node n1 cpus=1
         service small reserve-cpus=1
         service big reserve-cpus=1 publish=80:80@host max-per-node=1
         task small.1 s1 - pending
         task big.1 b1 n1 running at=1
         task big.1 b2 - pending desired=ready at=2",
        expect![[r#"
            explain s1: : no suitable node (insufficient resources on 1 node)
            assign b2 to n1: scheduler assigned task to node
        "#]],
    );
    check(
        "node n1 cpus=1
         service agent global reserve-cpus=1
         task agent.x a1 n1 running
         task agent.x a2 n1 pending desired=ready at=2",
        expect![[r#"
            assign a2 to n1: scheduler confirmed task can run on preassigned node
        "#]],
    );
}

#[test]
fn constraints_and_platforms_choose_nodes() {
    check(
        "node n1 label.rack=a
         node n2 label.rack=b
         service web constraint=node.labels.rack==B arch=amd64
         service arm arch=aarch64
         task web.1 t1 - pending
         task arm.1 t2 - pending",
        expect![[r#"
            explain t2: : no suitable node (unsupported platform on 2 nodes)
            assign t1 to n2: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn a_node_needs_all_constraints_and_any_platform() {
    check(
        "node n1 label.rack=a
         node n2 label.disk=ssd
         node n3 label.rack=a label.disk=ssd
         service web constraint=node.labels.rack==a constraint=node.labels.disk==ssd arch=arm64 arch=amd64
         task web.1 t1 - pending",
        expect![[r#"
            assign t1 to n3: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn a_global_task_gets_its_room_before_tasks_that_can_choose() {
    let mut world = World::given(
        "node n1 cpus=2
         node n2 cpus=2
         service app reserve-cpus=2
         service monitor global reserve-cpus=2
         task app.1 t1 - pending
         task monitor.0 t2 n1 pending",
    );
    let planned = world.step(plan);
    assert!(
        planned.contains("assign t2 to n1") && planned.contains("assign t1 to n2"),
        "{planned}"
    );
}

#[test]
fn a_host_port_without_a_number_gets_one_that_is_free_on_the_node() {
    check(
        "node n1
         service mesh publish=30877:80 publish=31000:81 endpoint
         service web publish=80@host publish=53/udp@host
         task web.1 t1 - pending
         task web.2 t2 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node 30878:80/tcp 30877:53/udp
            assign t2 to n1: scheduler assigned task to node 30879:80/tcp 30878:53/udp
        "#]],
    );
}

#[test]
fn a_host_port_is_served_once_per_node() {
    check(
        "node n1
         node n2
         service web publish=80:80@host
         service udp publish=80:80/udp@host
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending
         task udp.1 u1 - pending",
        expect![[r#"
            assign u1 to n1: scheduler assigned task to node
            assign t1 to n2: scheduler assigned task to node
            assign t2 to n1: scheduler assigned task to node
            explain t3: : no suitable node (host-mode port already in use on 2 nodes)
        "#]],
    );
}

#[test]
fn replicas_per_node_are_bounded() {
    check(
        "node n1
         node n2
         service web max-per-node=1
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            assign t2 to n2: scheduler assigned task to node
            explain t3: : no suitable node (max replicas per node limit exceed)
        "#]],
    );
}

#[test]
fn a_node_where_the_service_keeps_failing_comes_last() {
    let place = |count: usize, seconds: u64| {
        let mut world = World::given(
            "node n1\nnode n2\nservice web\ntask web.1 w1 n2 running\ntask web.2 w2 - pending at=1",
        );
        // The failures of another slot count, too.
        let mut other = swarmnet_model::Task::clone(&world.tables.tasks[&crate::world::long("w1")]);
        let record = other.slot_facts.record.get_or_insert_default();
        (0..count).for_each(|_| record.add_failure(&NodeId::from_text("n1"), world.now));
        world.tables.tasks.insert(other);
        world.wait(seconds);
        world.step(plan)
    };
    assert!(place(4, 1).starts_with("assign w2 to n1"));
    assert!(place(5, 1).starts_with("assign w2 to n2"));
    assert!(place(5, 301).starts_with("assign w2 to n1"), "forgotten by then");
}

#[test]
fn a_global_task_is_confirmed_on_its_node_only() {
    check(
        "node n1
         node n2 pause
         service agent global
         task agent.x t1 n1 pending
         task agent.x t2 n2 pending",
        expect![[r#"
            assign t1 to n1: scheduler confirmed task can run on preassigned node
            explain t2: : no suitable node (1 node not available for new tasks)
        "#]],
    );
}

#[test]
fn preferences_give_each_label_value_an_equal_share() {
    check(
        "node n1 label.dc=east
         node n2 label.dc=east
         node n3 label.dc=west
         service web spread=node.labels.dc
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending
         task web.4 t4 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            assign t2 to n3: scheduler assigned task to node
            assign t3 to n2: scheduler assigned task to node
            assign t4 to n3: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn memory_is_reserved_like_cpus() {
    check(
        "node n1 memory=1000
         node n2 memory=500
         service web reserve-memory=600
         task web.1 t1 - pending
         task web.2 t2 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            explain t2: : no suitable node (insufficient resources on 2 nodes)
        "#]],
    );
}

#[test]
fn counted_generic_resources_are_given_until_none_is_left() {
    check(
        "node n1 gpu=3
         node n2
         service web reserve-gpu=2
         task web.1 t1 - pending
         task web.2 t2 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node gpu=2
            explain t2: : no suitable node (insufficient resources on 2 nodes)
        "#]],
    );
}

#[test]
fn named_generic_resources_are_given_in_the_order_of_their_names() {
    check(
        "node n1 gpu=c,a,b
         service web reserve-gpu=1
         service big reserve-gpu=2
         task web.1 t1 - pending
         task big.1 t2 - pending at=1
         task web.2 t3 - pending at=2",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node gpu=a
            assign t3 to n1: scheduler assigned task to node gpu=b
            explain t2: : no suitable node (insufficient resources on 1 node)
        "#]],
    );
}

#[test]
fn a_named_resource_is_free_again_when_its_task_has_ended() {
    let mut world = World::given(
        "node n1 gpu=a,b
         service web reserve-gpu=1
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending",
    );
    world.step(plan);
    world.report("t1", "failed");
    expect![[r#"
        assign t3 to n1: scheduler assigned task to node gpu=a
    "#]]
    .assert_eq(&world.step(plan));
}

#[test]
fn drivers_of_volumes_and_logs_must_be_there() {
    check(
        "node n1 Volume=nfs:latest Log=json-file Log=syslog
         node n2 Volume=local Log=json-file
         node n3
         service data volume-driver=nfs
         service disk volume-driver=local
         service logs log-driver=syslog
         service odd log-driver=odd volume-driver=nfs
         task data.1 t1 - pending
         task disk.1 t2 - pending
         task logs.1 t3 - pending
         task odd.1 t4 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            assign t2 to n2: scheduler assigned task to node
            assign t3 to n3: scheduler assigned task to node
            explain t4: : no suitable node (missing plugin on 3 nodes): log driver odd is not on n1; volume driver nfs is not on n2, n3
        "#]],
    );
}

#[test]
fn filters_are_asked_in_dockers_order_and_the_first_refusal_counts() {
    check(
        "node n1 pause cpus=1
         node n2 cpus=1
         node n3 cpus=4 label.rack=b
         node n4 cpus=4 label.rack=a
         service web reserve-cpus=2 constraint=node.labels.rack==a arch=arm64
         task web.1 t1 - pending",
        expect![[r#"
            explain t1: : no suitable node (1 node not available for new tasks; insufficient resources on 1 node; scheduling constraints not satisfied on 1 node; unsupported platform on 1 node)
        "#]],
    );
}

#[test]
fn preferences_are_a_hierarchy_and_a_missing_label_is_a_branch() {
    check(
        "node n1 label.dc=east label.rack=1
         node n2 label.dc=east label.rack=2
         node n3 label.dc=east label.rack=2
         node n4 label.dc=west
         node n5
         service web spread=node.labels.dc spread=node.labels.rack
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending
         task web.4 t4 - pending
         task web.5 t5 - pending
         task web.6 t6 - pending",
        expect![[r#"
            assign t1 to n5: scheduler assigned task to node
            assign t2 to n1: scheduler assigned task to node
            assign t3 to n4: scheduler assigned task to node
            assign t4 to n5: scheduler assigned task to node
            assign t5 to n2: scheduler assigned task to node
            assign t6 to n4: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn engine_labels_spread_too_and_a_full_branch_leaves_its_share_to_others() {
    check(
        "node n1 engine.zone=a
         node n2 engine.zone=b
         node n3 engine.zone=b
         service web spread=engine.labels.zone max-per-node=2
         task web.1 t1 - pending
         task web.2 t2 - pending
         task web.3 t3 - pending
         task web.4 t4 - pending
         task web.5 t5 - pending
         task web.6 t6 - pending
         task web.7 t7 - pending",
        expect![[r#"
            assign t1 to n1: scheduler assigned task to node
            assign t2 to n2: scheduler assigned task to node
            assign t3 to n1: scheduler assigned task to node
            assign t4 to n3: scheduler assigned task to node
            assign t5 to n2: scheduler assigned task to node
            assign t6 to n3: scheduler assigned task to node
            explain t7: : no suitable node (max replicas per node limit exceed)
        "#]],
    );
}

#[test]
fn a_task_wished_to_end_is_not_placed() {
    check(
        "node n1
         service web
         task web.1 t1 - pending desired=shutdown",
        expect![""],
    );
}

#[test]
fn without_nodes_there_is_nothing_to_count() {
    check(
        "service web
         task web.1 t1 - pending",
        expect![[r#"
            explain t1: : no suitable node
        "#]],
    );
}

/// Runs one round of a cluster: its loops, then one step of every task on its node.
fn round(world: &mut World) {
    for planner in [orchestrator::plan, allocator::plan, plan, reaper::plan] {
        world.step(planner);
    }
    for task in world.tables.tasks.clone().values().filter(|task| task.node_id.is_some()) {
        if let Some(state) = simulation::step(task, world.now) {
            world.report(task.id.as_str(), state.as_str());
        }
    }
    world.wait(1);
}

/// Returns the number of live tasks of a service on each node, in the order of the nodes.
fn spread(world: &World, service: &str) -> Vec<usize> {
    let tasks = |node: &NodeId| {
        let there = world.tables.tasks.on(node).filter(|task| task.is_live());
        there.filter(|task| task.service_name == service).count()
    };
    world.tables.nodes.keys().map(tasks).collect()
}

#[test]
fn an_update_spreads_its_service_evenly_again() {
    for order in ["", "order=start-first"] {
        let mut text = format!("node n1\nnode n2\nnode n3\nservice web replicas=6 {order}\n");
        for slot in 1..=6 {
            let node = if slot < 4 { 1 } else { 3 };
            text += &format!("task web.{slot} t{slot} n{node} running\n");
        }
        let mut world = World::given(&text);
        world.wait(10);
        world.update("web", &["force"]);
        (0..120).for_each(|_| round(&mut world));
        assert_eq!(spread(&world, "web"), [2, 2, 2], "{order}: {}", world.tasks());
    }
}

#[test]
fn services_of_one_task_stay_apart_when_one_is_updated() {
    let mut world = World::given(
        "node n1
         node n2
         node n3
         service a
         service b
         service c
         task a.1 a1 n1 running
         task b.1 b1 n2 running
         task c.1 c1 n3 running",
    );
    for service in ["c", "b", "a"] {
        world.wait(10);
        world.update(service, &["force"]);
        (0..30).for_each(|_| round(&mut world));
    }
    let places = ["a", "b", "c"].map(|service| spread(&world, service));
    assert_eq!(places, [[1, 0, 0], [0, 1, 0], [0, 0, 1]], "{}", world.tasks());
}

#[test]
fn a_slot_leaves_a_node_where_it_keeps_failing_although_its_tasks_are_forgotten() {
    let mut world = World::given(
        "node n1
         node n2
         service other replicas=2
         service web restart-delay=1
         task other.1 o1 n2 running
         task other.2 o2 n2 running",
    );
    let mut cluster = crate::world::cluster();
    cluster.spec.task_history_limit = 1;
    world.tables.cluster = Some(cluster.into());
    let mut failed = 0;
    while spread(&world, "web") != [0, 1] {
        round(&mut world);
        let broken = |task: &&std::sync::Arc<swarmnet_model::Task>| {
            let runs = task.is_live() && task.desired_state == DesiredState::Running;
            runs && task.node_id == Some(NodeId::from_text("n1"))
        };
        let task = world.tables.tasks.values().find(broken).map(|task| task.id.to_string());
        if let Some(id) = task {
            world.report(&id, "failed");
            failed += 1;
        }
        assert!(failed < 10, "{}", world.tasks());
    }
    assert_eq!(failed, 5);
}

#[test]
fn tasks_of_an_encrypted_network_go_only_to_nodes_with_a_key() {
    check(
        "node n1 key=unable
         node n2 key=2
         network net 10.0.1.0/24 encrypted
         service web replicas=2 net=net
         task web.1 t1 - pending
         task web.2 t2 - pending",
        expect![[r#"
            assign t1 to n2: scheduler assigned task to node
            assign t2 to n2: scheduler assigned task to node
        "#]],
    );
}

#[test]
fn an_encrypted_ingress_network_holds_back_only_tasks_with_ports() {
    check(
        "node n1 key=unable
         node n2
         network ingress 10.0.0.0/24 encrypted
         service web publish=8080:80
         service job
         task web.1 t1 - pending
         task job.1 t2 - pending",
        expect![[r#"
            assign t2 to n1: scheduler assigned task to node
            explain t1: : no suitable node (no WireGuard on 2 nodes): no encryption (its kernel has no WireGuard) on n1; no key yet on n2
        "#]],
    );
}
