//! What becomes of tasks that end: their successors and their history.

use std::collections::BTreeSet;

use serde_json::json;

use super::agents::{FAILING, MISSING, PULL_ERROR, SUCCEEDING};
use super::{SECOND, Swarm, text};

#[tokio::test]
async fn restart_policies_are_kept() {
    let failed = "shutdown/failed: task: non-zero exit (1)";
    let mut swarm = Swarm::start();
    for (name, image, mut policy, states) in [
        ("never", FAILING, json!({"Condition": "none"}), vec![failed]),
        ("done", SUCCEEDING, json!({"Condition": "on-failure"}), vec!["shutdown/complete"]),
        ("twice", FAILING, json!({"MaxAttempts": 2}), vec![failed; 3]),
    ] {
        policy["Delay"] = json!(SECOND);
        swarm.create(name, image, &json!({"TaskTemplate/RestartPolicy": policy})).await;
        swarm.wait(10).await;
        assert_eq!(swarm.states(name).await, states, "{policy}");
    }
    swarm.stop().await;
}

#[tokio::test]
async fn a_rejected_task_is_tried_again_after_the_delay() {
    let rejected = format!("shutdown/rejected: {PULL_ERROR}");
    let mut swarm = Swarm::start();
    swarm.create("web", MISSING, &json!({"TaskTemplate/RestartPolicy/Delay": 5 * SECOND})).await;
    swarm.wait(4).await;
    let waiting = format!("ready/rejected: {PULL_ERROR}");
    assert_eq!(swarm.states("web").await, [waiting.as_str(), &rejected]);
    swarm.wait(1).await;
    assert_eq!(swarm.states("web").await, [waiting.as_str(), &rejected, &rejected]);
    swarm.stop().await;
}

#[tokio::test]
async fn the_history_of_a_slot_is_limited() {
    const LIMIT: usize = 2;
    let mut swarm = Swarm::start();
    swarm.update("/swarm", &json!({"Orchestration/TaskHistoryRetentionLimit": LIMIT})).await;
    swarm.create("web", FAILING, &json!({"TaskTemplate/RestartPolicy/Delay": SECOND})).await;
    let mut seen = BTreeSet::new();
    for _ in 0..10 {
        let tasks = swarm.tasks("web").await;
        assert_eq!(tasks.len(), LIMIT, "the limit includes the live task");
        seen.extend(tasks.iter().map(|task| text(&task["ID"])));
        swarm.wait(1).await;
    }
    assert!(seen.len() >= 3 * LIMIT, "{seen:?}");
    swarm.stop().await;
}
