//! What the agent expects of an engine's containers. The fake engine runs these tests as a unit test, and
//! `tests/cluster/engine/engine_contract.rs` includes this file to run them on each real engine.

use std::time::Duration;

use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _};
use serde_json::json;
use swarmnet_model::{NodeId, TaskId};
use tokio::time::{Instant, sleep, timeout};

use super::events::{NODE_ID_LABEL, TASK_ID_LABEL};
use super::{
    ContainerRequest, ContainerState, EXIT_CODE_LOST, Engine, EngineError, EngineEvent, Health,
    KILLED,
};

/// Exits with the code in `/code` at USR1, and runs out of memory at HUP. The loop handles a signal that
/// arrives just before `wait`.
const PROGRAM: &str = "trap 'exit $(cat /code)' USR1; trap 'exit 143' TERM; \
    trap 'exec dd if=/dev/zero of=/dev/null bs=200M' HUP; : >/ready; while :; do sleep 5 & wait; done";
/// Command that no image has.
pub(crate) const ABSENT_PROGRAM: &str = "/absent";
pub(crate) const TERMINATED: i64 = 143;
pub(crate) const NOT_FOUND: i64 = 127;
const HEALTHS: [Health; 4] =
    [Health::Unchecked, Health::Starting, Health::Healthy, Health::Unhealthy];
const NODE: &str = "node1";
const DEADLINE: Duration = Duration::from_secs(20);
const POLL_PAUSE: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const MEMORY_BYTES: u64 = 32 << 20;

/// Something that happens to a running container without the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Incident {
    Exit(u8),
    Kill,
    OutOfMemory,
    Pause,
    Unpause,
    Restart,
    Remove,
}

/// An engine, and the means to disturb it. Containers have the names of their tasks.
pub(crate) trait EngineUnderTest {
    fn engine(&self) -> &dyn Engine;
    /// `Exit`, `Kill` and `OutOfMemory` also work while the engine is stopped.
    fn disturb(&self, task: &TaskId, pid: i64, incident: Incident);
    fn stop_engine(&self);
    fn start_engine(&self, has_live_restore: bool);
}

/// Runs all tests; panics with the list of violations.
pub(crate) async fn check(subject: &impl EngineUnderTest) {
    let mut contract = Contract { subject, created: 0, violations: Vec::new() };
    contract.calls().await;
    contract.failed_start().await;
    for health in HEALTHS {
        contract.ends(health).await;
        contract.pause_restart_and_removal(health).await;
    }
    // Each round leaves the engine with the setting that the next begins with.
    for (before, after) in [(false, true), (true, true), (true, false)] {
        contract.engine_restart(before, after).await;
    }
    assert!(contract.violations.is_empty(), "{}", contract.violations.join("\n"));
}

/// A container's state without the parts that differ from run to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seen {
    Created,
    Running(Health),
    Exited(i64, Health),
    /// Only as an expectation: the engine knows the code unless containerd has restarted with it.
    ExitedUnobserved(i64, Health),
    FailedToStart(i64),
    Dead,
    Absent,
}

impl Seen {
    fn meets(self, expected: Self) -> bool {
        match (self, expected) {
            (Self::Exited(EXIT_CODE_LOST, _), Self::ExitedUnobserved(_, health)) => {
                self.meets(Self::Exited(EXIT_CODE_LOST, health))
            }
            (_, Self::ExitedUnobserved(code, health)) => self.meets(Self::Exited(code, health)),
            // An exit may hide failed checks, but never adds any.
            (Self::Exited(code, Health::Starting), Self::Exited(expected, Health::Unhealthy)) => {
                code == expected
            }
            _ => self == expected,
        }
    }
}

/// Returns the health of a container whose checks have stopped.
pub(crate) fn without_checks(health: Health) -> Health {
    if health == Health::Healthy { Health::Starting } else { health }
}

struct Container {
    id: String,
    task: TaskId,
    pid: i64,
}

struct Contract<'a, S> {
    subject: &'a S,
    created: u32,
    violations: Vec<String>,
}

