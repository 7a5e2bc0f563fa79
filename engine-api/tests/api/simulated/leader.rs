//! The real store, calls and planners of a leading manager, without Raft and with a virtual clock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swarmnet_manager::allocator::Allocator;
use swarmnet_manager::control;
use swarmnet_manager::orchestrator::Orchestrator;
use swarmnet_manager::orchestrator::enforcer::Enforcer;
use swarmnet_manager::orchestrator::reaper::Reaper;
use swarmnet_manager::plan::Plan;
use swarmnet_manager::scheduler::Scheduler;
use swarmnet_manager::store::{Change, Store};
use swarmnet_model::{Call, CallError, Clock, IdSource, Reply, SentCall, Tables, Timestamp};

/// An odd factor that turns consecutive numbers into ids with different prefixes.
const ID_FACTOR: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

pub(super) type Planner = Box<dyn FnMut(&Tables, Timestamp, &mut dyn IdSource) -> Plan>;

struct VirtualClock(Mutex<Timestamp>);

impl Clock for VirtualClock {
    fn now(&self) -> Timestamp {
        *self.0.lock().unwrap()
    }
}

pub(crate) struct Leader {
    store: Store,
    clock: Arc<VirtualClock>,
    next_id: AtomicU64,
}

impl Leader {
    pub(super) fn new(tables: Tables, now: Timestamp) -> Self {
        let clock = Arc::new(VirtualClock(Mutex::new(now)));
        let store = Store::in_memory(tables, clock.clone());
        Self { store, clock, next_id: AtomicU64::new(1) }
    }

    pub(crate) fn tables(&self) -> Arc<Tables> {
        self.store.snapshot()
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    pub(super) fn advance_clock(&self, duration: Duration) {
        let later = self.now().plus(duration);
        *self.clock.0.lock().unwrap() = later;
    }

    pub(crate) async fn call(&self, call: Call) -> Result<Reply, CallError> {
        let mut ids = self.ids();
        let sent = SentCall::new(call, &mut ids);
        control::call(&self.store, &sent, self.now(), &mut ids).await
    }

    pub(super) async fn write(&self, changes: Vec<Change>) {
        self.store.propose(changes).await.unwrap();
    }

    pub(super) async fn run(&self, planner: &mut Planner) {
        let plan = planner(&self.tables(), self.now(), &mut self.ids());
        self.write(plan.changes).await;
    }

    fn ids(&self) -> impl IdSource + Send {
        || u128::from(self.next_id.fetch_add(1, Ordering::Relaxed)).wrapping_mul(ID_FACTOR)
    }
}

pub(super) fn planners() -> Vec<Planner> {
    let mut allocator = Allocator::default();
    let mut orchestrator = Orchestrator::default();
    let mut scheduler = Scheduler::default();
    let mut enforcer = Enforcer::default();
    let mut reaper = Reaper::default();
    vec![
        Box::new(move |tables, now, ids| allocator.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| orchestrator.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| scheduler.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| enforcer.plan(tables, now, ids)),
        Box::new(move |tables, now, ids| reaper.plan(tables, now, ids)),
    ]
}
