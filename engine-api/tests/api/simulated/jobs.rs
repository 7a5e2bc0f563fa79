//! Jobs: tasks that run to their end, once in each slot or on each node.

use serde_json::json;

use super::agents::{FAILING, SUCCEEDING};
use super::{NODES, SECOND, Swarm, service, sorted, text};

#[tokio::test]
async fn a_global_job_completes_on_every_node() {
    let mut swarm = Swarm::start();
    swarm.create("job", SUCCEEDING, &json!({"Mode/GlobalJob": {}})).await;
    assert_eq!(swarm.states("job").await, ["complete/complete"; 3]);
    let tasks = swarm.tasks("job").await;
    assert_eq!(sorted(tasks.iter().map(|task| text(&task["NodeID"]))), NODES);
    assert_eq!(swarm.counts("job").await, [0, 0, 3]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_failing_job_is_tried_again_and_stays_incomplete() {
    for (mode, slots) in [("ReplicatedJob", 1), ("GlobalJob", NODES.len())] {
        let mut swarm = Swarm::start();
        let policy = json!({"Delay": SECOND, "MaxAttempts": 1});
        let fields = json!({"Mode": {mode: {}}, "TaskTemplate/RestartPolicy": policy});
        swarm.create("job", FAILING, &fields).await;
        swarm.wait(10).await;
        let failed = "shutdown/failed: task: non-zero exit (1)";
        assert_eq!(swarm.states("job").await, vec![failed; 2 * slots], "{mode}");
        assert_eq!(swarm.counts("job").await, [0, slots as u64, 0], "{mode}");
        swarm.stop().await;
    }
}

#[tokio::test]
async fn a_job_with_an_update_config_is_refused() {
    let swarm = Swarm::start();
    let fields = json!({"Mode/GlobalJob": {}, "UpdateConfig/Parallelism": 1});
    let job = service("job", SUCCEEDING, &fields);
    swarm.assert_refused("/services/create", &job, 400, "Jobs may not have an update config").await;
    swarm.stop().await;
}
