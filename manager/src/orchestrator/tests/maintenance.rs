//! Seeded maintenance of a volume by a user who follows the remedies of the status, and prunes at any time.
//! The newest data is never deleted, and no task runs without it unless the status shows a fault.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::rules::volume_prune::stale_copies;
use swarmnet_model::{
    Call, MoveId, Node, NodeId, NodeState, Tables, Task, TaskState, Timestamp, VolumeCall,
};
use swarmnet_proto::v1::VolumeWriter;

use super::simulation::round;
use crate::control::changes_of;
use crate::dispatcher::restored;
use crate::store::Change;
use crate::world::World;
use crate::world::status::{service_lines, service_remedies};

const SEEDS: u64 = 150;
const STEPS: usize = 16;
/// Rounds of one second in which a task is replaced.
const SETTLING_ROUNDS: usize = 18;
const STOPPING_ROUNDS: usize = 6;
const HOSTS: [&str; 3] = ["n1", "n2", "n3"];
const VOLUME: &str = "data";

/// Content of a copy: the times of its writes.
type Rows = BTreeSet<Timestamp>;

struct Maintenance {
    world: World,
    random: StdRng,
    /// Copies by hostname and name.
    disks: BTreeMap<(String, String), Rows>,
    /// Rows on which the user relies.
    expected: Rows,
    /// Newest task on each host whose container still exists.
    containers: BTreeMap<String, Arc<Task>>,
    backup: Option<Tables>,
    log: Vec<String>,
}

/// Returns the events of the run.
fn run(seed: u64) -> Vec<String> {
    let mut maintenance = Maintenance::new(seed);
    for _ in 0..STEPS {
        maintenance.advance(SETTLING_ROUNDS);
        maintenance.act();
    }
    maintenance.log
}

fn key(host: &str) -> (String, String) {
    (host.to_owned(), VOLUME.to_owned())
}

impl Maintenance {
    fn new(seed: u64) -> Self {
        Self {
            world: World::given("node n1\nnode n2\nnode n3\nservice db volume=data"),
            random: StdRng::seed_from_u64(seed),
            disks: BTreeMap::new(),
            expected: Rows::new(),
            containers: BTreeMap::new(),
            backup: None,
            log: vec![format!("seed {seed}")],
        }
    }

    fn act(&mut self) {
        let host = HOSTS[self.random.random_range(0..HOSTS.len())];
        match self.random.random_range(0..13) {
            0..=2 => {
                let homes = ServiceVolumes::of(&self.world.tables).homes(VOLUME);
                if let [home] = homes[..] {
                    let source = home.hostname().to_owned();
                    self.move_volume(&source, host);
                }
            }
            3 => self.pin(host),
            4 => {
                let replicas = format!("replicas={}", self.random.random_range(0..2));
                self.world.update("db", &[&replicas]);
                self.log.push(replicas);
            }
            5 => {
                self.log.push("job".to_owned());
                if self.world.tables.services.len() == 1 {
                    self.world.line("service job job=1/1 volume=data");
                } else {
                    self.world.update("job", &["force"]);
                }
            }
            6 => self.remove_or_rejoin(host),
            7 | 8 => self.back_up_or_restore(),
            9 | 10 => self.prune(),
            _ => self.follow_remedy(host),
        }
    }

    fn node(&self, host: &str) -> Option<NodeId> {
        let mut nodes = self.world.tables.nodes.values();
        nodes.find(|node| node.hostname() == host).map(|node| node.id.clone())
    }

    fn call(&mut self, call: &Call) -> bool {
        let changes = changes_of(&self.world.tables, call, self.world.now, &mut || 1);
        changes
            .map(|changes| self.world.write(changes))
            .map_err(|refusal| self.log.push(refusal.message))
            .is_ok()
    }

    fn has_expected(&self, host: &str) -> bool {
        self.disks.get(&key(host)).is_some_and(|rows| rows.is_superset(&self.expected))
    }

