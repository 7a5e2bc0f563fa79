//! Simulated agents: run their tasks, and report to the managers when connected.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use rand::RngExt;
use swarmnet_model::rules::unnamed_data;
use swarmnet_model::{
    NodeDescription, NodeId, NodeVolumes, Task, TaskId, TaskState, TaskStatus, Timestamp,
    UnnamedData,
};

use super::Simulation;
use super::bugs::Bug;
use super::volumes::volume_of;
use crate::orchestrator::tests::simulation::step;
use crate::store::Change;
use crate::volumes::volume_memory;

/// Agent of a node.
#[derive(Default)]
pub(super) struct Agent {
    /// When the agent was cut off from the managers.
    pub(super) cut_since: Option<Timestamp>,
    /// Assigned tasks, with their state on this node.
    tasks: BTreeMap<TaskId, Task>,
    /// Reports that no manager has received.
    reports: VecDeque<(TaskId, TaskStatus)>,
    last: Option<(TaskId, TaskStatus)>,
    pub(super) volumes: NodeVolumes,
    /// Time from which the engine answers.
    engine_at: Timestamp,
}

impl Agent {
    /// Ends all containers.
    pub(super) fn crash(&mut self, now: Timestamp) {
        let running = TaskState::Starting..=TaskState::Running;
        for task in self.tasks.values_mut().filter(|task| running.contains(&task.status.state)) {
            task.status = TaskStatus::new(now, TaskState::Failed, "the container has ended");
            self.reports.push_back((task.id.clone(), task.status.clone()));
        }
    }

    /// Ends all containers by a power cut, after which the daemon starts before the engine.
    pub(super) fn reboot(&mut self, now: Timestamp, engine_at: Timestamp) {
        self.crash(now);
        self.engine_at = engine_at;
    }

    /// Returns the description that the dispatcher stores.
    fn describe(&self, known: &NodeDescription, now: Timestamp) -> NodeDescription {
        let bare = NodeDescription {
            hostname: known.hostname.clone(),
            level: known.level,
            volumes: self.volumes.clone(),
            ..NodeDescription::default()
        };
        let without_engine = bare.with_engine_facts_of(known);
        match now < self.engine_at {
            true => without_engine,
            false => NodeDescription {
                engine_version: Some("28".to_owned()),
                volumes: self.volumes.clone(),
                ..without_engine
            },
        }
    }

    /// Receives the node's tasks from the managers; a task keeps the state that it has reached here.
    fn receive(&mut self, assigned: impl Iterator<Item = Arc<Task>>, now: Timestamp) {
        let mut tasks = BTreeMap::new();
        for assigned in assigned.filter(|task| task.status.state >= TaskState::Assigned) {
            let mut task = Task::clone(&assigned);
            if let Some(known) = self.tasks.get(&task.id)
                && known.status.state > task.status.state
            {
                task.status = known.status.clone();
            }
            // The agent measures the time of a stop by its own clock.
            let unchanged = self.tasks.get(&task.id).filter(|known| known.version == task.version);
            task.updated_at = unchanged.map_or(now, |known| known.updated_at);
            tasks.insert(task.id.clone(), task);
        }
        self.tasks = tasks;
    }

    fn work(&mut self, now: Timestamp) {
        if now < self.engine_at {
            return;
        }
        for task in self.tasks.values_mut().filter(|task| !task.status.state.is_terminal()) {
            if let Some(state) = step(task, now) {
                task.status = TaskStatus::new(now, state, state.as_str());
                match volume_of(task) {
                    Some(key) if unnamed_data::is_key(&key) => {
                        let data =
                            UnnamedData { written_at: task.logical_time(), is_database: true };
                        self.volumes
                            .unnamed
                            .extend((state == TaskState::Starting).then_some((key, data)));
                    }
                    Some(name)
                        if state == TaskState::Ready && self.volumes.local.insert(name.clone()) =>
                    {
                        self.volumes.empty.extend([name])
                    }
                    Some(name) if state == TaskState::Starting => {
                        self.volumes.empty.retain(|it| *it != name)
                    }
                    Some(_) | None => {}
                }
                self.reports.push_back((task.id.clone(), task.status.clone()));
            }
        }
    }
}

impl Simulation {
    pub(super) fn agent(&mut self) -> Result<(), String> {
        let (id, all) = (self.any_node(), self.rng.random_bool(0.5));
        self.work(&id, all)
    }

    /// Lets an agent receive its tasks, take a step with each, and send all reports or only the first.
    pub(super) fn work(&mut self, id: &NodeId, all: bool) -> Result<(), String> {
        let agent = self.agents.get_mut(id).expect("every node has one");
        if agent.cut_since.is_none() {
            agent.receive(
                self.tables.tasks.on(id).map(|task| Arc::clone(&self.tables.tasks[&task.id])),
                self.now,
            );
        }
        agent.work(self.now);
        if agent.cut_since.is_some() {
            return Ok(());
        }
        if self.bug == Some(Bug::KeepsTheFirstOfTwoReports) {
            let mut known = std::collections::BTreeSet::new();
            agent.reports.retain(|(task, _)| known.insert(task.clone()));
        }
        let known = self.tables.nodes[id].description.as_ref().expect("every node has one");
        let description = Box::new(agent.describe(known, self.now));
        let described =
            (*description != *known).then(|| Change::DescribeNode { id: id.clone(), description });
        let count = if all { agent.reports.len() } else { agent.reports.len().min(1) };
        let mut reports: Vec<_> = agent.reports.drain(..count).collect();
        // After a lost answer, the agent repeats its report, behind newer reports.
        if self.rng.random_bool(0.2) {
            reports.extend(agent.last.take());
        } else if let Some(first) = reports.first() {
            agent.last = Some(first.clone());
        }
        let report = |(id_of_task, status)| Change::ReportTask {
            id: id_of_task,
            node_id: id.clone(),
            status: Box::new(status),
        };
        let known = |(task, status): &(TaskId, TaskStatus)| {
            self.tables.tasks.get(task).is_none_or(|task| task.status == *status)
        };
        let news: Vec<_> =
            reports.into_iter().filter(|report| !known(report)).map(report).collect();
        self.write(Vec::from_iter(described)).map(drop)?;
        let recorded = volume_memory::of_late_reports(&self.tables, id, &news);
        self.write(recorded.into_iter().chain(news).collect()).map(drop)
    }
}
