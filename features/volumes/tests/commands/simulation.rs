//! A seeded year of a database: moves, backups and prunes with faults, old stack files, slow stops, lost hosts and
//! restores of the swarm. The laws hold at every tick, and the operator can always get the database running again.
//!
//! `SEED=7` runs a single seed, and `SEEDS_PERCENT` changes their number.

use std::collections::BTreeSet;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use swarmnet_model::{Call, Service, ServiceMode, ServiceSpec, Tables, VolumeCall};

use crate::clock::TICK;
use crate::cluster::{Cluster, HOSTS};
use crate::database::{VOLUME, rows};
use crate::faults::Fault;
use crate::operator::stack_file;

const SEEDS: u64 = 300;
const UNOPTIMIZED_PERCENT: u64 = 20;
const ACTIONS: usize = 16;
const STOP_TICKS: [u32; 3] = [0, 12, 50];
const FAULT_PROBABILITY: f64 = 0.25;
const STEPS_MAX: usize = 35;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Move,
    Prune,
    Export,
    Replace,
    ScaleAndImport,
    Scale,
    Deploy,
    RemoveAndDeploy,
    NewConstraint,
    Rejoin,
    Reinstall,
    RemoveNode,
    BackUpSwarm,
    RestoreSwarm,
    Recover,
}

const WEIGHTS: [(Action, u32); 15] = [
    (Action::Move, 5),
    (Action::Prune, 3),
    (Action::Export, 1),
    (Action::Replace, 1),
    (Action::ScaleAndImport, 2),
    (Action::Scale, 1),
    (Action::Deploy, 3),
    (Action::RemoveAndDeploy, 1),
    (Action::NewConstraint, 1),
    (Action::Rejoin, 2),
    (Action::Reinstall, 1),
    (Action::RemoveNode, 1),
    (Action::BackUpSwarm, 1),
    (Action::RestoreSwarm, 2),
    (Action::Recover, 2),
];

struct Simulation {
    cluster: Arc<Cluster>,
    random: StdRng,
    /// A move changes the constraint of the service, but not this file.
    stack_file: ServiceSpec,
    archive: Vec<u8>,
    swarm_backup: Arc<Tables>,
}

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_writer_sees_every_acknowledged_write_unless_the_operator_has_consented() {
    let default = if cfg!(debug_assertions) { UNOPTIMIZED_PERCENT } else { 100 };
    let count = SEEDS * setting("SEEDS_PERCENT").unwrap_or(default) / 100;
    let mut succeeded = BTreeSet::new();
    for seed in setting("SEED").map_or(0..count, |seed| seed..seed + 1) {
        println!("SEED={seed}");
        let mut simulation = Simulation::new(seed).await;
        for _ in 0..ACTIONS {
            succeeded.extend(simulation.step().await);
        }
        simulation.recover().await;
    }
    assert!(succeeded.len() == WEIGHTS.len() || setting("SEED").is_some(), "only {succeeded:?}");
}

