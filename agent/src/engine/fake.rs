//! Docker Engine in memory for tests: shows its state as text, can be unavailable, fails by a seed.

mod lifecycle;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use swarmnet_docker_client::objects::Image;
use swarmnet_model::defaults::PORTS_BRIDGE;
use swarmnet_model::{LogOptions, NodeId, NodeNetworkAttachment, SecretText, TaskId};
use tokio::sync::{Barrier, broadcast};
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::BroadcastStream;

use super::container::{ContainerRequest, EndpointRequest};
use super::contract::{ABSENT_PROGRAM, TERMINATED};
use super::events::{EngineEvent, NODE_ID_LABEL, TASK_ID_LABEL};
use super::{
    ContainerFacts, ContainerState, Engine, EngineError, EngineFacts, EngineNetwork, EngineVolume,
    Health, LogBytes, StandaloneContainer,
};
use crate::wiring::{EngineNetworkSpec, NETWORK_LABEL, PORTS_LABEL_VALUE};

#[derive(Clone, Debug)]
struct FakeContainer {
    /// Time from which the engine lists the container; the name is taken before.
    made_at: Instant,
    name: String,
    task: TaskId,
    node: String,
    /// Result of the container's health checks.
    health: Health,
    has_program: bool,
    state: ContainerState,
    networks: Vec<String>,
    volumes: Vec<String>,
}

#[derive(Default)]
struct FakeState {
    containers: BTreeMap<String, FakeContainer>,
    /// Standalone containers by id.
    standalone: BTreeMap<String, StandaloneContainer>,
    /// Files of the host that containers mount.
    mounted: BTreeSet<PathBuf>,
    /// Barrier that the next list of standalone containers meets twice: once complete, and before
    /// returning.
    slow_list: Option<Arc<Barrier>>,
    networks: BTreeMap<String, EngineNetwork>,
    images: BTreeSet<String>,
    /// What a name means while it is among `images`; any other image has only an id.
    image_details: BTreeMap<String, Image>,
    last_container_image: Option<String>,
    /// Answer of the registry per image; a pull of any other image hangs.
    registry: BTreeMap<String, Result<(), EngineError>>,
    volumes: BTreeMap<String, EngineVolume>,
    /// Duration of slow calls, by log line.
    slow: BTreeMap<String, Duration>,
    /// Errors of refused changes, by log line.
    refusals: BTreeMap<String, EngineError>,
    away: bool,
    is_stalled: bool,
    has_live_restore: bool,
    failure_percent: u64,
    seed: u64,
    made: u64,
    starts: BTreeMap<TaskId, u32>,
    /// Output of containers in the engine's format; other containers have no readable log.
    written: BTreeMap<TaskId, Vec<u8>>,
    /// Options of all log requests.
    asked_logs: Vec<LogOptions>,
    log: Vec<String>,
}

impl FakeState {
    fn container(&mut self, id: &str) -> Result<&mut FakeContainer, EngineError> {
        self.containers.get_mut(id).ok_or_else(|| missing("container", id))
    }

    fn made(&self) -> impl Iterator<Item = (&String, &FakeContainer)> {
        self.containers.iter().filter(|(_, container)| container.made_at <= Instant::now())
    }
}

fn missing(what: &str, name: &str) -> EngineError {
    EngineError::Missing { message: format!("No such {what}: {name}") }
}

/// Outcome of a call to an unreliable engine.
enum CallOutcome {
    Works,
    /// The call had no effect.
    Lost,
    /// The call took effect, but the answer was lost.
    Unheard,
}

pub(crate) struct FakeEngine {
    state: Mutex<FakeState>,
    events: Mutex<broadcast::Sender<EngineEvent>>,
}

fn away() -> EngineError {
    EngineError::Away { reason: "fake".to_owned() }
}

