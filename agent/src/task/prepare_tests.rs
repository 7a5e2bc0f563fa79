use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::task::container::{Healthcheck, LogDriver, Mount, MountKind};
use swarmnet_model::view::AssignedTask;
use swarmnet_model::{DesiredState, SecretText, TaskState};
use tokio::time::Instant;

use crate::engine::fake::FakeEngine;
use crate::engine::{Engine as _, EngineError, EngineVolume};
use crate::task::fake_node::{id, node, web};

const HANGS: Duration = Duration::from_secs(3600);

fn seconds(from: Instant) -> u64 {
    from.elapsed().as_secs()
}

fn running(slot: u64) -> AssignedTask {
    web(slot, DesiredState::Running)
}

fn with_image(slot: u64, image: &str) -> AssignedTask {
    let mut assigned = running(slot);
    Arc::make_mut(&mut assigned.task).spec.container.image = image.to_owned();
    assigned
}

fn image_mount(image: &str) -> Mount {
    Mount {
        kind: MountKind::Image { subpath: None },
        source: image.to_owned(),
        target: format!("/{image}"),
        read_only: true,
        consistency: None,
    }
}

/// With volume `data`, which the user wants from this device.
fn with_volume(slot: u64, device: &str) -> AssignedTask {
    let options = [("device".to_owned(), device.to_owned())].into();
    let driver = LogDriver { name: String::new(), options };
    let kind = MountKind::Volume {
        no_copy: false,
        labels: BTreeMap::new(),
        driver: Some(driver),
        subpath: None,
    };
    let (source, target) = ("data".to_owned(), "/data".to_owned());
    let mount = Mount { kind, source, target, read_only: false, consistency: None };
    let mut assigned = running(slot);
    Arc::make_mut(&mut assigned.task).spec.container.mounts = vec![mount];
    assigned
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_or_a_taken_name_is_a_matter_for_another_node() {
    let node = node(&Arc::new(FakeEngine::new()));
    let taken = EngineError::Conflict { message: "already exists".to_owned() };
    node.engine.refuse("create network net", taken);
    let begun = Instant::now();
    node.tell([running(1)], true);
    node.reaches(1, TaskState::Rejected).await;
    assert_eq!(node.status(1).err.as_deref(), Some("network with name net already exists"));
    node.wiring.fill_disk();
    node.tell([running(1), running(2)], true);
    node.reaches(2, TaskState::Rejected).await;
    let reason = "reserving the task's addresses failed: no storage space";
    assert_eq!(node.status(2).err.as_deref(), Some(reason));
    assert!(seconds(begun) < 2, "{:?}", begun.elapsed());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn something_temporary_that_lasts_rejects_a_task_unless_its_container_runs() {
    let node = node(&Arc::new(FakeEngine::new()));
    let mut checked = running(1);
    Arc::make_mut(&mut checked.task).spec.container.healthcheck = Some(Healthcheck::default());
    node.tell([checked.clone()], true);
    node.reaches(1, TaskState::Starting).await;
    node.pass(1).await;
    node.engine.set_away(true);
    let begun = Instant::now();
    node.tell([checked, running(2)], true);
    node.reaches(2, TaskState::Rejected).await;
    assert!((40..60).contains(&seconds(begun)), "{:?}", begun.elapsed());
    let reason = "the Docker Engine does not answer: fake";
    assert_eq!(node.status(2).err.as_deref(), Some(reason));
    assert_eq!(node.status(1).state, TaskState::Starting);
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn pulls_that_hang_hold_up_neither_a_present_image_nor_a_small_one() {
    let node = node(&Arc::new(FakeEngine::new()));
    let slow: Vec<_> = (1..=3).map(|slot| with_image(slot, &format!("large:{slot}"))).collect();
    node.tell(slow.clone(), true);
    node.pass(1).await;
    let begun = Instant::now();
    node.tell(slow.iter().cloned().chain([running(4)]), true);
    node.reaches(4, TaskState::Running).await;
    assert!(seconds(begun) < 1, "{:?}", begun.elapsed());
    node.engine.add_image("small");
    node.tell(slow.into_iter().chain([running(4), with_image(5, "small")]), true);
    node.reaches(5, TaskState::Running).await;
    assert!(seconds(begun) < 30, "{:?}", begun.elapsed());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn starts_that_hang_hold_up_others_for_seconds_and_removals_not_at_all() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([running(10)], true);
    node.reaches(10, TaskState::Running).await;
    for slot in 1..=8 {
        node.engine.slow(&format!("start web.{slot}.web-{slot}"), HANGS);
    }
    let begun = Instant::now();
    node.tell((1..=8).chain([10]).map(running), true);
    node.pass(1).await;
    node.tell((1..=9).map(running), true);
    node.pass(4).await;
    assert!(!node.engine.show().contains("web-10"), "{}", node.engine.show());
    node.reaches(9, TaskState::Running).await;
    assert!(seconds(begun) <= 6, "{:?}", begun.elapsed());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_container_that_takes_long_to_make_is_waited_for_and_its_volume_shared_when_full() {
    let engine = Arc::new(FakeEngine::new());
    engine.slow("create web.1.web-1", Duration::from_secs(90));
    let tasks = [with_volume(1, "/a"), with_volume(2, "/a")];
    let first = node(&engine);
    first.tell(tasks.clone(), true);
    first.pass(30).await;
    assert_eq!(first.status(2).state, TaskState::Preparing);
    first.tell([tasks[1].clone()], true);
    first.pass(30).await;
    let reason =
        "the Docker Engine is still copying the image's files to a volume of the container";
    assert_eq!(first.status(2).err.as_deref(), Some(reason));
    first.reaches(2, TaskState::Running).await;
    first.pass(20).await;
    assert!(!engine.show().contains("web-1"), "{}", engine.show());
    first.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_restarted_agent_waits_for_a_container_that_is_being_made() {
    let engine = Arc::new(FakeEngine::new());
    engine.slow("create web.1.web-1", Duration::from_secs(90));
    let first = node(&engine);
    first.tell([running(1)], true);
    first.pass(10).await;
    first.end().await;
    let second = node(&engine);
    second.tell([running(1)], true);
    second.pass(60).await;
    let reason = "the Docker Engine is still creating the container";
    assert_eq!(second.status(1).err.as_deref(), Some(reason));
    second.reaches(1, TaskState::Running).await;
    assert_eq!(second.status(1).err, None);
    second.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_conflict_over_a_volume_is_refused_at_once() {
    let engine = Arc::new(FakeEngine::new());
    let message = "create data: volume name must be unique".to_owned();
    engine.refuse("create web.1.web-1", EngineError::Conflict { message: message.clone() });
    let node = node(&engine);
    node.tell([running(1)], true);
    node.reaches(1, TaskState::Rejected).await;
    assert_eq!(node.status(1).err, Some(message));
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_registry_is_waited_for_and_a_silent_one_is_told() {
    let node = node(&Arc::new(FakeEngine::new()));
    let begun = Instant::now();
    node.engine.slow("pull nginx", Duration::from_secs(5));
    node.tell([running(1)], true);
    node.reaches(1, TaskState::Running).await;
    assert_eq!((seconds(begun), node.status(1).err), (5, None));
    node.engine.slow("pull nginx", HANGS);
    node.tell([running(1), running(2)], true);
    node.reaches(2, TaskState::Running).await;
    let warning = "image nginx may be outdated: its registry does not respond";
    assert_eq!(node.status(2).err.as_deref(), Some(warning));
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_pull_names_the_old_image() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.engine.set_pull("nginx", true, Some("toomanyrequests"));
    node.tell([running(1)], true);
    node.reaches(1, TaskState::Running).await;
    assert_eq!(node.status(1).err.unwrap(), "image nginx may be outdated: toomanyrequests");
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn replicas_share_a_pull_unless_the_pull_is_older_than_they_are() {
    let node = node(&Arc::new(FakeEngine::new()));
    let with_login = |slot, login: &str| AssignedTask {
        registry_auth: Some(SecretText::new(login)),
        ..running(slot)
    };
    let replicas = |last| (1..=last).map(|slot| with_login(slot, "anna"));
    node.engine.slow("pull nginx", Duration::from_secs(5));
    node.tell(replicas(5).chain([with_login(11, "ben")]), true);
    node.pass(1).await;
    node.tell(replicas(10).chain([with_login(11, "ben")]), true);
    for slot in 1..=11 {
        node.reaches(slot, TaskState::Running).await;
    }
    let log = node.engine.take_log();
    let pulls = |login| log.matches(&format!("pull nginx with {login}")).count();
    assert_eq!((pulls("anna"), pulls("ben")), (2, 1), "{log}");
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_pulls_itself_when_the_pulling_one_is_removed() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.engine.slow("pull nginx", Duration::from_secs(5));
    node.tell([running(1)], true);
    node.pass(1).await;
    node.tell([running(1), running(2)], true);
    node.pass(1).await;
    let begun = Instant::now();
    node.tell([running(2)], true);
    node.reaches(2, TaskState::Running).await;
    assert_eq!(seconds(begun), 5);
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_volume_that_keeps_other_driver_options_is_told() {
    let node = node(&Arc::new(FakeEngine::new()));
    let options = [("device".to_owned(), "/a".to_owned())].into();
    node.engine.put_volume("data", EngineVolume { driver: "local".to_owned(), options });
    node.tell([with_volume(1, "/a"), with_volume(2, "/b")], true);
    node.reaches(1, TaskState::Running).await;
    node.reaches(2, TaskState::Running).await;
    assert_eq!(node.status(1).err, None);
    assert!(
        node.status(2)
            .err
            .unwrap()
            .starts_with("volume data was created with different driver options")
    );
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_container_of_an_ended_task_is_removed_when_it_is_made() {
    let engine = Arc::new(FakeEngine::new());
    engine.slow("create web.1.web-1", Duration::from_secs(90));
    let mut node = node(&engine);
    node.tell([running(1)], true);
    node.pass(10).await;
    node.tell([], true);
    node.pass(120).await;
    node.is_idle().await;
    assert_eq!((engine.show().as_str(), engine.starts(&id(1))), ("", 0));
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn mounted_images_are_pulled_and_no_login_goes_to_another_registry() {
    let node = node(&Arc::new(FakeEngine::new()));
    let mut assigned = AssignedTask { registry_auth: Some(SecretText::new("login")), ..running(1) };
    for image in ["team/assets", "other.example/fonts"] {
        node.engine.add_image(image);
        Arc::make_mut(&mut assigned.task).spec.container.mounts.push(image_mount(image));
    }
    node.tell([assigned], true);
    node.reaches(1, TaskState::Running).await;
    assert!(node.engine.image("other.example/fonts").await.unwrap().is_some());
    let log = node.engine.take_log();
    assert!(log.contains("pull team/assets with login"), "{log}");
    assert!(!log.contains("pull other.example/fonts with"), "{log}");
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_login_of_another_service_is_not_used_for_a_mounted_image_of_another_owner() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.engine.add_image("red/shop");
    node.engine.set_pull("blue/private", false, Some("denied"));
    let mut assigned = with_image(1, "red/shop");
    assigned.newest_registry_auth = Some(SecretText::new("lent"));
    Arc::make_mut(&mut assigned.task).spec.container.mounts.push(image_mount("blue/private"));
    node.tell([assigned], true);
    node.reaches(1, TaskState::Rejected).await;
    let log = node.engine.take_log();
    assert!(!log.contains("pull blue/private with lent"), "{log}");
    node.end().await;
}
