//! Updates that wait, miss their deadline or change their order, and rollbacks.

use serde_json::json;

use super::agents::{SERVER, UNHEALTHY};
use super::{Swarm, service, state, text};
use crate::control::master;

const WEB: &str = "/services/web";
const DEADLINE: &str = "Labels/swarmnet.update.deadline";
const FORCE: &str = "TaskTemplate/ForceUpdate";
const COMPLETED: &str = "completed: update completed";
/// The default monitor period, after which an update is complete.
const MONITOR_SECONDS: u64 = 5;

async fn status(swarm: &Swarm) -> String {
    let service = swarm.get(WEB).await;
    let status = &service["UpdateStatus"];
    format!("{}: {}", text(&status["State"]), text(&status["Message"]))
}

/// Returns the id of the only task in this state.
async fn task_in(swarm: &Swarm, wanted: &str) -> String {
    let mut tasks = swarm.tasks("web").await;
    tasks.retain(|task| state(task) == wanted);
    assert_eq!(tasks.len(), 1, "{wanted}: {:?}", swarm.states("web").await);
    text(&tasks[0]["ID"])
}

#[tokio::test]
async fn a_task_that_does_not_run_by_the_deadline_pauses_the_update() {
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({})).await;
    let path = swarm.update_path(WEB).await;
    let wrong = service("web", SERVER, &json!({DEADLINE: "x"}));
    let refusal = "label swarmnet.update.deadline: \"x\" is neither 0 nor a duration";
    swarm.assert_refused(&path, &wrong, 400, refusal).await;

    swarm
        .update(WEB, &json!({DEADLINE: "5s", "TaskTemplate/ContainerSpec/Image": UNHEALTHY}))
        .await;
    let task = task_in(&swarm, "running/starting").await;
    swarm.wait(4).await;
    assert_eq!(status(&swarm).await, "updating: update in progress");
    swarm.wait(1).await;
    let paused = format!("paused: update paused because task {task} did not run within 5s");
    assert_eq!(status(&swarm).await, paused);
    swarm.stop().await;
}

/// Two tasks that each want more than half of a node's memory, and may be on that node only.
#[tokio::test]
async fn an_update_without_room_says_why_it_waits_and_keeps_the_old_task() {
    const MEMORY: &str = "TaskTemplate/Resources/Reservations/MemoryBytes";
    let mut swarm = Swarm::start();
    let fields = json!({
        "TaskTemplate/Placement/Constraints": ["node.hostname==node02"],
        MEMORY: master().description.unwrap().memory_bytes / 5 * 3,
        "UpdateConfig/Order": "start-first",
        DEADLINE: "20s",
    });
    swarm.create("web", SERVER, &fields).await;
    let old_task = task_in(&swarm, "running/running").await;
    swarm.update(WEB, &json!({FORCE: 1})).await;
    let reason = "no suitable node (scheduling constraints not satisfied on 2 nodes; \
                  insufficient resources on 1 node)";
    let waiting = format!(
        "updating: update in progress (waiting for capacity alongside the old task: {reason})"
    );
    assert_eq!(status(&swarm).await, waiting);
    let task = task_in(&swarm, &format!("running/pending: {reason}")).await;

    swarm.wait(20).await;
    let paused =
        format!("paused: update paused because task {task} did not run within 20s: {reason}");
    assert_eq!(status(&swarm).await, paused);
    assert_eq!(task_in(&swarm, "running/running").await, old_task);
    assert_eq!(swarm.counts("web").await, [1, 1, 0]);

    swarm.update(WEB, &json!({MEMORY: 16 << 20})).await;
    swarm.wait(MONITOR_SECONDS).await;
    assert_eq!(status(&swarm).await, COMPLETED);
    swarm.stop().await;
}

#[tokio::test]
async fn a_host_port_makes_an_update_stop_first() {
    let mut swarm = Swarm::start();
    let port = json!({"PublishMode": "host", "PublishedPort": 8096, "TargetPort": 80});
    let fields = json!({"EndpointSpec/Ports": [port], "UpdateConfig/Order": "start-first"});
    swarm.create("web", SERVER, &fields).await;
    let answer = swarm.update(WEB, &json!({FORCE: 1})).await;
    let warning = "stop-first instead of start-first: two tasks cannot share host port 8096/tcp";
    assert!(answer["Warnings"].to_string().contains(warning), "{answer}");
    swarm.wait(MONITOR_SECONDS).await;
    assert_eq!(status(&swarm).await, COMPLETED);
    swarm.stop().await;
}

#[tokio::test]
async fn a_rollback_restores_the_previous_spec() {
    const ENV: &str = "TaskTemplate/ContainerSpec/Env";
    let mut swarm = Swarm::start();
    swarm.create("web", SERVER, &json!({ENV: ["A=1"]})).await;
    let first = swarm.get(WEB).await["Spec"].take();
    swarm.update(WEB, &json!({ENV: ["A=2"]})).await;
    swarm.wait(MONITOR_SECONDS).await;

    let second = swarm.get(WEB).await["Spec"].take();
    assert_ne!(second, first);
    let rollback = format!("{}&rollback=previous", swarm.update_path(WEB).await);
    swarm.post(&rollback, &second).await;
    swarm.wait(MONITOR_SECONDS).await;
    assert_eq!(swarm.get(WEB).await["Spec"], first);
    assert_eq!(swarm.running("web").await[0]["Spec"]["ContainerSpec"]["Env"], json!(["A=1"]));
    assert_eq!(status(&swarm).await, "rollback_completed: rollback completed");
    swarm.stop().await;
}
