//! Simulated host: an engine whose volumes are directories, and an agent that runs the database.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::ensure;
use async_trait::async_trait;
use swarmnet_docker_client::objects::{ContainerSummary, Labels, MountPoint, Volume};
use swarmnet_manager::store::Change;
use swarmnet_model::feature::Level;
use swarmnet_model::volume_move::TaskCheck;
use swarmnet_model::{
    DesiredState, Node, NodeDescription, Tables, Task, TaskId, TaskState, TaskStatus, Timestamp,
};
use swarmnet_volumes::node::{Engine, Preflight};

use crate::database::VOLUME;
use crate::faults::Faults;

/// Longer than the last passes of a move take, so that a move that does not wait loses rows.
const STOP_TICKS: u32 = 12;

pub(crate) struct Host {
    pub(crate) name: &'static str,
    directory: PathBuf,
    faults: Arc<Faults>,
    state: Mutex<HostState>,
}

#[derive(Default)]
pub(crate) struct HostState {
    containers: BTreeMap<TaskId, Container>,
    /// Ticks for which a container keeps writing after its stop signal.
    pub(crate) stop_ticks: u32,
    pub(crate) rejects_tasks: bool,
    /// Volume that the image declares.
    pub(crate) anonymous: Option<MountPoint>,
    /// True while a standalone container mounts the database's volume read-only.
    pub(crate) has_reader: bool,
    /// Level of the node's program, if that is not this one.
    pub(crate) level: Option<Level>,
}

struct Container {
    state: TaskState,
    slot: u64,
    ticks_since_signal: u32,
}

impl Container {
    fn is_running(&self) -> bool {
        matches!(self.state, TaskState::Starting | TaskState::Running)
    }
}

impl Host {
    pub(crate) fn new(name: &'static str, directory: PathBuf, faults: Arc<Faults>) -> Self {
        fs::create_dir(&directory).unwrap();
        let state = HostState { stop_ticks: STOP_TICKS, ..HostState::default() };
        Self { name, directory, faults, state: Mutex::new(state) }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, HostState> {
        self.state.lock().unwrap()
    }

    pub(crate) fn mountpoint(&self, volume: &str) -> PathBuf {
        self.directory.join(volume).join("_data")
    }

    pub(crate) fn volume_names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.directory).unwrap();
        let mut names: Vec<_> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// Returns the slot and the volume of each running container.
    pub(crate) fn writers(&self) -> Vec<(u64, PathBuf)> {
        let state = self.state();
        let running = state.containers.values().filter(|container| container.is_running());
        running.map(|container| (container.slot, self.mountpoint(VOLUME))).collect()
    }

    /// Takes one step with each task, and returns the reports for the leader.
    pub(crate) fn work(&self, tables: &Tables, node: &Node, now: Timestamp) -> Vec<Change> {
        // The agent stops and removes the containers of tasks that it is no longer told about.
        self.state().containers.retain(|id, _| {
            let own = tables.tasks.get(id).filter(|task| task.node_id.as_ref() == Some(&node.id));
            own.is_some_and(|task| task.status.state != TaskState::Orphaned)
        });
        let mut reports = Vec::new();
        let unfinished =
            || tables.tasks.on(&node.id).filter(|task| !task.status.state.is_terminal());
        // The agent prepares no task while a removed one still has the volume on this node.
        let has_removed_writer =
            unfinished().any(|task| task.desired_state == DesiredState::Remove);
        for task in unfinished().filter(|task| !(has_removed_writer && task.is_live())) {
            let state = self.advance(task);
            if state > task.status.state {
                let status = Box::new(TaskStatus::new(now, state, state.as_str()));
                reports.push(Change::ReportTask {
                    id: task.id.clone(),
                    node_id: node.id.clone(),
                    status,
                });
            }
        }
        reports.splice(..0, self.describe(node));
        reports
    }

    /// Removes all containers, as `docker swarm leave` does.
    pub(crate) fn leave(&self) {
        self.state().containers.clear();
    }

    pub(crate) fn erase_disk(&self) {
        self.volume_names().iter().for_each(|name| self.delete_volume(name).unwrap());
    }

    fn advance(&self, task: &Task) -> TaskState {
        let HostState { containers, stop_ticks, rejects_tasks, .. } = &mut *self.state();
        let Some(container) = containers.get_mut(&task.id) else {
            if task.desired_state.is_terminal() {
                return TaskState::Shutdown;
            }
            if *rejects_tasks {
                return TaskState::Rejected;
            }
            if task.status.state > TaskState::Assigned {
                return TaskState::Failed;
            }
            fs::create_dir_all(self.mountpoint(VOLUME)).unwrap();
            containers.insert(
                task.id.clone(),
                Container { state: TaskState::Ready, slot: task.slot, ticks_since_signal: 0 },
            );
            return TaskState::Ready;
        };
        if task.desired_state.is_terminal() {
            container.ticks_since_signal += 1;
            if !container.is_running() || container.ticks_since_signal > *stop_ticks {
                container.state = TaskState::Shutdown;
            }
        } else if container.is_running() {
            container.state = TaskState::Running;
        } else if container.state == TaskState::Ready && task.desired_state == DesiredState::Running
        {
            container.state = TaskState::Starting;
        }
        container.state
    }

