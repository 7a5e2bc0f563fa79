//! Tests of the image that a task's container gets after a push or a rollback.

use std::sync::Arc;

use serde_json::json;
use swarmnet_docker_client::objects::Image;
use swarmnet_model::service::image_name::{SORTS_FIRST, held_name, kept_name};
use swarmnet_model::task::image_content::{ContentIds, ImageContent, ReportedImage};
use swarmnet_model::task::slot_history::{SlotHistory, UsedImages};
use swarmnet_model::{DesiredState, NodeId, SecretText, TaskState};

use super::fake_node::{node, web};
use crate::engine::Engine as _;
use crate::engine::fake::FakeEngine;

/// The fake engine names no architecture.
const ARCHITECTURE: &str = "";

fn digest(digit: &str) -> String {
    format!("sha256:{}", digit.repeat(64))
}

fn image(digit: &str) -> Image {
    Image { id: digest(digit), root_fs: json!({"Layers": [digit]}), ..Image::default() }
}

fn pushed(digit: &str) -> ImageContent {
    let contents = ContentIds::from([(ARCHITECTURE.to_owned(), image(digit).content_id())]);
    ImageContent { pushed: [("nginx".to_owned(), contents)].into(), ..ImageContent::default() }
}

/// Returns a rollback to image `a`, which this node has run.
fn reported_by(reporter: &str) -> ImageContent {
    let nodes = [NodeId::from_text(reporter)].into();
    let report = ReportedImage { architecture: ARCHITECTURE.into(), digest: digest("a"), nodes };
    ImageContent { reported: vec![report], is_restored: true, ..ImageContent::default() }
}

fn pinned() -> String {
    format!("nginx@{}", digest("a"))
}

/// Returns an engine on which `nginx` means image `b`. Its registry lacks image `a`.
fn new_engine() -> Arc<FakeEngine> {
    let engine = Arc::new(FakeEngine::new());
    engine.put_image("nginx", image("b"));
    engine.set_pull(&pinned(), false, Some("manifest unknown"));
    engine
}

/// Runs a task on `n1`, which must not pull the tag. Returns its container's image, or its error.
async fn run(engine: &Arc<FakeEngine>, content: ImageContent) -> Result<String, String> {
    let node = node(engine);
    let mut assigned = web(1, DesiredState::Running);
    // The fake logs only pulls with credentials.
    assigned.registry_auth = Some(SecretText::new("login"));
    Arc::make_mut(&mut assigned.task).slot_facts.images = content;
    node.tell([assigned], true);
    let state = node.reaches_one_of(1, &[TaskState::Running, TaskState::Rejected]).await;
    let error = node.status(1).err.unwrap_or_default();
    node.end().await;
    let log = engine.take_log();
    assert!(!log.contains("pull nginx with"), "{log}");
    let created = engine.last_container_image();
    assert_eq!(created.is_some(), state == TaskState::Running, "{error}");
    created.ok_or(error)
}

#[tokio::test(start_paused = true)]
async fn a_pushed_tag_is_never_pulled() {
    assert_eq!(run(&new_engine(), pushed("b")).await.unwrap(), "nginx");
    let pruned = new_engine();
    pruned.set_pull("nginx", false, None);
    pruned.add_image("nginx");
    let error = run(&pruned, pushed("b")).await.unwrap_err();
    assert!(error.contains("the pushed image nginx is not on this node"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn wrong_content_is_not_run_under_either_name() {
    let kept = kept_name("nginx", &image("a").content_id());
    for (digit, expected) in [("a", Some(kept.clone())), ("b", None)] {
        let engine = new_engine();
        engine.put_image(&kept, image(digit));
        assert_eq!(run(&engine, pushed("a")).await.ok(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_digest_of_another_node_is_not_used_as_an_image_id() {
    for (reporter, expected) in [("n1", Some(digest("a"))), ("n2", None)] {
        let engine = new_engine();
        engine.put_image(&digest("a"), image("a"));
        assert_eq!(run(&engine, reported_by(reporter)).await.ok(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_pulls_its_image_by_digest() {
    let engine = new_engine();
    engine.put_image(&pinned(), Image { repo_digests: vec![pinned()], ..image("c") });
    engine.set_pull(&pinned(), false, None);
    engine.add_image(&pinned());
    assert_eq!(run(&engine, reported_by("n2")).await.unwrap(), pinned());
}

#[tokio::test(start_paused = true)]
async fn a_missing_rollback_image_rejects_the_task() {
    let error = run(&new_engine(), reported_by("n1")).await.unwrap_err();
    assert!(error.contains(&format!("the rollback needs {}", pinned())), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_image_of_a_tag_gets_a_second_name() {
    let in_containerd = vec![format!("nginx@{}", digest("b"))];
    for (repo_digests, prefix) in [(Vec::new(), SORTS_FIRST), (in_containerd, "")] {
        let engine = new_engine();
        engine.put_image("nginx", Image { repo_digests, ..image("b") });
        let node = node(&engine);
        node.tell([web(1, DesiredState::Running)], true);
        node.reaches_one_of(1, &[TaskState::Running]).await;
        node.end().await;
        let name = format!("{prefix}{}", held_name("nginx", &digest("b")));
        let held = engine.image(&name).await.unwrap();
        assert_eq!(held.map(|image| image.id), Some(digest("b")));
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_without_its_tag_runs_what_its_slot_has_run_on_this_node() {
    let held = format!("{SORTS_FIRST}{}", held_name("nginx", &digest("a")));
    for (reporter, expected) in [("n1", Some(held.clone())), ("n2", None)] {
        let engine = new_engine();
        engine.set_pull("nginx", false, Some("pull access denied"));
        engine.put_image(&held, image("c"));
        let digests = vec![(NodeId::from_text(reporter), digest("a"))];
        let images = Some(UsedImages { digests, ..UsedImages::default() });
        let mut assigned = web(1, DesiredState::Running);
        Arc::make_mut(&mut assigned.task).slot_facts.history =
            Some(SlotHistory { images, ..SlotHistory::default() });
        let node = node(&engine);
        node.tell([assigned], true);
        node.reaches_one_of(1, &[TaskState::Running, TaskState::Rejected]).await;
        node.end().await;
        assert_eq!(engine.last_container_image(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_uses_a_held_image_only_on_the_node_that_has_run_it() {
    let held = held_name("nginx", &digest("a"));
    for (reporter, expected) in [("n1", Some(held.clone())), ("n2", None)] {
        let engine = new_engine();
        engine.put_image(&held, image("c"));
        assert_eq!(run(&engine, reported_by(reporter)).await.ok(), expected);
    }
}
