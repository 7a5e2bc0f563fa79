//! Requests for a container id that other nodes report.

use serde_json::json;
use swarmnet_model::NodeId;
use swarmnet_model::task::ContainerStatus;

use crate::Bed;
use crate::engine::ABSENT_CONTAINER;

/// Returns a manager whose tasks all report one container, each from a node of its own.
async fn manager_with_claims(container: &str, tasks: u64) -> Bed {
    let bed = Bed::manager();
    let spec = json!({
        "Name": "web",
        "TaskTemplate": {"ContainerSpec": {"Image": "busybox"}},
        "Mode": {"Replicated": {"Replicas": tasks}},
    });
    bed.client.post("/services/create", &spec).await;
    bed.control.edit(|tables| {
        for (number, stored) in tables.tasks.clone().values().enumerate() {
            let mut task = (**stored).clone();
            task.node_id = Some(NodeId::from_text(format!("worker{number}")));
            task.status.container =
                Some(ContainerStatus { container_id: container.to_owned(), pid: 1, exit_code: 0 });
            tables.tasks.insert(task);
        }
    });
    bed
}

#[tokio::test]
async fn a_local_container_is_served_although_a_worker_claims_it() {
    let container = "ab".repeat(32);
    let bed = manager_with_claims(&container, 1).await;
    let answer = bed.client.get(&format!("/containers/{container}/json")).await;
    assert!(answer.json()["Id"].is_string(), "{}", answer.text());
    bed.stop().await;
}

#[tokio::test]
async fn a_container_that_two_tasks_claim_is_refused() {
    let bed = manager_with_claims(ABSENT_CONTAINER, 2).await;
    let (status, message) =
        bed.client.get(&format!("/containers/{ABSENT_CONTAINER}/json")).await.refusal();
    assert_eq!(status, 409);
    assert!(message.contains("worker0") && message.contains("worker1"), "{message}");
    bed.stop().await;
}