/// Skips the sleep for zero: even a sleep without length lets time pass.
async fn take(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

impl FakeEngine {
    /// Returns an engine with the image `nginx`, whose registry answers.
    pub(crate) fn new() -> Self {
        let state = FakeState {
            images: ["nginx".to_owned()].into(),
            registry: [("nginx".to_owned(), Ok(()))].into(),
            ..FakeState::default()
        };
        Self { state: Mutex::new(state), events: Mutex::new(broadcast::Sender::new(64)) }
    }

    fn state(&self) -> MutexGuard<'_, FakeState> {
        self.state.lock().unwrap()
    }

    pub(crate) fn fail(&self, percent: u64, seed: u64) {
        let mut state = self.state();
        (state.failure_percent, state.seed) = (percent, seed);
    }

    /// Lets a stopped container mount a file of the host.
    pub(crate) fn mount(&self, file: PathBuf) {
        self.state().mounted.insert(file);
    }

    pub(crate) fn set_away(&self, away: bool) {
        self.state().away = away;
    }

    pub(crate) fn set_pull(&self, image: &str, present: bool, answer: Option<&str>) {
        let mut state = self.state();
        state.images.remove(image);
        if present {
            state.images.insert(image.to_owned());
        }
        state.registry.remove(image);
        if let Some(message) = answer {
            let error = EngineError::Refused { message: message.to_owned() };
            state.registry.insert(image.to_owned(), Err(error));
        }
    }

    /// Delays a call: `pull IMAGE`, `create NAME` or `start NAME`.
    pub(crate) fn slow(&self, call: &str, time: Duration) {
        self.state().slow.insert(call.to_owned(), time);
    }

    /// Makes a change fail.
    pub(crate) fn refuse(&self, call: &str, error: EngineError) {
        self.state().refusals.insert(call.to_owned(), error);
    }

    fn time_of(&self, call: &str) -> Duration {
        self.state().slow.get(call).copied().unwrap_or_default()
    }

    pub(crate) fn put_volume(&self, name: &str, volume: EngineVolume) {
        self.state().volumes.insert(name.to_owned(), volume);
    }

    /// Puts an image into the engine, under a name or an id.
    pub(crate) fn put_image(&self, reference: &str, image: Image) {
        let mut state = self.state();
        state.images.insert(reference.to_owned());
        state.image_details.insert(reference.to_owned(), image);
    }

    /// Returns the image name from which the newest container was created.
    pub(crate) fn last_container_image(&self) -> Option<String> {
        self.state().last_container_image.clone()
    }

    /// Puts an image into the registry.
    pub(crate) fn add_image(&self, image: &str) {
        self.state().registry.insert(image.to_owned(), Ok(()));
    }

    /// Ends every event stream, as a stopping engine does.
    pub(crate) fn end_events(&self) {
        *self.events.lock().unwrap() = broadcast::Sender::new(64);
    }

    /// Sets the state of the task's container, with an event or without (a lost event).
    pub(crate) fn set_state(&self, task: &TaskId, state: ContainerState, event: bool) {
        for container in self.state().containers.values_mut() {
            if container.task == *task {
                container.state = state.clone();
            }
        }
        if event {
            self.tell(task);
        }
    }

    pub(crate) fn add_stray(&self, id: &str, task: &TaskId, node: &str) {
        let container = FakeContainer {
            made_at: Instant::now(),
            name: id.to_owned(),
            task: task.clone(),
            node: node.to_owned(),
            health: Health::Unchecked,
            has_program: true,
            state: ContainerState::Running { pid: 7, health: Health::Unchecked },
            volumes: Vec::new(),
            networks: Vec::new(),
        };
        self.state().containers.insert(id.to_owned(), container);
    }

    pub(crate) fn put_standalone(&self, container: StandaloneContainer) {
        self.state().standalone.insert(container.id.clone(), container);
    }

    /// Delays the next list of standalone containers, so that the list is outdated on arrival.
    pub(crate) fn slow_list(&self) -> Arc<Barrier> {
        Arc::clone(self.state().slow_list.insert(Arc::new(Barrier::new(2))))
    }

    /// Gives the task's container a log.
    pub(crate) fn set_written(&self, task: &TaskId, written: &[u8]) {
        self.state().written.insert(task.clone(), written.to_vec());
    }

    pub(crate) fn asked_logs(&self) -> Vec<LogOptions> {
        self.state().asked_logs.clone()
    }

    pub(crate) fn starts(&self, task: &TaskId) -> u32 {
        self.state().starts.get(task).copied().unwrap_or_default()
    }

    pub(crate) fn take_log(&self) -> String {
        self.state().log.drain(..).map(|line| line + "\n").collect()
    }

    /// Returns containers (`name state networks`) and networks, a line each.
    pub(crate) fn show(&self) -> String {
        let state = self.state();
        let containers = state.containers.values().map(|container| {
            let word = match container.state {
                ContainerState::Created => "created",
                ContainerState::Running { .. } => "running",
                ContainerState::Exited { .. } => "exited",
                ContainerState::Dead => "dead",
            };
            format!("{} {word} {}\n", container.name, container.networks.join("+"))
        });
        let mut lines: Vec<_> = containers.collect();
        lines.sort();
        lines.extend(state.networks.keys().map(|name| format!("network {name}\n")));
        lines.concat()
    }

    fn tell(&self, task: &TaskId) {
        // A test may have no receiver.
        let _ = self.events.lock().unwrap().send(EngineEvent::Task(task.clone()));
    }

    fn tell_of_container(&self, id: &str) {
        let task = self.state().containers.get(id).map(|container| container.task.clone());
        if let Some(task) = task {
            self.tell(&task);
        }
    }

    /// Returns the state for a read, or an error.
    fn read(&self) -> Result<MutexGuard<'_, FakeState>, EngineError> {
        match self.outcome()? {
            CallOutcome::Works => Ok(self.state()),
            CallOutcome::Lost | CallOutcome::Unheard => Err(away()),
        }
    }

    fn outcome(&self) -> Result<CallOutcome, EngineError> {
        let mut state = self.state();
        if state.away {
            return Err(away());
        }
        if state.is_stalled {
            return Err(EngineError::TimedOut { after: Duration::from_secs(1) });
        }
        state.seed = state.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let draw = state.seed >> 33;
        Ok(if draw % 100 >= state.failure_percent {
            CallOutcome::Works
        } else if draw.is_multiple_of(2) {
            CallOutcome::Lost
        } else {
            CallOutcome::Unheard
        })
    }

    /// Makes a change; a failing call may have taken effect all the same.
    fn write<T>(
        &self,
        entry: String,
        change: impl FnOnce(&mut FakeState) -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let outcome = self.outcome()?;
        if matches!(outcome, CallOutcome::Lost) {
            return Err(away());
        }
        let mut state = self.state();
        let refusal = state.refusals.get(&entry).cloned();
        state.log.push(entry);
        let result = refusal.map_or_else(|| change(&mut state), Err);
        match outcome {
            CallOutcome::Unheard => Err(EngineError::TimedOut { after: Duration::from_secs(1) }),
            CallOutcome::Works | CallOutcome::Lost => result,
        }
    }
}

