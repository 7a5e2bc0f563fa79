//! The real store, calls and planners of a leading manager, without Raft.

use std::sync::Arc;

use futures::FutureExt as _;
use swarmnet_manager::allocator::Allocator;
use swarmnet_manager::control;
use swarmnet_manager::nodes::rejoin;
use swarmnet_manager::orchestrator::Orchestrator;
use swarmnet_manager::orchestrator::enforcer::Enforcer;
use swarmnet_manager::orchestrator::reaper::Reaper;
use swarmnet_manager::plan::Plan;
use swarmnet_manager::scheduler::Scheduler;
use swarmnet_manager::store::{Change, Store};
use swarmnet_model::{
    Call, CallError, Clock, Cluster, ClusterId, IdSource, JoinTokens, Reply, RootCa, SecretText,
    SentCall, Tables, Timestamp,
};
use tokio::task::unconstrained;

type Planner = Box<dyn FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan + Send>;

pub(crate) struct Leader {
    store: Store,
    planners: Vec<Planner>,
    ids: Box<dyn IdSource + Send>,
}

impl Leader {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let root_ca = RootCa { certificate_pem: String::new(), key_pem: SecretText::default() };
        let tokens = JoinTokens { worker: SecretText::default(), manager: SecretText::default() };
        let cluster = Cluster::new(ClusterId::from_text("cluster"), root_ca, tokens);
        let tables = Tables { cluster: Some(Arc::new(cluster)), ..Tables::default() };
        let mut last_id = 0_u128;
        let ids = Box::new(move || {
            last_id += 1;
            last_id
        });
        Self { store: Store::in_memory(tables, clock), planners: planners(), ids }
    }

    pub(crate) fn replace_tables(&mut self, tables: Tables, clock: Arc<dyn Clock>) {
        self.store = Store::in_memory(tables, clock);
        self.planners = planners();
    }

    pub(crate) fn tables(&self) -> Arc<Tables> {
        self.store.snapshot()
    }

    pub(crate) fn call(&mut self, call: Call) -> Result<Reply, CallError> {
        let sent = SentCall::new(call, &mut *self.ids);
        immediately(control::call(&self.store, &sent, self.store.now(), &mut *self.ids))
    }

    pub(crate) fn write(&self, changes: Vec<Change>) {
        if !changes.is_empty() {
            immediately(self.store.propose(changes)).unwrap();
        }
    }

    /// Runs each planner once.
    pub(crate) fn plan(&mut self) {
        for index in 0..self.planners.len() {
            let tables = self.tables();
            let plan = self.planners[index](&tables, self.store.now(), &mut *self.ids);
            self.write(plan.changes);
        }
    }
}

fn planners() -> Vec<Planner> {
    let mut orchestrator = Orchestrator::default();
    let mut allocator = Allocator::default();
    let mut scheduler = Scheduler::default();
    let mut enforcer = Enforcer::default();
    let mut reaper = Reaper::default();
    vec![
        Box::new(move |tables, now, ids| orchestrator.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| allocator.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| scheduler.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| enforcer.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| reaper.plan(tables, now, ids)),
        Box::new(rejoin::plan),
    ]
}

fn immediately<T>(work: impl Future<Output = T>) -> T {
    unconstrained(work).now_or_never().expect("a store in memory never waits")
}
