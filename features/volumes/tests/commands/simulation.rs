//! A seeded year of a database: moves, backups and prunes with faults, scaling, old and respelled stack files, slow
//! stops, lost hosts and restores of the swarm. The laws hold at every tick, no prune removes the last copy of a row,
//! and the operator can always get the database running again.
//!
//! `SEED=7` runs a single seed, and `SEEDS_PERCENT` changes their number.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Context as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use swarmnet_manager::store::Change;
use swarmnet_model::volume_move::{CopyState, origin};
use swarmnet_model::{Call, Node, NodeState, Service, ServiceMode, ServiceSpec, Tables};

use crate::clock::TICK;
use crate::cluster::{Cluster, HOSTS};
use crate::database::{VOLUME, rows, rows_of_all_replicas};
use crate::faults::Fault;
use crate::operator::stack_file;

const SEEDS: u64 = 300;
const ACTIONS: usize = 16;
const STOP_TICKS: [u32; 3] = [0, 12, 50];
const FAULT_PROBABILITY: f64 = 0.25;
const STEPS_MAX: usize = 35;
const LABEL: &str = "db";
const SPELLINGS: [&str; 3] =
    ["node.labels.db == true", "node.labels.db==true", "Node.Labels.db==TRUE"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Move,
    Prune,
    Export,
    Replace,
    ScaleAndImport,
    Scale,
    ScaleUpAndDown,
    AcceptOldCopy,
    AcceptLoss,
    Respell,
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

const WEIGHTS: [(Action, u32); 19] = [
    (Action::Move, 5),
    (Action::Prune, 4),
    (Action::Export, 1),
    (Action::Replace, 1),
    (Action::ScaleAndImport, 2),
    (Action::Scale, 1),
    (Action::ScaleUpAndDown, 2),
    (Action::AcceptOldCopy, 2),
    (Action::AcceptLoss, 1),
    (Action::Respell, 1),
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum WayUp {
    Directly,
    AfterPause,
    AfterRemoval,
}

const WAYS_UP: [WayUp; 3] = [WayUp::Directly, WayUp::AfterPause, WayUp::AfterRemoval];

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
            Action::Prune => self.prune().await?,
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
            Action::ScaleUpAndDown => self.scale_up_and_down(host).await,
            Action::AcceptOldCopy => self.accept_old_copy().await?,
            Action::AcceptLoss => self.accept_loss().await?,
            Action::Respell => self.respell(host).await?,
            Action::Deploy => cluster.deploy(self.stack_file.clone()),
            Action::RemoveAndDeploy => {
                let id = self.service().id.clone();
                cluster.leader().call(Call::RemoveService { id })?;
                cluster.deploy(self.stack_file.clone());
            }
            Action::NewConstraint => {
                cluster.deploy(stack_file(1, Some(host)));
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
                let is_scaled_up =
                    self.swarm_backup.services.values().any(|service| {
                        service.spec.mode == ServiceMode::Replicated { replicas: 2 }
                    });
                cluster.clients().has_replicas = is_scaled_up;
                cluster.restore(&self.swarm_backup, hosts).await;
                if is_scaled_up {
                    cluster.settle().await;
                    self.scale(1);
                    cluster.settle().await;
                    cluster.clients().has_replicas = false;
                }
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

    /// Prunes, and checks that every row still exists somewhere.
    async fn prune(&self) -> anyhow::Result<()> {
        let before = self.stored_rows();
        let outcome = self.cluster.prune().await;
        let lost = before.difference(&self.stored_rows()).count();
        assert_eq!(lost, 0, "the prune has removed the only copy of rows");
        outcome
    }

    /// Returns the rows on all disks, apart from those of unfinished transfers.
    fn stored_rows(&self) -> BTreeSet<String> {
        let mut stored = BTreeSet::new();
        for host in self.cluster.hosts.values() {
            for name in host.volume_names() {
                if !matches!(origin(&name), Some((_, CopyState::Incomplete))) {
                    let rows = rows_of_all_replicas(&host.mountpoint(&name));
                    stored.extend(rows.lines().map(str::to_owned));
                }
            }
        }
        stored
    }

    /// Scales to 2 and back to 1, by a rollback or an update. A host may be down meanwhile, the service may be
    /// stopped or removed first, and the swarm may be backed up.
    async fn scale_up_and_down(&mut self, host: &'static str) {
        let cluster = self.cluster.clone();
        let down = self.random.random::<bool>().then(|| cluster.writer().unwrap_or(host));
        if let Some(host) = down {
            cluster.lose(host);
            cluster.settle().await;
        }
        cluster.clients().has_replicas = true;
        let service = self.service();
        cluster.clients().has_room_for_replica = service.spec.task.placement.constraints.is_empty();
        let mut spec =
            ServiceSpec { mode: ServiceMode::Replicated { replicas: 2 }, ..service.spec.clone() };
        let way_up = *WAYS_UP.choose(&mut self.random).unwrap();
        match way_up {
            WayUp::Directly => {}
            WayUp::AfterPause => {
                self.scale(0);
                spec.task.force_update += 1;
                cluster
                    .deploy(ServiceSpec { task: spec.task.clone(), ..self.service().spec.clone() });
                cluster.settle().await;
            }
            WayUp::AfterRemoval => {
                cluster.leader().call(Call::RemoveService { id: service.id.clone() }).unwrap();
                cluster.settle().await;
            }
        }
        cluster.deploy(spec);
        cluster.settle().await;
        if self.random.random() {
            self.swarm_backup = cluster.tables();
        }
        if way_up != WayUp::Directly || self.random.random() {
            self.scale(1);
        } else {
            let service = self.service();
            let rollback = Call::UpdateService {
                id: service.id.clone(),
                version: service.version,
                spec: None,
                registry_auth: Default::default(),
            };
            cluster.leader().call(rollback).unwrap();
        }
        cluster.settle().await;
        cluster.clients().has_replicas = false;
        cluster.clients().has_room_for_replica = false;
        cluster.wait(TICK).await;
        if let Some(host) = down {
            self.bring_back(host);
        }
    }

    /// Falls back to another copy while the database's host is down.
    async fn accept_old_copy(&mut self) -> anyhow::Result<()> {
        let cluster = self.cluster.clone();
        let home = cluster.writer().context("no writer")?;
        let mut others = cluster.hosts.values().filter(|host| host.name != home);
        let old = others.find(|host| host.mountpoint(VOLUME).exists()).context("no other copy")?;
        self.unpin();
        cluster.lose(home);
        cluster.settle().await;
        cluster.clients().imported.push(rows(&old.mountpoint(VOLUME)));
        let outcome = cluster.accept(old.name).await;
        cluster.settle().await;
        self.bring_back(home);
        outcome
    }

    /// Gives up the data while the database's host is down.
    async fn accept_loss(&mut self) -> anyhow::Result<()> {
        let cluster = self.cluster.clone();
        let home = cluster.writer().context("no writer")?;
        self.unpin();
        cluster.lose(home);
        cluster.settle().await;
        if cluster.tables().volume_records().is_reported_missing(VOLUME) {
            // This ends only the fault, so the laws still hold.
            cluster.accept_loss()?;
            cluster.settle().await;
        }
        cluster.accept_loss()?;
        self.consent().await;
        assert!(cluster.writer().is_some(), "the task still waits");
        self.bring_back(home);
        Ok(())
    }

    /// Pins the database by a label, moves the label to a host, and writes the constraint differently.
    async fn respell(&mut self, host: &str) -> anyhow::Result<()> {
        let home = self.cluster.writer().context("no writer")?;
        let mut spellings = SPELLINGS;
        spellings.shuffle(&mut self.random);
        for (labelled, constraint) in [home, host].into_iter().zip(spellings) {
            self.label_only(labelled);
            self.cluster.settle().await;
            let mut spec = stack_file(1, None);
            spec.task.placement.constraints.push(constraint.to_owned());
            self.cluster.deploy(spec);
            self.cluster.settle().await;
        }
        self.unpin();
        Ok(())
    }

    fn label_only(&self, host: &str) {
        for present in self.cluster.tables().nodes.values() {
            let mut node = Node::clone(present);
            node.spec.labels.insert(LABEL.to_owned(), (present.hostname() == host).to_string());
            let update = Change::UpdateNode { expected: node.spec_version, node: Box::new(node) };
            self.cluster.leader().write(vec![update]);
        }
    }

    fn bring_back(&self, host: &str) {
        self.cluster.set_status(&self.cluster.node_of(host), NodeState::Ready, None);
    }

    async fn remove_node(&self, host: &str) -> anyhow::Result<()> {
        let cluster = self.cluster.clone();
        let id = cluster.node_of(host);
        cluster.lose(host);
        cluster.leader().call(Call::RemoveNode { id, force: true })?;
        cluster.settle().await;
        cluster.join(host);
        Ok(())
    }

    /// Lets the database start without its rows once, and clears the fault.
    async fn consent(&self) {
        self.cluster.clients().may_lose_rows = true;
        self.cluster.settle().await;
        if self.cluster.tables().volume_records().is_in_doubt(VOLUME) {
            self.cluster.accept_loss().unwrap();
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

mod slow {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    async fn a_writer_sees_every_acknowledged_write_unless_the_operator_has_consented() {
        let count = SEEDS * setting("SEEDS_PERCENT").unwrap_or(100) / 100;
        let mut succeeded = BTreeSet::new();
        for seed in setting("SEED").map_or(0..count, |seed| seed..seed + 1) {
            println!("SEED={seed}");
            let mut simulation = Simulation::new(seed).await;
            for _ in 0..ACTIONS {
                succeeded.extend(simulation.step().await);
            }
            simulation.recover().await;
        }
        assert!(
            succeeded.len() == WEIGHTS.len() || setting("SEED").is_some(),
            "only {succeeded:?}"
        );
    }
}