#[async_trait]
impl Engine for FakeEngine {
    async fn facts(&self) -> Result<EngineFacts, EngineError> {
        let has_live_restore = self.read()?.has_live_restore;
        Ok(EngineFacts { version: "fake".to_owned(), has_live_restore, ..Default::default() })
    }

    async fn task_containers(
        &self,
        node: &NodeId,
    ) -> Result<BTreeMap<String, TaskId>, EngineError> {
        let state = self.read()?;
        let own = state.made().filter(|(_, c)| c.node == node.as_str());
        Ok(own.map(|(id, container)| (id.clone(), container.task.clone())).collect())
    }

    async fn standalone_containers(
        &self,
        networks: &[String],
    ) -> Result<Vec<StandaloneContainer>, EngineError> {
        let on = |c: &&StandaloneContainer| {
            c.endpoints.iter().any(|(name, _)| networks.contains(name))
                || c.is_on_ports_bridge && networks.iter().any(|name| name == PORTS_BRIDGE)
        };
        let found = self.read()?.standalone.values().filter(on).cloned().collect();
        let slow = self.state().slow_list.take();
        if let Some(barrier) = slow {
            barrier.wait().await;
            barrier.wait().await;
        }
        Ok(found)
    }

    async fn is_network_mode(&self, _: &str) -> Result<bool, EngineError> {
        self.read().map(|_| false)
    }

    async fn mounted(&self, files: &BTreeSet<PathBuf>) -> Result<BTreeSet<PathBuf>, EngineError> {
        let state = self.read()?;
        Ok(files.intersection(&state.mounted).cloned().collect())
    }

    async fn container(&self, reference: &str) -> Result<Option<ContainerFacts>, EngineError> {
        let state = self.read()?;
        let found = state.made().find(|(id, c)| *id == reference || c.name == reference);
        Ok(found.map(|(id, container)| ContainerFacts {
            is_oom_killed: false,
            failed_check: None,
            id: id.clone(),
            task_id: Some(container.task.clone()),
            state: container.state.clone(),
            networks: container.networks.clone(),
            mounts: Vec::new(),
        }))
    }

    async fn image(&self, reference: &str) -> Result<Option<Image>, EngineError> {
        let state = self.read()?;
        let plain = || Image { id: reference.to_owned(), ..Image::default() };
        let image = state.image_details.get(reference).cloned().unwrap_or_else(plain);
        Ok(state.images.contains(reference).then_some(image))
    }

    async fn tag_image(&self, id: &str, name: &str) -> Result<(), EngineError> {
        let found = self.read()?.image_details.values().find(|image| image.id == id).cloned();
        let missing = || EngineError::Missing { message: format!("No such image: {id}") };
        self.put_image(name, found.ok_or_else(missing)?);
        Ok(())
    }