impl<S: EngineUnderTest> Contract<'_, S> {
    async fn calls(&mut self) {
        let engine = self.subject.engine();
        let container = self.create(Health::Unchecked, "sh").await;
        let twin =
            engine.create_container(&request(&container.task, Health::Unchecked, "sh")).await;
        assert!(matches!(twin, Err(EngineError::Conflict { .. })), "{twin:?}");
        let by_name = engine.container(container.task.as_str()).await.unwrap().unwrap();
        assert_eq!(by_name.id, container.id);
        assert_eq!(by_name.task_id.as_ref(), Some(&container.task));
        assert_eq!(by_name.networks, ["none"]);
        let listed = engine.task_containers(&NodeId::from_text(NODE)).await.unwrap();
        assert_eq!(listed.get(&container.id), Some(&container.task));
        assert!(engine.task_containers(&NodeId::from_text("other")).await.unwrap().is_empty());

        engine.stop_container(&container.id, DEADLINE).await.unwrap();
        self.expect("stop before the start", &container, Seen::Created).await;
        for what in ["start", "second start"] {
            engine.start_container(&container.id).await.unwrap();
            self.expect(what, &container, Seen::Running(Health::Unchecked)).await;
        }
        self.subject.disturb(&container.task, self.pid(&container).await, Incident::Exit(3));
        self.expect("exit", &container, Seen::Exited(3, Health::Unchecked)).await;
        engine.stop_container(&container.id, DEADLINE).await.unwrap();
        self.expect("stop after an exit", &container, Seen::Exited(3, Health::Unchecked)).await;
        engine.start_container(&container.id).await.unwrap();
        self.expect("start after an exit", &container, Seen::Running(Health::Unchecked)).await;

        let mut events = self.subscribe().await;
        for what in ["removal", "second removal"] {
            engine.remove_container(&container.id).await.unwrap();
            self.expect(what, &container, Seen::Absent).await;
        }
        self.expect_event("removal", &container, &mut events).await;
        let started = engine.start_container(&container.id).await;
        assert!(matches!(started, Err(EngineError::Missing { .. })), "{started:?}");
    }

    async fn failed_start(&mut self) {
        let container = self.create(Health::Unchecked, ABSENT_PROGRAM).await;
        let started = self.subject.engine().start_container(&container.id).await;
        assert!(matches!(started, Err(EngineError::Refused { .. })), "{started:?}");
        self.expect("absent program", &container, Seen::FailedToStart(NOT_FOUND)).await;
    }

    async fn ends(&mut self, health: Health) {
        let ends = [
            (Some(Incident::Exit(0)), 0),
            (Some(Incident::Exit(3)), 3),
            (Some(Incident::Kill), KILLED),
            (Some(Incident::OutOfMemory), KILLED),
            (None, TERMINATED),
        ];
        for (incident, code) in ends {
            let container = self.run(health).await;
            let mut events = self.subscribe().await;
            match incident {
                Some(incident) => self.subject.disturb(&container.task, container.pid, incident),
                None => {
                    self.subject.engine().stop_container(&container.id, DEADLINE).await.unwrap()
                }
            }
            let what = format!("{health:?}, end by {incident:?}");
            self.expect_event(&what, &container, &mut events).await;
            self.expect(&what, &container, Seen::Exited(code, without_checks(health))).await;
        }
    }

    async fn pause_restart_and_removal(&mut self, health: Health) {
        let container = self.run(health).await;
        let steps = [
            (Incident::Pause, Seen::Running(without_checks(health))),
            (Incident::Unpause, Seen::Running(health)),
            (Incident::Restart, Seen::Running(health)),
            (Incident::Remove, Seen::Absent),
        ];
        for (incident, expected) in steps {
            let what = format!("{health:?}, {incident:?}");
            let mut events = self.subscribe().await;
            self.subject.disturb(&container.task, container.pid, incident);
            self.expect(&what, &container, expected).await;
            let keeps_process = matches!(incident, Incident::Pause | Incident::Unpause);
            let has_result = matches!(health, Health::Healthy | Health::Unhealthy);
            if !keeps_process || incident == Incident::Unpause && has_result {
                self.expect_event(&what, &container, &mut events).await;
            }
            assert_eq!(self.pid(&container).await == container.pid, keeps_process, "{what}");
        }
    }

    /// Restarts the engine with these settings of `live-restore`. Half of the programs exit meanwhile, if they still run.
    async fn engine_restart(&mut self, before: bool, after: bool) {
        let engine = self.subject.engine();
        let mut containers = Vec::new();
        for health in HEALTHS {
            containers.push((health, false, self.run(health).await));
            if before {
                containers.push((health, true, self.run(health).await));
            }
        }
        assert_eq!(engine.facts().await.unwrap().has_live_restore, before);
        let events = self.subscribe().await;
        self.subject.stop_engine();
        timeout(DEADLINE, events.count()).await.expect("the event stream ends with the engine");
        assert!(matches!(engine.facts().await, Err(EngineError::Away { .. })));
        for (_, _, container) in containers.iter().filter(|(_, exits, _)| *exits) {
            self.subject.disturb(&container.task, container.pid, Incident::Exit(3));
        }
        self.subject.start_engine(after);
        for (health, exits, container) in containers {
            let expected = if exits {
                Seen::ExitedUnobserved(3, without_checks(health))
            } else if before && after {
                Seen::Running(health)
            } else {
                Seen::Exited(TERMINATED, without_checks(health))
            };
            let what = format!("{health:?}, live-restore from {before} to {after}");
            self.expect(&what, &container, expected).await;
            engine.remove_container(&container.id).await.unwrap();
        }
    }

    async fn create(&mut self, health: Health, program: &str) -> Container {
        self.created += 1;
        let task = TaskId::from_text(format!("task{}", self.created));
        let id =
            self.subject.engine().create_container(&request(&task, health, program)).await.unwrap();
        Container { id, task, pid: 0 }
    }

    async fn run(&mut self, health: Health) -> Container {
        let container = self.create(health, "sh").await;
        self.subject.engine().start_container(&container.id).await.unwrap();
        self.expect("start", &container, Seen::Running(health)).await;
        if health == Health::Starting {
            // The engine does not show when the first check begins.
            sleep(CHECK_INTERVAL * 2).await;
        }
        Container { pid: self.pid(&container).await, ..container }
    }

    /// Returns a stream that has reported a new container, and so misses no later event.
    async fn subscribe(&mut self) -> BoxStream<'static, EngineEvent> {
        let mut events = self.subject.engine().events().await.unwrap();
        let deadline = Instant::now() + DEADLINE;
        while timeout(POLL_PAUSE, events.next()).await.is_err() {
            assert!(Instant::now() < deadline, "the creation of a container causes no event");
            self.create(Health::Unchecked, "sh").await;
        }
        while let Some(Some(_)) = events.next().now_or_never() {}
        events
    }

    async fn expect_event(
        &mut self,
        what: &str,
        container: &Container,
        events: &mut BoxStream<'static, EngineEvent>,
    ) {
        let expected = EngineEvent::Task(container.task.clone());
        let arrives = events.any(|event| std::future::ready(event == expected));
        if timeout(DEADLINE, arrives).await != Ok(true) {
            self.violations.push(format!("{what}: no event"));
        }
    }

    async fn expect(&mut self, what: &str, container: &Container, expected: Seen) {
        let deadline = Instant::now() + DEADLINE;
        let mut seen = self.see(container).await;
        while !seen.meets(expected) && Instant::now() < deadline {
            sleep(POLL_PAUSE).await;
            seen = self.see(container).await;
        }
        if !seen.meets(expected) {
            self.violations.push(format!("{what}: {seen:?} instead of {expected:?}"));
        }
    }

    async fn state(&self, container: &Container) -> Option<ContainerState> {
        self.subject.engine().container(&container.id).await.unwrap().map(|facts| facts.state)
    }

    async fn pid(&self, container: &Container) -> i64 {
        if let Some(ContainerState::Running { pid, .. }) = self.state(container).await {
            pid
        } else {
            0
        }
    }

    async fn see(&self, container: &Container) -> Seen {
        match self.state(container).await {
            Some(ContainerState::Created) => Seen::Created,
            Some(ContainerState::Running { health, .. }) => Seen::Running(health),
            Some(ContainerState::Exited { code, error, health }) if error.is_empty() => {
                Seen::Exited(code, health)
            }
            Some(ContainerState::Exited { code, .. }) => Seen::FailedToStart(code),
            Some(ContainerState::Dead) => Seen::Dead,
            None => Seen::Absent,
        }
    }
}

/// Returns a container that reaches this health. A single failure counts, also that of a check which dies with the container.
fn request(task: &TaskId, health: Health, program: &str) -> ContainerRequest {
    let command = match health {
        Health::Unchecked => None,
        Health::Starting => Some("sleep 100000"),
        Health::Healthy => Some("true"),
        Health::Unhealthy => Some("false"),
    };
    let check = command.map(|command| {
        json!({
            "Test": ["CMD-SHELL", command], "Retries": 1,
            "Interval": CHECK_INTERVAL.as_nanos(), "Timeout": Duration::from_secs(3600).as_nanos(),
        })
    });
    let body = json!({
        "Image": "busybox", "Cmd": [program, "-c", PROGRAM], "Healthcheck": check,
        "Labels": {TASK_ID_LABEL: task, NODE_ID_LABEL: NODE},
        "HostConfig": {"NetworkMode": "none", "Memory": MEMORY_BYTES, "MemorySwap": MEMORY_BYTES},
    });
    ContainerRequest {
        name: task.to_string(),
        body: serde_json::from_value(body).unwrap(),
        further: Vec::new(),
    }
}
