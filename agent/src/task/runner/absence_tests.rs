use std::sync::Arc;

use swarmnet_model::{DesiredState, TaskState};

use crate::engine::EXIT_CODE_LOST;
use crate::engine::contract::Incident;
use crate::engine::fake::FakeEngine;
use crate::task::fake_node::{Node, id, node, web};

const JOB: u64 = 1;
const SERVER: u64 = 2;

async fn node_with_job_and_server(has_live_restore: bool) -> Node {
    let engine = Arc::new(FakeEngine::new());
    engine.start(has_live_restore);
    let node = node(&engine);
    let mut job = web(JOB, DesiredState::Complete);
    Arc::make_mut(&mut job.task).job_iteration = Some(0);
    node.tell([job, web(SERVER, DesiredState::Running)], true);
    node.reaches(JOB, TaskState::Running).await;
    node.reaches(SERVER, TaskState::Running).await;
    node
}

async fn end_processes(node: &Node, code: u8) {
    for slot in [JOB, SERVER] {
        node.engine.cause(&id(slot), Incident::Exit(code));
        node.ended.lock().unwrap().insert(node.status(slot).container.unwrap().container_id);
    }
    node.pass(120).await;
}

#[tokio::test(start_paused = true)]
async fn a_job_keeps_its_exit_code_across_a_restart_with_live_restore() {
    for (code, state) in [(0, TaskState::Complete), (3, TaskState::Failed)] {
        let node = node_with_job_and_server(true).await;
        node.engine.stop();
        end_processes(&node, code).await;
        assert!(node.status(JOB).lacks_exit_code(), "{:?}", node.status(JOB));
        assert!(node.status(SERVER).is_interrupted(), "a server is replaced after every exit");
        node.engine.start(true);
        node.reaches(JOB, state).await;
        assert!(node.status(JOB).ended_by_itself());
        node.end().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_completes_beside_a_stalled_engine() {
    let node = node_with_job_and_server(false).await;
    node.engine.set_stalled(true);
    end_processes(&node, 0).await;
    assert!(node.status(JOB).lacks_exit_code(), "{:?}", node.status(JOB));
    node.engine.set_stalled(false);
    node.reaches(JOB, TaskState::Complete).await;
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_is_interrupted_if_the_silent_engine_was_stopping() {
    let node = node_with_job_and_server(false).await;
    node.engine.set_stalled(true);
    end_processes(&node, 0).await;
    node.engine.stop();
    node.reaches(JOB, TaskState::Failed).await;
    assert!(node.status(JOB).is_interrupted());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_is_interrupted_if_the_engine_returns_without_live_restore() {
    let node = node_with_job_and_server(true).await;
    node.engine.stop();
    end_processes(&node, 0).await;
    node.engine.start(false);
    node.reaches(JOB, TaskState::Failed).await;
    assert!(node.status(JOB).is_interrupted());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_is_interrupted_if_neither_engine_nor_kernel_knows_its_exit_code() {
    let node = node_with_job_and_server(true).await;
    node.engine.stop();
    end_processes(&node, EXIT_CODE_LOST.try_into().unwrap()).await;
    node.engine.start(true);
    node.reaches(JOB, TaskState::Failed).await;
    assert!(node.status(JOB).is_interrupted());
    node.end().await;
}