    async fn pull_image(
        &self,
        image: &str,
        credentials: Option<&SecretText>,
        answer_within: Option<Duration>,
    ) -> Result<(), EngineError> {
        if let Some(credentials) = credentials {
            self.state().log.push(format!("pull {image} with {}", credentials.expose()));
        }
        let time = self.time_of(&format!("pull {image}"));
        if let Some(after) = answer_within.filter(|after| *after < time) {
            sleep(after).await;
            return Err(EngineError::TimedOut { after });
        }
        take(time).await;
        let answer = self.read()?.registry.get(image).cloned();
        let Some(answer) = answer else {
            let after = answer_within.unwrap_or(Duration::from_secs(3600));
            sleep(after).await;
            return Err(EngineError::TimedOut { after });
        };
        if answer.is_ok() {
            self.state().images.insert(image.to_owned());
        }
        answer
    }

    async fn create_container(&self, request: &ContainerRequest) -> Result<String, EngineError> {
        let call = format!("create {}", request.name);
        let time = self.time_of(&call);
        let made = self.write(call, |state| {
            if state.containers.values().any(|container| container.name == request.name) {
                let message = format!("The container name \"/{}\" is in use", request.name);
                return Err(EngineError::Conflict { message });
            }
            let body = serde_json::to_value(&request.body).unwrap();
            let label = |key: &str| body["Labels"][key].as_str().unwrap_or_default().to_owned();
            let mode = body["HostConfig"]["NetworkMode"].as_str().unwrap_or_default();
            state.last_container_image = body["Image"].as_str().map(str::to_owned);
            state.made += 1;
            let id = format!("c{}", state.made);
            let container = FakeContainer {
                made_at: Instant::now() + time,
                name: request.name.clone(),
                task: TaskId::from_text(label(TASK_ID_LABEL)),
                node: label(NODE_ID_LABEL),
                health: lifecycle::check_result(request),
                has_program: body["Cmd"][0] != ABSENT_PROGRAM,
                state: ContainerState::Created,
                networks: vec![mode.to_owned()],
                volumes: super::volumes::fillable(request).into_iter().collect(),
            };
            state.containers.insert(id.clone(), container);
            Ok(id)
        })?;
        take(time).await;
        self.tell_of_container(&made);
        Ok(made)
    }

    async fn volume(&self, name: &str) -> Result<Option<EngineVolume>, EngineError> {
        Ok(self.read()?.volumes.get(name).cloned())
    }

    async fn remove_volume(&self, name: &str) -> Result<(), EngineError> {
        self.write(format!("remove volume {name}"), |state| Ok(state.volumes.remove(name)))
            .map(drop)
    }

    async fn running_tasks_with(&self, volume: &str) -> Result<Vec<TaskId>, EngineError> {
        let has_volume = |container: &&FakeContainer| {
            matches!(container.state, ContainerState::Running { .. })
                && container.volumes.iter().any(|name| name == volume)
        };
        let state = self.read()?;
        Ok(state
            .containers
            .values()
            .filter(has_volume)
            .map(|container| container.task.clone())
            .collect())
    }

    async fn remove_container_only(&self, id: &str) -> Result<(), EngineError> {
        self.remove_container(id).await
    }

    async fn connect(&self, id: &str, endpoint: &EndpointRequest) -> Result<(), EngineError> {
        self.write(format!("connect {}", endpoint.network), |state| {
            if !state.networks.contains_key(&endpoint.network) {
                return Err(missing("network", &endpoint.network));
            }
            if !state.standalone.contains_key(id) {
                state.container(id)?.networks.push(endpoint.network.clone());
            }
            Ok(())
        })
    }

    async fn disconnect(&self, network: &str, id: &str) -> Result<(), EngineError> {
        self.write(format!("disconnect {id} {network}"), |state| {
            let name = network.strip_prefix("id-").unwrap_or(network);
            if let Some(container) = state.standalone.get_mut(id) {
                container.endpoints.retain(|(other, _)| other != name);
            }
            Ok(())
        })
    }

    async fn start_container(&self, id: &str) -> Result<(), EngineError> {
        let name = self.state().containers.get(id).map(|container| container.name.clone());
        take(self.time_of(&format!("start {}", name.unwrap_or_default()))).await;
        let started = self.write(format!("start {id}"), |state| {
            let networks = state.networks.clone();
            let container = state.container(id)?;
            if container.networks.iter().any(|name| name != "none" && !networks.contains_key(name))
            {
                return Err(missing("network", "of the container"));
            }
            if !matches!(container.state, ContainerState::Running { .. }) {
                container.start()?;
                let task = container.task.clone();
                *state.starts.entry(task).or_default() += 1;
            }
            Ok(())
        });
        self.tell_of_container(id);
        started
    }