    pub(crate) fn describe(&self, node: &Node) -> Option<Change> {
        let mut description = NodeDescription {
            hostname: self.name.to_owned(),
            engine_version: Some("28.5.2".to_owned()),
            level: Some(self.state().level.unwrap_or_else(Level::current)),
            ..NodeDescription::default()
        };
        for name in self.volume_names() {
            if fs::read_dir(self.mountpoint(&name)).is_ok_and(|mut files| files.next().is_none()) {
                description.volumes.empty.insert(name.clone());
                if self.state().containers.values().all(|container| container.state.is_terminal()) {
                    description.volumes.empty_after_stop.insert(name.clone());
                }
            }
            description.volumes.local.insert(name);
        }
        (node.description.as_ref() != Some(&description)).then(|| Change::DescribeNode {
            id: node.id.clone(),
            description: Box::new(description),
        })
    }

    fn volume(&self, name: &str) -> Option<Volume> {
        self.directory.join(name).exists().then(|| Volume {
            name: name.to_owned(),
            driver: "local".to_owned(),
            mountpoint: self.mountpoint(name).to_str().unwrap().to_owned(),
            ..Volume::default()
        })
    }

    fn delete_volume(&self, name: &str) -> anyhow::Result<()> {
        ensure!(name != VOLUME || self.state().containers.is_empty(), "volume is in use");
        if self.volume(name).is_some() {
            fs::remove_dir_all(self.directory.join(name))?;
        }
        Ok(())
    }

    fn delete_container(&self, id: &TaskId) -> anyhow::Result<()> {
        let containers = &mut self.state().containers;
        ensure!(!containers.get(id).is_some_and(Container::is_running), "container is running");
        containers.remove(id);
        Ok(())
    }
}

pub(crate) fn mount(volume: &str, destination: &str) -> MountPoint {
    MountPoint {
        kind: "volume".to_owned(),
        name: Some(volume.to_owned()),
        destination: destination.to_owned(),
        is_writable: true,
        ..MountPoint::default()
    }
}

fn summary(id: &TaskId, container: &Container, anonymous: Option<MountPoint>) -> ContainerSummary {
    let state = if container.is_running() {
        "running"
    } else if container.state == TaskState::Ready {
        "created"
    } else {
        "exited"
    };
    ContainerSummary {
        id: id.to_string(),
        names: vec![format!("/db.1.{id}")],
        state: state.to_owned(),
        labels: [("com.docker.swarm.task.id".to_owned(), id.to_string())].into(),
        mounts: [mount(VOLUME, "/data")].into_iter().chain(anonymous).collect(),
        ..ContainerSummary::default()
    }
}

fn standalone_reader() -> ContainerSummary {
    ContainerSummary {
        names: vec!["/reader".to_owned()],
        state: "running".to_owned(),
        mounts: vec![MountPoint { is_writable: false, ..mount(VOLUME, "/data") }],
        ..ContainerSummary::default()
    }
}

#[async_trait]
impl Engine for Host {
    async fn volumes(&self) -> anyhow::Result<Vec<Volume>> {
        Ok(self.volume_names().iter().filter_map(|name| self.volume(name)).collect())
    }

    async fn find_volume(&self, name: &str) -> anyhow::Result<Option<Volume>> {
        Ok(self.volume(name))
    }

    async fn create_volume(&self, name: &str, _: &Labels) -> anyhow::Result<()> {
        Ok(self.faults.step(async { fs::create_dir_all(self.mountpoint(name)) }).await??)
    }

    async fn remove_volume(&self, name: &str) -> anyhow::Result<()> {
        self.faults.step(async { self.delete_volume(name) }).await?
    }

    async fn all_containers(&self) -> anyhow::Result<Vec<ContainerSummary>> {
        let state = self.state();
        Ok(state
            .containers
            .iter()
            .map(|(id, container)| summary(id, container, state.anonymous.clone()))
            .chain(state.has_reader.then(standalone_reader))
            .collect())
    }

    async fn running_containers(&self) -> anyhow::Result<Vec<ContainerSummary>> {
        let mut containers = self.all_containers().await?;
        containers.retain(ContainerSummary::is_running);
        Ok(containers)
    }

    async fn remove_container(&self, id: &str) -> anyhow::Result<()> {
        self.faults.step(async { self.delete_container(&TaskId::from_text(id)) }).await?
    }
}

#[async_trait]
impl Preflight for &Host {
    fn root(&self) -> anyhow::Result<(u32, u32)> {
        Ok((0, 0))
    }

    async fn check(self, _: TaskCheck) -> anyhow::Result<()> {
        Ok(())
    }
}
