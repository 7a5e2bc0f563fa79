//! Task runner over a fake engine, for tests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swarmnet_model::view::AssignedTask;
use swarmnet_model::{
    DesiredState, Item, ItemKey, NodeId, NodeView, TaskId, TaskState, TaskStatus, Timestamp,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::engine_networks::EngineNetworks;
use super::fixture::{self, FakeWiring, FixedClock, NoFiles};
use super::runner::{Runner, RunnerParts};
use crate::engine::EngineFacts;
use crate::engine::fake::FakeEngine;
use crate::engine::watch::{EVENT_QUEUE, follow};
use crate::files::FileStore;
use crate::managers::received_view::{ReceivedView, ViewSource};
use crate::managers::task_reports::Reporter;
use crate::slot_data::SlotData;
use crate::task::leases::Leases;

/// Task runner over a fake engine; tests send the views.
pub(super) struct Node {
    pub(super) engine: Arc<FakeEngine>,
    pub(super) wiring: Arc<FakeWiring>,
    reporter: Arc<Reporter>,
    views: watch::Sender<ReceivedView>,
    pub(super) facts: watch::Receiver<Option<EngineFacts>>,
    /// Containers whose process has ended.
    pub(super) ended: Arc<Mutex<BTreeSet<String>>>,
    idle: watch::Receiver<bool>,
    stop: CancellationToken,
    children: JoinSet<()>,
}

fn received(source: ViewSource, view: NodeView) -> ReceivedView {
    ReceivedView::new(NodeId::from_text("n1"), source, Arc::new(view))
}

pub(super) fn node(engine: &Arc<FakeEngine>) -> Node {
    let wiring = Arc::new(FakeWiring::default());
    let reporter = Arc::new(Reporter::new(BTreeMap::new()));
    let views = watch::Sender::new(received(ViewSource::Disk, NodeView::new()));
    let (facts, idle) = (watch::Sender::new(None), watch::Sender::new(false));
    let (wake, wakes) = mpsc::channel(EVENT_QUEUE);
    let stop = CancellationToken::new();
    let (idle_rx, facts_rx) = (idle.subscribe(), facts.subscribe());
    let ended = Arc::new(Mutex::new(BTreeSet::new()));
    let gone = Arc::clone(&ended);
    let runner = Runner::new(RunnerParts {
        cleanup: None,
        fetcher: None,
        inherited_volumes: None,
        slot_data: Arc::new(SlotData::open(engine.clone(), "/nowhere".into())),
        engine: engine.clone(),
        wiring: wiring.clone(),
        reporter: reporter.clone(),
        clock: Arc::new(FixedClock),
        node_id: NodeId::from_text("n1"),
        hostname: "node01".to_owned(),
        facts: facts.clone(),
        lives: Arc::new(move |container, _| {
            !gone.lock().unwrap().contains(&container.container_id)
        }),
        views: views.subscribe(),
        wakes,
        networks: Arc::new(EngineNetworks::new(
            engine.clone(),
            Leases::default(),
            watch::Sender::new(Vec::new()),
        )),
        files: Arc::new(FileStore::new(PathBuf::from("/nowhere"), Arc::new(NoFiles))),
        idle,
    });
    let mut children = JoinSet::new();
    children.spawn(follow(engine.clone(), facts, wake, watch::Sender::new(0), stop.clone(), 1));
    children.spawn(runner.run(stop.clone()));
    let engine = engine.clone();
    let (facts, idle) = (facts_rx, idle_rx);
    Node { engine, wiring, reporter, views, facts, ended, idle, stop, children }
}

pub(super) fn web(slot: u64, desired: DesiredState) -> AssignedTask {
    fixture::assigned("web", slot, desired)
}

pub(super) fn id(slot: u64) -> TaskId {
    TaskId::from_text(format!("web-{slot}"))
}

impl Node {
    pub(super) fn tell(&self, tasks: impl IntoIterator<Item = AssignedTask>, complete: bool) {
        let tasks = tasks.into_iter();
        let items = tasks.map(|t| (ItemKey::Task(t.task.id.clone()), Item::Task(Box::new(t))));
        let managers = ViewSource::Managers { generation: 1 };
        let source = if complete { managers } else { ViewSource::Disk };
        self.views.send_replace(received(source, items.collect()));
    }

    pub(super) fn status(&self, slot: u64) -> TaskStatus {
        let unknown = TaskStatus::new(Timestamp(0), TaskState::New, "");
        self.reporter.status(&id(slot)).unwrap_or(unknown)
    }

    /// Waits until a task has reached a state.
    pub(super) async fn reaches(&self, slot: u64, state: TaskState) {
        self.reaches_one_of(slot, &[state]).await;
    }

    /// Waits until a task has reached one of these states, and returns the state.
    pub(super) async fn reaches_one_of(&self, slot: u64, states: &[TaskState]) -> TaskState {
        let mut changes = self.reporter.changes();
        let reached = async {
            while !states.contains(&self.status(slot).state) {
                changes.changed().await.unwrap();
            }
        };
        let waited = timeout(Duration::from_secs(120), reached).await;
        assert!(waited.is_ok(), "{:?} is none of {states:?}", self.status(slot));
        self.status(slot).state
    }

    /// Makes the engine unavailable and ends these containers.
    pub(super) fn lose_engine(&self, containers: &[&str]) {
        self.ended.lock().unwrap().extend(containers.iter().map(|id| (*id).to_owned()));
        self.engine.set_away(true);
        self.engine.end_events();
    }

    pub(super) async fn is_idle(&mut self) {
        let idle = timeout(Duration::from_secs(600), self.idle.wait_for(|idle| *idle)).await;
        assert!(idle.is_ok(), "something is left:\n{}", self.engine.show());
    }

    /// Lets time pass, to show that an event does not happen.
    pub(super) async fn pass(&self, seconds: u64) {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }

    pub(super) async fn end(mut self) {
        self.stop.cancel();
        while let Some(ended) = self.children.join_next().await {
            ended.unwrap();
        }
    }
}