    async fn stop_container(&self, id: &str, _grace: Duration) -> Result<(), EngineError> {
        take(self.time_of("stop")).await;
        let stopped = self.write(format!("stop {id}"), |state| {
            state.container(id)?.exit(TERMINATED);
            Ok(())
        });
        self.tell_of_container(id);
        stopped
    }

    async fn remove_container(&self, id: &str) -> Result<(), EngineError> {
        let removed =
            self.write(format!("remove {id}"), |state| Ok(state.containers.remove(id)))?;
        if let Some(container) = removed {
            self.tell(&container.task);
        }
        Ok(())
    }

    async fn networks(&self) -> Result<Vec<EngineNetwork>, EngineError> {
        Ok(self.read()?.networks.values().cloned().collect())
    }

    async fn create_network(
        &self,
        name: &str,
        spec: &EngineNetworkSpec,
    ) -> Result<String, EngineError> {
        self.write(format!("create network {name}"), |state| {
            if state.networks.contains_key(name) {
                return Err(EngineError::Conflict { message: "already exists".to_owned() });
            }
            let network = EngineNetwork {
                id: format!("id-{name}"),
                name: name.to_owned(),
                driver: spec.driver.clone(),
                label: spec.labels[NETWORK_LABEL].clone(),
                subnet: Some(spec.subnet),
            };
            state.networks.insert(name.to_owned(), network);
            Ok(format!("id-{name}"))
        })
    }

    async fn create_node_network(
        &self,
        network: &NodeNetworkAttachment,
    ) -> Result<String, EngineError> {
        let NodeNetworkAttachment { network_id, spec, .. } = network;
        let name = &spec.name;
        take(self.time_of(&format!("create network {name}"))).await;
        self.write(format!("create network {name}"), |state| {
            let made = EngineNetwork {
                id: format!("id-{name}"),
                name: name.clone(),
                driver: spec.driver.clone(),
                label: network_id.to_string(),
                subnet: None,
            };
            state.networks.insert(name.clone(), made);
            Ok(format!("id-{name}"))
        })
    }

    async fn create_ports_bridge(&self) -> Result<String, EngineError> {
        let line = format!("create network {PORTS_BRIDGE}");
        take(self.time_of(&line)).await;
        self.write(line, |state| {
            let made = EngineNetwork {
                id: format!("id-{PORTS_BRIDGE}"),
                name: PORTS_BRIDGE.to_owned(),
                driver: "bridge".to_owned(),
                label: PORTS_LABEL_VALUE.to_owned(),
                subnet: None,
            };
            state.networks.insert(made.name.clone(), made.clone());
            Ok(made.id)
        })
    }

    async fn remove_network(&self, id: &str) -> Result<(), EngineError> {
        self.write(format!("remove network {id}"), |state| {
            let running = |name: &String| {
                let mut all = state.containers.values();
                let mut standalone = state.standalone.values().filter(|c| c.running);
                all.any(|c| {
                    matches!(c.state, ContainerState::Running { .. }) && c.networks.contains(name)
                }) || standalone.any(|c| c.endpoints.iter().any(|(other, _)| other == name))
            };
            if state.networks.iter().any(|(name, network)| network.id == id && running(name)) {
                return Err(EngineError::Refused { message: "has active endpoints".to_owned() });
            }
            state.networks.retain(|_, network| network.id != id);
            Ok(())
        })
    }

    async fn logs(&self, container: &str, wanted: &LogOptions) -> Result<LogBytes, EngineError> {
        let mut state = self.read()?;
        state.asked_logs.push(wanted.clone());
        let task = state.container(container)?.task.clone();
        let unreadable = "configured logging driver does not support reading";
        let unreadable = || EngineError::Refused { message: unreadable.to_owned() };
        let written = state.written.get(&task).cloned().ok_or_else(unreadable)?;
        let now = futures::stream::iter([Ok(Bytes::from(written))]);
        Ok(match wanted.follow {
            true => now.chain(futures::stream::pending()).boxed(),
            false => now.boxed(),
        })
    }

    async fn events(&self) -> Result<BoxStream<'static, EngineEvent>, EngineError> {
        drop(self.read()?);
        let events = BroadcastStream::new(self.events.lock().unwrap().subscribe());
        Ok(events.filter_map(|event| std::future::ready(event.ok())).boxed())
    }
}
