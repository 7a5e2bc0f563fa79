use expect_test::expect;
use swarmnet_model::task::container::{Healthcheck, Mount, MountKind};
use swarmnet_model::view::AssignedTask;
use swarmnet_model::{DesiredState, Protocol, PublishMode, PublishedPort, TaskState};

use super::*;
use crate::engine::contract::Incident;
use crate::engine::fake::FakeEngine;
use crate::engine::{ContainerState, Health};
use crate::task::fake_node::{id, node, web};
use crate::task::fixture;
use crate::wiring::{GATEWAY_LABEL_VALUE, NETWORK_LABEL};

#[tokio::test(start_paused = true)]
async fn without_managers_a_task_stops_after_its_delay() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    let stop_delay = Duration::from_secs(20);
    node.tell([AssignedTask { stop_delay, ..web(1, DesiredState::Shutdown) }], true);
    node.pass(20).await;
    assert_eq!(node.status(1).state, TaskState::Running);
    node.reaches(1, TaskState::Shutdown).await;
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_task_is_run_stopped_and_removed_with_its_networks() {
    let mut node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    assert_eq!(node.status(1).gateway, Some([172, 31, 240, 2].into()));
    node.tell([AssignedTask { withdrawn: true, ..web(1, DesiredState::Shutdown) }], true);
    node.reaches(1, TaskState::Shutdown).await;
    node.pass(60).await;
    expect![[r#"
        web.1.web-1 exited net+swarmnet_gateway
        network swarmnet_gateway
    "#]]
    .assert_eq(&node.engine.show());
    assert_eq!(node.wiring.released(), [id(1)]);
    node.tell([], true);
    node.is_idle().await;
    assert_eq!(node.engine.show(), "");
    expect![[r#"
        create network net
        create network swarmnet_gateway
        create web.1.web-1
        connect swarmnet_gateway
        start c1
        stop c1
        remove network id-net
        remove network id-swarmnet_gateway
        remove c1
    "#]]
    .assert_eq(&node.engine.take_log());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_task_waits_for_the_end_of_an_unassigned_writer_of_its_volume() {
    let writer = |slot| {
        let mut assigned = web(slot, DesiredState::Running);
        let kind = MountKind::Volume {
            no_copy: true,
            labels: Default::default(),
            driver: None,
            subpath: None,
        };
        let mount = Mount {
            kind,
            source: "rows".into(),
            target: "/data".into(),
            read_only: false,
            consistency: None,
        };
        Arc::make_mut(&mut assigned.task).spec.container.mounts.push(mount);
        assigned
    };
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([writer(1)], true);
    node.reaches(1, TaskState::Running).await;
    node.engine.slow("stop", Duration::from_secs(8));
    node.tell([writer(2)], true);
    node.pass(5).await;
    assert_eq!(node.engine.starts(&id(2)), 0);
    node.reaches(2, TaskState::Running).await;
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_network_with_other_addresses_is_made_anew() {
    let engine = Arc::new(FakeEngine::new());
    let mut old = fixture::networks().networks[1].create.clone();
    old.subnet = "172.30.240.0/20".parse().unwrap();
    old.labels.insert(NETWORK_LABEL.to_owned(), GATEWAY_LABEL_VALUE.to_owned());
    engine.create_network("swarmnet_gateway", &old).await.unwrap();
    let node = node(&engine);
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    let log = engine.take_log();
    let gateways: Vec<_> = log.lines().filter(|line| line.contains("swarmnet_gateway")).collect();
    assert_eq!(
        gateways,
        [
            "create network swarmnet_gateway",
            "remove network id-swarmnet_gateway",
            "create network swarmnet_gateway",
            "connect swarmnet_gateway",
        ]
    );
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn lost_engine_calls_cause_no_double_start_and_no_leak() {
    for seed in 0..30 {
        let engine = Arc::new(FakeEngine::new());
        engine.fail(30, seed);
        let mut node = node(&engine);
        node.tell((1..=4).map(|slot| web(slot, DesiredState::Running)), true);
        for slot in 1..=4 {
            let ends = [TaskState::Running, TaskState::Rejected, TaskState::Failed];
            if node.reaches_one_of(slot, &ends).await == TaskState::Running {
                assert_eq!(engine.starts(&id(slot)), 1, "seed {seed}");
                // An engine that fails so often counts as away at times, which hinders no running task.
                let err = node.status(slot).err;
                let err = err.filter(|err| err != "the Docker Engine does not answer");
                assert_eq!(err, None, "seed {seed}");
            }
            assert!(engine.starts(&id(slot)) <= 1, "seed {seed}");
        }
        node.tell((3..=4).map(|slot| web(slot, DesiredState::Running)), true);
        node.pass(60).await;
        node.tell([], true);
        node.is_idle().await;
        assert_eq!(engine.show(), "", "seed {seed}");
        node.end().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_agent_starts_and_stops_nothing() {
    let engine = Arc::new(FakeEngine::new());
    let first = node(&engine);
    first.tell([web(1, DesiredState::Running), web(2, DesiredState::Running)], true);
    first.reaches(1, TaskState::Running).await;
    first.reaches(2, TaskState::Running).await;
    first.end().await;
    let before = engine.show();
    engine.take_log();
    let second = node(&engine);
    second.tell([web(1, DesiredState::Running), web(2, DesiredState::Running)], false);
    second.reaches(1, TaskState::Running).await;
    second.reaches(2, TaskState::Running).await;
    assert_eq!(second.status(1).gateway, Some([172, 31, 240, 2].into()));
    // Managers say later that one of them is no longer assigned.
    second.pass(60).await;
    assert_eq!((engine.show(), engine.take_log().as_str()), (before, ""));
    second.end().await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_removed_before_the_first_full_view() {
    let engine = Arc::new(FakeEngine::new());
    engine.add_stray("old", &TaskId::from_text("old-task"), "n1");
    engine.add_stray("foreign", &TaskId::from_text("their-task"), "n2");
    let node = node(&engine);
    node.tell([], false);
    node.pass(60).await;
    assert_eq!(engine.show(), "foreign running \nold running \n");
    node.tell([], true);
    node.pass(60).await;
    assert_eq!(engine.show(), "foreign running \n");
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_missing_image_rejects_with_the_pull_error_unless_the_node_has_it() {
    let engine = Arc::new(FakeEngine::new());
    engine.set_pull("nginx", false, Some("pull access denied for nginx"));
    let node = node(&engine);
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Rejected).await;
    assert_eq!(node.status(1).err.as_deref(), Some("pull access denied for nginx"));
    engine.set_pull("nginx", true, Some("no route to registry"));
    node.tell([web(2, DesiredState::Running)], true);
    node.reaches(2, TaskState::Running).await;
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_silent_registry_delays_a_present_image_once_and_shortly() {
    let engine = Arc::new(FakeEngine::new());
    engine.set_pull("nginx", true, None);
    let node = node(&engine);
    let begun = Instant::now();
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    let first = begun.elapsed();
    node.tell([web(1, DesiredState::Running), web(2, DesiredState::Running)], true);
    node.reaches(2, TaskState::Running).await;
    assert!(first < Duration::from_secs(11), "{first:?}");
    assert!(begun.elapsed() - first < Duration::from_millis(100), "{:?}", begun.elapsed());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_preparation_that_is_no_longer_wanted_ends() {
    let engine = Arc::new(FakeEngine::new());
    engine.set_pull("nginx", false, None);
    let node = node(&engine);
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Preparing).await;
    node.pass(1).await;
    let begun = Instant::now();
    node.tell([web(1, DesiredState::Shutdown)], true);
    node.reaches(1, TaskState::Shutdown).await;
    assert!(begun.elapsed() < Duration::from_secs(1));
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn without_word_of_its_withdrawal_a_task_is_stopped_after_the_bound() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    let begun = Instant::now();
    node.tell([web(1, DesiredState::Shutdown)], true);
    node.reaches(1, TaskState::Shutdown).await;
    let waited = begun.elapsed();
    assert!((3..4).contains(&waited.as_secs()), "{waited:?}");
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_event_is_made_good_by_the_safety_period() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running), web(2, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    node.reaches(2, TaskState::Running).await;
    let exited =
        ContainerState::Exited { code: 3, error: String::new(), health: Health::Unchecked };
    node.engine.set_state(&id(1), exited, false);
    node.engine.cause(&id(2), Incident::Remove);
    node.reaches(2, TaskState::Failed).await;
    assert_eq!(node.status(1).state, TaskState::Running);
    node.reaches(1, TaskState::Failed).await;
    assert_eq!(node.status(1).err.as_deref(), Some("task: non-zero exit (3)"));
    assert_eq!(node.status(2).err.as_deref(), Some("task: non-zero exit (137)"));
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_quiet_node_finds_an_ended_process_soon_and_other_lost_events_later() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell((1..=20).map(|slot| web(slot, DesiredState::Running)), true);
    node.pass(300).await;
    let exited =
        ContainerState::Exited { code: 3, error: String::new(), health: Health::Unchecked };
    (1..=20).for_each(|slot| node.engine.set_state(&id(slot), exited.clone(), false));
    let ended = (1..=10).map(|slot| node.status(slot).container.unwrap().container_id);
    node.ended.lock().unwrap().extend(ended);
    for (seconds, slots) in [(11, 1..=10), (100, 11..=20)] {
        node.pass(seconds).await;
        slots.for_each(|slot| assert_eq!(node.status(slot).state, TaskState::Failed, "{slot}"));
    }
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn an_unhealthy_task_fails_and_a_healthy_one_runs() {
    let node = node(&Arc::new(FakeEngine::new()));
    let mut checked = web(1, DesiredState::Running);
    Arc::make_mut(&mut checked.task).spec.container.healthcheck = Some(Healthcheck::default());
    node.tell([checked], true);
    node.reaches(1, TaskState::Starting).await;
    node.pass(30).await;
    assert_eq!(node.status(1).state, TaskState::Starting);
    let health = |health| ContainerState::Running { pid: 42, health };
    node.engine.set_state(&id(1), health(Health::Healthy), true);
    node.reaches(1, TaskState::Running).await;
    node.engine.set_state(&id(1), health(Health::Unhealthy), true);
    node.reaches(1, TaskState::Failed).await;
    assert_eq!(
        node.status(1).err.as_deref(),
        Some("task: non-zero exit (143): dockerexec: unhealthy container")
    );
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_program_that_ends_before_it_listens_never_runs() {
    let node = node(&Arc::new(FakeEngine::new()));
    let mut published = web(1, DesiredState::Running);
    let task = Arc::make_mut(&mut published.task);
    task.endpoint_spec.ports.push(PublishedPort {
        name: String::new(),
        protocol: Protocol::Tcp,
        target_port: 80,
        published_port: 8080,
        mode: PublishMode::Ingress,
    });
    // The health check holds the task until its container has a process that does not exist.
    task.spec.container.healthcheck = Some(Healthcheck::default());
    node.tell([published], true);
    node.reaches(1, TaskState::Starting).await;
    node.pass(1).await;
    let health = Health::Unchecked;
    node.engine.set_state(&id(1), ContainerState::Running { pid: i64::MAX, health }, true);
    node.pass(2).await;
    assert_eq!(node.status(1).state, TaskState::Starting);
    let exited = ContainerState::Exited { code: 1, error: String::new(), health };
    node.engine.set_state(&id(1), exited, false);
    node.reaches(1, TaskState::Failed).await;
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn an_engine_that_goes_away_and_comes_back_is_picked_up() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.engine.set_away(true);
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Accepted).await;
    let told = "the Docker Engine does not answer: fake";
    assert_eq!(node.status(1).err.as_deref(), Some(told));
    node.pass(30).await;
    node.engine.set_away(false);
    node.reaches(1, TaskState::Running).await;
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_task_lives_as_long_as_its_process_while_the_engine_is_away() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    node.tell([web(1, DesiredState::Running), web(2, DesiredState::Running)], true);
    node.reaches(2, TaskState::Running).await;
    let began = Instant::now();
    node.lose_engine(&["c1"]);
    node.reaches(1, TaskState::Failed).await;
    assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    assert!(node.status(1).is_interrupted());
    assert!(node.facts.borrow().is_none(), "the node has said that its engine is away");
    node.pass(600).await;
    let running = node.status(2);
    assert_eq!(running.state, TaskState::Running);
    assert_eq!(running.err.as_deref(), Some("the Docker Engine does not answer"));
    // The engine had only been killed, and its containers were left: nothing runs twice.
    node.engine.set_away(false);
    node.pass(30).await;
    expect![[r#"
        web.1.web-1 exited net+swarmnet_gateway
        web.2.web-2 running net+swarmnet_gateway
        network net
        network swarmnet_gateway
    "#]]
    .assert_eq(&node.engine.show());
    assert_eq!((node.status(2).state, node.status(2).err), (TaskState::Running, None));
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_container_that_an_engine_has_stopped_has_not_completed() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    // A new engine answers before anybody has seen that the process is gone.
    node.engine.end_events();
    let exited =
        ContainerState::Exited { code: 0, error: String::new(), health: Health::Unchecked };
    node.engine.set_state(&id(1), exited, false);
    node.reaches(1, TaskState::Failed).await;
    assert!(node.status(1).is_interrupted());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn an_unhealthy_container_stops_when_no_node_uses_it_any_more() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    let unhealthy = ContainerState::Running { pid: 42, health: Health::Unhealthy };
    node.engine.set_state(&id(1), unhealthy, true);
    node.pass(1).await;
    assert!(node.status(1).is_unhealthy(), "{:?}", node.status(1));
    let withdrawn = AssignedTask { withdrawn: true, ..web(1, DesiredState::Running) };
    node.tell([withdrawn], true);
    let told = Instant::now();
    node.reaches(1, TaskState::Failed).await;
    assert!(told.elapsed() < Duration::from_millis(100), "{:?}", told.elapsed());
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn ended_containers_are_looked_at_only_when_something_happens_to_them() {
    let node = node(&Arc::new(FakeEngine::new()));
    node.tell([web(1, DesiredState::Running)], true);
    node.reaches(1, TaskState::Running).await;
    let state =
        |code| ContainerState::Exited { code, error: String::new(), health: Health::Unchecked };
    node.engine.set_state(&id(1), state(3), true);
    node.reaches(1, TaskState::Failed).await;
    node.pass(60).await;
    let running = ContainerState::Running { pid: 42, health: Health::Unchecked };
    node.engine.set_state(&id(1), running.clone(), false);
    node.pass(60).await;
    assert!(node.engine.show().contains("web.1.web-1 running"), "nobody has looked");
    node.engine.set_state(&id(1), running, true);
    node.pass(1).await;
    assert!(node.engine.show().contains("web.1.web-1 exited"), "it is stopped");
    node.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_container_renamed_by_hand_does_not_outlive_its_task() {
    let engine = Arc::new(FakeEngine::new());
    engine.add_stray("renamed", &id(1), "n1");
    let mut node = node(&engine);
    let mut ended = web(1, DesiredState::Shutdown);
    Arc::make_mut(&mut ended.task).status.state = TaskState::Failed;
    node.tell([ended], true);
    node.pass(60).await;
    assert_eq!(engine.show(), "renamed exited \n");
    node.tell([], true);
    node.is_idle().await;
    assert_eq!(engine.show(), "");
    node.end().await;
}
