//! Where tasks run, and what clients read when there is no such place.

use serde_json::{Value, json};

use super::agents::SERVER;
use super::{NODES, SECOND, Swarm};

const CONSTRAINTS: &str = "TaskTemplate/Placement/Constraints";
const REPLICAS: &str = "Mode/Replicated/Replicas";
const RUNNING: &str = "running/running";

async fn label(swarm: &mut Swarm, node: &str, labels: Value) {
    swarm.update(&format!("/nodes/{node}"), &json!({"Labels": labels})).await;
}

async fn set_availability(swarm: &mut Swarm, node: &str, availability: &str) {
    swarm.update(&format!("/nodes/{node}"), &json!({"Availability": availability})).await;
}

fn pending(reason: &str) -> String {
    format!("running/pending: no suitable node ({reason})")
}

#[tokio::test]
async fn constraints_choose_nodes() {
    let mut swarm = Swarm::start();
    label(&mut swarm, "node01", json!({"disk": "ssd"})).await;
    label(&mut swarm, "node02", json!({"disk": "hdd"})).await;
    let two_replicas = json!({"Replicated": {"Replicas": 2}});
    let global = json!({"Global": {}});
    for (name, mode, constraint, nodes) in [
        ("fast", &two_replicas, "node.labels.disk==SSD", ["node01", "node01"]),
        ("work", &two_replicas, "node.role!=manager", ["node01", "node02"]),
        ("every", &global, "node.labels.disk!=hdd", ["master", "node01"]),
    ] {
        swarm.create(name, SERVER, &json!({"Mode": mode, CONSTRAINTS: [constraint]})).await;
        assert_eq!(swarm.nodes(name).await, nodes, "{constraint}");
    }
    swarm.stop().await;
}

#[tokio::test]
async fn a_task_waits_until_a_node_meets_its_constraint() {
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({CONSTRAINTS: ["node.labels.disk==tape"]})).await;
    let waiting = pending("scheduling constraints not satisfied on 3 nodes");
    assert_eq!(swarm.states("web").await, [waiting]);
    label(&mut swarm, "master", json!({"disk": "tape"})).await;
    assert_eq!(swarm.nodes("web").await, ["master"]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_host_port_and_a_limit_allow_one_task_on_each_node() {
    let port = json!({"PublishMode": "host", "PublishedPort": 8087, "TargetPort": 80});
    for (path, value, reason) in [
        ("EndpointSpec/Ports", json!([port]), "host-mode port already in use on 3 nodes"),
        ("TaskTemplate/Placement/MaxReplicas", json!(1), "max replicas per node limit exceed"),
    ] {
        let mut swarm = Swarm::start();
        swarm.create("web", SERVER, &json!({REPLICAS: 4, path: value})).await;
        assert_eq!(swarm.nodes("web").await, NODES, "{path}");
        let fourth = pending(reason);
        assert_eq!(swarm.states("web").await, [&fourth, RUNNING, RUNNING, RUNNING]);
        assert_eq!(swarm.counts("web").await, [3, 4, 0]);
        swarm.stop().await;
    }
}

#[tokio::test]
async fn a_task_waits_until_its_reservation_fits() {
    const CPU: u64 = 1_000_000_000;
    let reservation = |cpus: u64| json!({"TaskTemplate/Resources/Reservations/NanoCPUs": cpus});
    let mut swarm = Swarm::start();
    swarm.create("big", SERVER, &reservation(1000 * CPU)).await;
    assert_eq!(swarm.states("big").await, [pending("insufficient resources on 3 nodes")]);
    swarm.update("/services/big", &reservation(CPU / 10)).await;
    assert_eq!(swarm.nodes("big").await.len(), 1);
    swarm.stop().await;
}

#[tokio::test]
async fn a_task_waits_for_its_log_driver() {
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({"TaskTemplate/LogDriver/Name": "nowhere"})).await;
    let states = swarm.states("web").await;
    assert!(states[0].starts_with(&pending("missing plugin on 3 nodes")), "{states:?}");
    swarm.stop().await;
}

#[tokio::test]
async fn preferences_spread_tasks_also_when_a_service_shrinks() {
    let mut swarm = Swarm::start();
    for (node, zone) in [("master", "a"), ("node01", "b"), ("node02", "b")] {
        label(&mut swarm, node, json!({"zone": zone})).await;
    }
    let spread = json!([{"Spread": {"SpreadDescriptor": "node.labels.zone"}}]);
    let fields = json!({REPLICAS: 4, "TaskTemplate/Placement/Preferences": spread});
    swarm.create("web", SERVER, &fields).await;
    assert_eq!(swarm.nodes("web").await, ["master", "master", "node01", "node02"]);
    swarm.update("/services/web", &json!({REPLICAS: 2})).await;
    let nodes = swarm.nodes("web").await;
    assert!(nodes == ["master", "node01"] || nodes == ["master", "node02"], "{nodes:?}");
    swarm.stop().await;
}

#[tokio::test]
async fn a_global_service_follows_the_availability_of_nodes() {
    let mut swarm = Swarm::start();
    set_availability(&mut swarm, "node02", "drain").await;
    let fields = json!({"Mode/Global": {}, "TaskTemplate/RestartPolicy/Delay": SECOND});
    swarm.create("every", SERVER, &fields).await;
    assert_eq!(swarm.nodes("every").await, ["master", "node01"]);
    set_availability(&mut swarm, "node02", "active").await;
    assert_eq!(swarm.nodes("every").await, NODES);
    set_availability(&mut swarm, "node01", "drain").await;
    assert_eq!(swarm.nodes("every").await, ["master", "node02"]);
    assert_eq!(swarm.states("every").await, [RUNNING, RUNNING, "shutdown/shutdown"]);

    set_availability(&mut swarm, "node01", "pause").await;
    set_availability(&mut swarm, "node02", "pause").await;
    let before = swarm.running("every").await;
    swarm.update("/services/every", &json!({"TaskTemplate/ForceUpdate": 1})).await;
    swarm.wait(10).await;
    assert_eq!(swarm.nodes("every").await, ["master", "node02"], "a paused node gets no task");
    let updated = swarm.running("every").await;
    assert_ne!(updated[0]["ID"], before[0]["ID"]);
    assert_eq!(updated[1]["ID"], before[1]["ID"], "a paused node keeps its task");

    set_availability(&mut swarm, "node02", "active").await;
    assert_ne!(swarm.running("every").await[1]["ID"], before[1]["ID"]);
    set_availability(&mut swarm, "node01", "active").await;
    assert_eq!(swarm.nodes("every").await, NODES);
    swarm.stop().await;
}