impl Simulation {
    async fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let pin = random.random::<bool>().then_some("n1");
        let cluster = Cluster::with_database(pin).await;
        for host in cluster.hosts.values() {
            host.state().stop_ticks = *STOP_TICKS.choose(&mut random).unwrap();
        }
        let archive = cluster.export().await.unwrap();
        let swarm_backup = cluster.tables();
        Self { cluster, random, stack_file: stack_file(1, pin), archive, swarm_backup }
    }

    /// Returns the action if it has succeeded.
    async fn step(&mut self) -> Option<Action> {
        let (action, _) =
            *WEIGHTS.choose_weighted(&mut self.random, |(_, weight)| *weight).unwrap();
        let host = *HOSTS.choose(&mut self.random).unwrap();
        if self.random.random_bool(FAULT_PROBABILITY) {
            let fault = *Fault::ALL.choose(&mut self.random).unwrap();
            self.cluster.faults.plan(fault, self.random.random_range(0..STEPS_MAX));
        }
        let constraints = &self.service().spec.task.placement.constraints;
        print!("  on {:?} with {constraints:?}: {action:?} {host}", self.cluster.writer());
        let outcome = self.act(action, host).await;
        println!(": {:?}", outcome.as_ref().map_err(ToString::to_string));
        self.cluster.faults.cancel();
        self.cluster.settle().await;
        outcome.ok().map(|()| action)
    }

    async fn act(&mut self, action: Action, host: &'static str) -> anyhow::Result<()> {
        let cluster = self.cluster.clone();
        match action {
            Action::Move => cluster.move_to(host).await?,
            Action::Prune => cluster.prune().await?,
            Action::Export => self.archive = cluster.export().await?,
            Action::Replace => cluster.replace(host, &self.archive).await?,
            Action::ScaleAndImport => {
                self.scale(0);
                cluster.wait(TICK).await;
                let outcome = cluster.import(host, &self.archive).await;
                assert!(outcome.is_err() || cluster.writer().is_none(), "imported beside a writer");
                self.scale(1);
                outcome?;
            }
            Action::Scale => self.scale(u64::from(cluster.writer().is_none())),
            Action::Deploy => cluster.deploy(self.stack_file.clone()),
            Action::RemoveAndDeploy => {
                let id = self.service().id.clone();
                cluster.leader().call(Call::RemoveService { id })?;
                cluster.deploy(self.stack_file.clone());
            }
            Action::NewConstraint => {
                cluster.deploy(stack_file(1, Some(host)));
                if !cluster.tables().volume_records().consents.is_empty() {
                    self.consent().await;
                }
                self.stack_file = self.service().spec.clone();
            }
            Action::Rejoin | Action::Reinstall => {
                cluster.lose(host);
                if action == Action::Reinstall {
                    cluster.hosts[host].erase_disk();
                }
                cluster.settle().await;
                cluster.join(host);
            }
            Action::RemoveNode => self.remove_node(host).await?,
            Action::BackUpSwarm => self.swarm_backup = cluster.tables(),
            Action::RestoreSwarm => {
                let mut hosts = HOSTS;
                hosts.shuffle(&mut self.random);
                cluster.restore(&self.swarm_backup, hosts).await;
                self.stack_file = self.service().spec.clone();
            }
            Action::Recover => self.recover().await,
        }
        Ok(())
    }

    fn service(&self) -> Arc<Service> {
        self.cluster
            .tables()
            .services
            .values()
            .find(|service| !service.pending_delete)
            .unwrap()
            .clone()
    }

    fn scale(&self, replicas: u64) {
        let mode = ServiceMode::Replicated { replicas };
        self.cluster.deploy(ServiceSpec { mode, ..self.service().spec.clone() });
    }

    async fn remove_node(&mut self, host: &str) -> anyhow::Result<()> {
        let cluster = self.cluster.clone();
        let id = cluster.node_of(host);
        let has_data = cluster.tables().nodes[&id].volume_uses.contains_key(VOLUME);
        cluster.lose(host);
        cluster.leader().call(Call::RemoveNode { id, force: true })?;
        if has_data {
            self.unpin();
            self.consent().await;
        }
        cluster.settle().await;
        cluster.join(host);
        Ok(())
    }

    /// Lets the database start without its rows once, and clears the fault.
    async fn consent(&self) {
        self.cluster.clients().may_lose_rows = true;
        self.cluster.settle().await;
        if self.cluster.tables().volume_records().is_in_doubt(VOLUME) {
            let call = Call::Volume(VolumeCall::AcceptLoss { volume: VOLUME.to_owned() });
            self.cluster.leader().call(call).unwrap();
            self.cluster.settle().await;
        }
        if self.cluster.writer().is_some() {
            self.cluster.clients().may_lose_rows = false;
        }
    }

    fn unpin(&mut self) {
        self.stack_file = stack_file(1, None);
        self.cluster.deploy(self.stack_file.clone());
    }

    /// Chooses the copy with all rows, or restores the archive if no host has one.
    async fn recover(&mut self) {
        let cluster = self.cluster.clone();
        cluster.faults.cancel();
        self.unpin();
        cluster.settle().await;
        let expected = cluster.clients().acknowledged.clone();
        match cluster.hosts.values().find(|host| rows(&host.mountpoint(VOLUME)) == expected) {
            Some(host) => cluster.accept(host.name).await.unwrap(),
            None => cluster.replace("n1", &self.archive).await.unwrap(),
        }
        cluster.settle().await;
        assert!(cluster.writer().is_some(), "{:#?}", cluster.tables().volume_records());
        self.stack_file = stack_file(1, cluster.writer().filter(|_| self.random.random()));
        cluster.deploy(self.stack_file.clone());
    }
}
