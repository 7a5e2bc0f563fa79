//! The states in which a task can stay, as `docker service ps` reads them.

use serde_json::json;
use swarmnet_manager::store::Change;
use swarmnet_model::{Node, NodeId};

use super::agents::{FAILING, MISSING, PULL_ERROR, SERVER, UNHEALTHY};
use super::{NODES, SECOND, Swarm, node};

const CONSTRAINTS: &str = "TaskTemplate/Placement/Constraints";

#[tokio::test]
async fn a_task_is_assigned_until_its_node_answers() {
    let mut swarm = Swarm::start();
    swarm.stall("node01");
    swarm.create("web", SERVER, &json!({CONSTRAINTS: ["node.hostname==node01"]})).await;
    assert_eq!(swarm.states("web").await, ["running/assigned"]);
    swarm.resume_all().await;
    assert_eq!(swarm.states("web").await, ["running/running"]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_successor_is_ready_during_the_restart_delay() {
    let mut swarm = Swarm::start();
    swarm.create("web", FAILING, &json!({"TaskTemplate/RestartPolicy/Delay": 3600 * SECOND})).await;
    swarm.wait(60).await;
    let failed = "shutdown/failed: task: non-zero exit (1)";
    assert_eq!(swarm.states("web").await, ["ready/ready", failed]);
    swarm.stop().await;
}

#[tokio::test]
async fn the_reports_of_agents_are_shown() {
    let mut swarm = Swarm::start();
    let fields = json!({"TaskTemplate/RestartPolicy/Condition": "none"});
    swarm.create("ill", UNHEALTHY, &fields).await;
    assert_eq!(swarm.states("ill").await, ["running/starting"]);
    swarm.create("wrong", MISSING, &fields).await;
    assert_eq!(swarm.states("wrong").await, [format!("shutdown/rejected: {PULL_ERROR}")]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_replaced_task_is_shut_down() {
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({})).await;
    swarm.update("/services/web", &json!({"TaskTemplate/ForceUpdate": 1})).await;
    assert_eq!(swarm.states("web").await, ["running/running", "shutdown/shutdown"]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_surplus_task_is_listed_until_it_has_stopped() {
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({"Mode/Replicated/Replicas": 2})).await;
    for node in NODES {
        swarm.stall(node);
    }
    swarm.update("/services/web", &json!({"Mode/Replicated/Replicas": 1})).await;
    assert_eq!(swarm.states("web").await, ["remove/running", "running/running"]);
    swarm.resume_all().await;
    assert_eq!(swarm.states("web").await, ["running/running"]);
    swarm.stop().await;
}

#[tokio::test]
async fn the_task_of_a_removed_node_is_orphaned_and_runs_when_the_host_joins_again() {
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({CONSTRAINTS: ["node.hostname==node02"]})).await;
    swarm.delete("/nodes/node02?force=1").await;
    let states = swarm.states("web").await;
    assert!(states.iter().any(|state| state.starts_with("shutdown/orphaned")), "{states:?}");
    let joined = Node { id: NodeId::from_text("joined"), ..node("node02") };
    swarm.write(Change::CreateNode(Box::new(joined))).await;
    assert_eq!(swarm.nodes("web").await, ["joined"]);
    swarm.stop().await;
}