    fn fail(&self, problem: &str) -> ! {
        let tables = &self.world.tables;
        let status = service_lines(tables, self.world.now);
        panic!(
            "{problem}\n{}\n{}{status}{:?}",
            self.log.join("; "),
            self.world.tasks(),
            tables.volume_records()
        );
    }

    fn running(&self) -> Vec<Arc<Task>> {
        let tasks = self.world.tables.tasks.values();
        tasks.filter(|task| task.status.state == TaskState::Running).cloned().collect()
    }

    /// Lets time pass, in which each running task writes.
    fn advance(&mut self, rounds: usize) {
        for _ in 0..rounds {
            round(&mut self.world);
            self.world.wait(1);
            for task in self.running() {
                self.write_row(task);
            }
        }
    }

    fn write_row(&mut self, task: Arc<Task>) {
        let now = self.world.now;
        let host = self.world.tables.nodes[task.node_id.as_ref().unwrap()].hostname().to_owned();
        self.disks.entry(key(&host)).or_default().insert(now);
        self.describe();
        if self.has_expected(&host) {
            self.expected.insert(now);
        } else if !service_lines(&self.world.tables, now).contains("Fault") {
            self.fail(&format!(
                "{} runs on {host} without the newest data and without a fault",
                task.name()
            ));
        }
        self.containers.insert(host, task);
    }

    fn describe(&mut self) {
        for node in self.world.tables.nodes.clone().values() {
            let mut description = node.description.clone().unwrap();
            let own = self.disks.keys().filter(|(host, _)| host == node.hostname());
            description.volumes.local = own.map(|(_, name)| name.clone()).collect();
            if Some(&description) != node.description.as_ref() {
                self.world.write(vec![Change::DescribeNode {
                    id: node.id.clone(),
                    description: Box::new(description),
                }]);
            }
        }
    }

    fn pin(&mut self, host: &str) {
        self.log.push(format!("pin {host}"));
        self.world.edit("db", |service| service.spec.task.placement.constraints.clear());
        self.world.update("db", &[&format!("constraint=node.hostname=={host}")]);
    }

    fn move_volume(&mut self, source: &str, target: &str) {
        let Some((from, to)) = self.node(source).zip(self.node(target)) else { return };
        let id = MoveId::generate(&mut || 1);
        let step = |call| Call::Volume(VolumeCall::WithPins(Box::new(call)));
        let replaces = ServiceVolumes::of(&self.world.tables).replaces_current(
            VOLUME,
            &self.world.tables.nodes[&from],
            &to,
        );
        if !self.call(&step(VolumeCall::Begin { volume: VOLUME.to_owned(), from, to })) {
            return;
        }
        assert!(self.call(&step(VolumeCall::Stop(id.clone()))));
        self.advance(STOPPING_ROUNDS);
        if let Some(older) = self.disks.insert(key(target), self.disks[&key(source)].clone()) {
            let mark = if replaces { "replaced" } else { "outdated" };
            let name = format!("{VOLUME}.swarmnet-{mark}-{}", self.log.len());
            self.disks.insert((target.to_owned(), name), older);
        }
        self.describe();
        if !self.call(&step(VolumeCall::Commit(id.clone()))) {
            assert!(self.call(&Call::Volume(VolumeCall::Abort(id))));
            return;
        }
        self.containers.remove(source);
        self.log.push(format!("moved {source} {target}"));
    }

    fn remove_or_rejoin(&mut self, host: &str) {
        // A backup does not know the new identities of hosts.
        self.backup = None;
        self.containers.remove(host);
        if let Some(id) = self.node(host) {
            self.log.push(format!("remove {host}"));
            assert!(self.call(&Call::RemoveNode { id, force: true }));
            return;
        }
        self.log.push(format!("rejoin {host}"));
        let id = NodeId::from_text(format!("{host}x{}", self.log.len()));
        self.world.line(&format!("node {id}"));
        let mut node = Node::clone(&self.world.tables.nodes[&id]);
        host.clone_into(&mut node.description.as_mut().unwrap().hostname);
        self.world.tables.nodes.insert(id, node.into());
        self.describe();
    }

    fn back_up_or_restore(&mut self) {
        let Some(backup) = self.backup.take() else {
            self.log.push("backup".to_owned());
            self.backup = Some(self.world.tables.clone());
            return;
        };
        self.log.push("restore".to_owned());
        let running = self.running();
        self.world.tables = backup;
        self.world.volume_event(&["restore"]);
        self.describe();
        for node in self.world.tables.nodes.clone().values() {
            let writer = self.containers.get(node.hostname()).map(|task| VolumeWriter {
                volume: VOLUME.to_owned(),
                task_id: task.id.to_string(),
                created_at: task.created_at.0,
                is_live: running.iter().any(|other| other.id == task.id),
                service_name: task.service_name.clone(),
                slot: task.slot,
                has_run: true,
            });
            self.world.write(restored::volumes(
                &self.world.tables,
                &node.id,
                writer.as_slice(),
                self.world.now,
            ));
            self.world.set_node(node.id.as_str(), NodeState::Ready);
        }
        for task in self.running() {
            if running.iter().all(|other| other.id != task.id) {
                self.world.report(task.id.as_str(), "failed");
            }
        }
    }

    fn prune(&mut self) {
        let tables = self.world.tables.clone();
        for copy in stale_copies(&tables) {
            let Some(current) = copy.current else { continue };
            let stale = (copy.node.hostname().to_owned(), copy.name.to_owned());
            // The command compares the modification times, too.
            if self.disks[&stale].last() <= self.disks[&key(current.hostname())].last() {
                self.log.push(format!("pruned {stale:?}"));
                self.disks.remove(&stale);
            }
        }
        self.describe();
        if !self.disks.values().any(|rows| rows.is_superset(&self.expected)) {
            self.fail("the newest data is deleted");
        }
    }

    /// Runs one of the printed commands. Where a remedy asks which copy is right, the user knows.
    fn follow_remedy(&mut self, any_host: &str) {
        let remedies =
            service_remedies(&self.world.tables, self.world.now).replace("NODE", any_host);
        assert!(!remedies.contains("volume rm"), "{remedies}");
        let commands: Vec<_> = remedies.split("swarmnet volume ").skip(1).collect();
        if commands.is_empty() {
            return;
        }
        let command = commands[self.random.random_range(0..commands.len())]
            .split(['.', '\n'])
            .next()
            .unwrap();
        let volume = VOLUME.to_owned();
        let offers_choice = remedies.contains(&format!("other copy: swarmnet volume {command}"));
        match Vec::from_iter(command.split(' '))[..] {
            ["move", "--from", source, _, _] if offers_choice && !self.has_expected(source) => {
                return;
            }
            ["accept", _, host] if !self.has_expected(host) => return,
            ["move", "--from", source, _, target] => self.move_volume(source, target),
            ["accept", _, host] => {
                let Some(node) = self.node(host) else { return };
                self.call(&Call::Volume(VolumeCall::Choose { volume, node }));
            }
            ["accept", _] => {
                assert!(self.call(&Call::Volume(VolumeCall::AcceptLoss { volume })));
                // The consent covers the rows that the old task writes until it has stopped.
                for _ in 0..STOPPING_ROUNDS {
                    round(&mut self.world);
                    self.world.wait(1);
                }
                self.expected.clear();
                // The swarm of an earlier backup knows nothing of this decision.
                self.backup = None;
            }
            // This user has no backups.
            ["import", ..] => return,
            _ => self.fail(&format!("unknown remedy: {command}")),
        }
        self.log.push(format!("follow {command}"));
    }
}

mod slow {
    use super::*;

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    fn no_maintenance_loses_the_newest_data() {
        let runs: Vec<_> = (0..SEEDS).map(|seed| std::panic::catch_unwind(|| run(seed))).collect();
        assert_eq!(runs.iter().filter(|run| run.is_err()).count(), 0, "seeds have failed");
        let log: Vec<_> = runs.into_iter().flatten().flatten().collect();
        for event in ["moved", "pruned", "restore", "rejoin", "follow move", "follow accept"] {
            assert!(log.iter().any(|line| line.starts_with(event)), "no seed has reached: {event}");
        }
    }
}
