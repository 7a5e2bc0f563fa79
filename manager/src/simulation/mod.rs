//! Simulation of the whole control plane in virtual time, with faults, from a seed: the leader's loops write while
//! users and agents write, agents report late or twice, nodes crash and are cut off, leaders and their clocks change.
//!
//! After a phase with faults comes a phase without, in which the cluster must reach the requested state and stop
//! changing. The same seed gives the same run: `SEED=7 cargo test --release -p swarmnet-manager --lib simulation`.
//! Here, an entry is either committed or lost; `simulated_hosts` runs Raft itself.

mod agent;
mod bugs;
mod laws;
mod leader;
pub(crate) mod seeds;
mod users;
mod volumes;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use swarmnet_model::{Node, NodeId, NodeState, Tables, TaskId, Timestamp};
use swarmnet_proto::document;

use crate::simulation::seeds::Seeds;
use crate::store::{Change, Refused, Transaction, apply};
use crate::world::{START, World, show};
use agent::Agent;
use bugs::Bug;
use leader::LeaderLoops;
use volumes::VolumeLaw;

/// Seeds of an ordinary test run.
const SEEDS: u64 = 500;
/// Events of the phase with faults.
const EVENTS: u32 = 700;
/// Seconds without faults after which the cluster must have stopped changing.
const REST_MAX: u32 = 900;
/// Number of last entries shown with a broken law.
const ENTRIES_TOLD: usize = 20;
/// Seconds without an entry after which the cluster has stopped changing: longer than any delay in the loops.
const QUIET: u32 = 75;
/// Errors of the managers' clocks, in seconds. The largest is much longer than a run.
const CLOCK_ERRORS: [i64; 7] = [-7_200, -60, -5, 0, 5, 60, 7_200];
const NODES: &str = "node m1 manager\nnode n1\nnode n2\nnode n3\nnetwork net 10.0.1.0/24";

/// Counts of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RunCounts {
    entries: u64,
    faults: u64,
    seconds: u64,
}

struct Simulation {
    rng: StdRng,
    tables: Tables,
    /// Tables of a second manager, which reads every entry from its stored form.
    replica: Tables,
    /// The true time, by which agents work and nodes fall silent.
    now: Timestamp,
    /// Seconds by which the leader's clock is ahead.
    clock_error: i64,
    last_id: u128,
    leader: LeaderLoops,
    agents: BTreeMap<NodeId, Agent>,
    bug: Option<Bug>,
    /// Tasks of nodes that were down.
    lost: BTreeSet<TaskId>,
    volumes: VolumeLaw,
    /// The last entries, as text.
    last: VecDeque<String>,
    counts: RunCounts,
}

/// Runs the simulation from a seed.
fn run(seed: u64, bug: Option<Bug>) -> Result<RunCounts, String> {
    let mut simulation = Simulation::new(seed, bug);
    simulation.start_databases()?;
    for _ in 0..EVENTS {
        simulation.event()?;
    }
    simulation.heal();
    simulation.come_to_rest()?;
    laws::reached(&simulation.tables).map_err(|law| format!("{law}\n{}", simulation.tasks()))?;
    simulation.volumes.at_rest(&simulation.tables, simulation.leader_time())?;
    Ok(simulation.counts)
}

impl Simulation {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        let tables = World::given(NODES).tables;
        let agents = tables.nodes.keys().map(|id| (id.clone(), Agent::default())).collect();
        Self {
            rng: StdRng::seed_from_u64(seed),
            replica: tables.clone(),
            tables,
            now: START,
            clock_error: 0,
            last_id: 0,
            leader: LeaderLoops::default(),
            agents,
            bug,
            lost: BTreeSet::new(),
            volumes: VolumeLaw::default(),
            last: VecDeque::new(),
            counts: RunCounts::default(),
        }
    }

    fn event(&mut self) -> Result<(), String> {
        match self.rng.random_range(0..100) {
            0..50 => self.lead(),
            50..80 => self.agent(),
            80..88 => {
                let seconds = self.rng.random_range(1..6);
                self.pass(seconds);
                Ok(())
            }
            88..95 => self.user(),
            95..98 => self.fault(),
            _ => self.restart_replica(),
        }
    }

    fn pass(&mut self, seconds: u64) {
        self.now = self.now.plus(Duration::from_secs(seconds));
        self.counts.seconds += seconds;
    }

    fn set_clock(&mut self) {
        self.clock_error = CLOCK_ERRORS[self.rng.random_range(0..CLOCK_ERRORS.len())];
    }

    /// Returns the time on the leader's clock.
    fn leader_time(&self) -> Timestamp {
        Timestamp(self.now.0 + self.clock_error * 1_000_000_000)
    }

    /// Changes the leader or its clock, or cuts off a node, reconnects a node, cuts its power, stalls it, or ends a node's containers.
    fn fault(&mut self) -> Result<(), String> {
        self.counts.faults += 1;
        let id = self.any_node();
        match self.rng.random_range(0..7) {
            6 => {
                // The clock jumps between planning and writing.
                self.set_clock();
                while self.write_planned()? {}
                self.leader = LeaderLoops::default();
            }
            5 => return self.stall(&id),
            0 => {
                // Some of the old leader's proposals are committed, the rest are lost.
                while self.rng.random_bool(0.5) && self.write_planned()? {}
                self.leader = LeaderLoops::default();
                self.set_clock();
            }
            1 | 2 => {
                let agent = self.agents.get_mut(&id).expect("every node has one");
                agent.cut_since = match agent.cut_since {
                    None => Some(self.now),
                    Some(_) => None,
                };
            }
            3 => {
                let engine_at = self.now.plus(Duration::from_secs(self.rng.random_range(0..40)));
                self.agents.get_mut(&id).expect("every node has one").reboot(self.now, engine_at);
            }
            _ => self.agents.get_mut(&id).expect("every node has one").crash(self.now),
        }
        Ok(())
    }

    /// Lets a node stand still for up to ten seconds while the leader works. A successor for one of its tasks
    /// would break the law of one task in a slot.
    fn stall(&mut self, id: &NodeId) -> Result<(), String> {
        let before = self.agents[id].cut_since;
        self.agents.get_mut(id).expect("every node has one").cut_since = before.or(Some(self.now));
        let seconds = self.rng.random_range(1..=10);
        self.pass(seconds);
        self.lead_all()?;
        self.agents.get_mut(id).expect("every node has one").cut_since = before;
        Ok(())
    }

    fn any_node(&mut self) -> NodeId {
        let at = self.rng.random_range(0..self.agents.len());
        self.agents.keys().nth(at).expect("it is below the number of nodes").clone()
    }

    /// Restarts the second manager from its snapshot.
    fn restart_replica(&mut self) -> Result<(), String> {
        let snapshot = document::encode(&self.replica);
        self.replica =
            document::decode("snapshot", &snapshot).map_err(|error| error.to_string())?;
        self.same_everywhere()
    }

    fn same_everywhere(&self) -> Result<(), String> {
        (self.replica == self.tables).then_some(()).ok_or_else(|| "two managers differ".to_owned())
    }

    fn heal(&mut self) {
        self.agents.values_mut().for_each(|agent| agent.cut_since = None);
        self.leader = LeaderLoops::default();
    }

    /// Runs all loops and agents, second by second, until the cluster stops changing.
    fn come_to_rest(&mut self) -> Result<(), String> {
        let mut quiet = 0;
        for _ in 0..REST_MAX {
            let before = self.counts.entries;
            for _ in 0..50 {
                let entries = self.counts.entries;
                self.lead_all()?;
                if self.counts.entries == entries {
                    break;
                }
            }
            for id in self.agents.keys().cloned().collect::<Vec<_>>() {
                self.work(&id, true)?;
            }
            self.pass(1);
            quiet = if self.counts.entries == before { quiet + 1 } else { 0 };
            if quiet > QUIET {
                return self.same_everywhere();
            }
        }
        Err(format!("no rest after {REST_MAX} s:\n{}", self.tasks()))
    }

    /// Applies an entry on both managers, and checks the laws.
    fn write(&mut self, changes: Vec<Change>) -> Result<Result<(), Refused>, String> {
        if changes.is_empty() {
            return Ok(Ok(()));
        }
        self.counts.entries += 1;
        self.last.push_back(format!("{} {}", self.leader_time(), show(&changes)));
        if self.last.len() > ENTRIES_TOLD {
            self.last.pop_front();
        }
        let index = self.tables.version.0 + 1;
        let entry = Transaction::after(&self.tables, self.leader_time(), changes.into());
        let (tables, outcome) = apply(&self.tables, index, &entry);
        let before = std::mem::replace(&mut self.tables, tables);
        bugs::after_apply(self.bug, &mut self.tables, &entry);
        let stored = document::encode(&bugs::stored(self.bug, entry));
        let entry: Transaction =
            document::decode("entry", &stored).map_err(|error| error.to_string())?;
        (self.replica, _) = apply(&self.replica, index, &entry);
        self.note_lost();
        laws::always(&before, &self.tables, &self.lost)
            .and_then(|()| {
                entry.changes.iter().try_for_each(|it| self.volumes.check(it, &self.tables))
            })
            .map_err(|law| format!("{law}\n{}", self.tasks()))?;
        if self.counts.entries.is_multiple_of(16) {
            self.same_everywhere()?;
        }
        Ok(outcome)
    }

    fn world(&self) -> World {
        let mut world = World::given("");
        (world.tables, world.now) = (self.tables.clone(), self.leader_time());
        world
    }

    fn note_lost(&mut self) {
        let down = |node: &&Arc<Node>| node.status.state == NodeState::Down;
        for node in self.tables.nodes.values().filter(down) {
            self.lost.extend(self.tables.tasks.on(&node.id).map(|task| task.id.clone()));
        }
    }

    /// Returns the present tasks and the last entries, as text.
    fn tasks(&self) -> String {
        let entries: String = self.last.iter().map(String::as_str).collect();
        format!("{}\n{entries}", self.world().tasks())
    }
}

#[test]
fn everything_comes_to_rest_as_it_was_asked_for_after_any_faults() {
    let (mut seeds, mut sum) = (0_u64, RunCounts::default());
    let broken = Seeds::asked(SEEDS).first_broken(
        |seed| run(seed, None),
        |counts| {
            seeds += 1;
            sum.entries += counts.entries;
            sum.faults += counts.faults;
            sum.seconds += counts.seconds;
            if seeds.is_multiple_of(10_000) {
                println!("{seeds} seeds, {} h", sum.seconds / 3600);
            }
        },
    );
    let RunCounts { entries, faults, seconds } = sum;
    println!("{seeds} seeds: {} h, {faults} faults, {entries} entries", seconds / 3600);
    if let Some((seed, story)) = broken {
        panic!("SEED={seed}: {story}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let end = |seed| {
        let mut simulation = Simulation::new(seed, None);
        (0..EVENTS).for_each(|_| simulation.event().unwrap());
        (simulation.counts, document::encode(&simulation.tables))
    };
    assert_eq!(end(1), end(1));
    assert_ne!(end(1), end(2));
}

mod slow {
    use super::*;

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    fn every_bug_that_is_put_in_on_purpose_is_found() {
        for bug in Bug::ALL {
            let found =
                (0..SEEDS).find_map(|seed| run(seed, Some(bug)).err().map(|law| (seed, law)));
            let (seed, law) = found.unwrap_or_else(|| panic!("{bug:?} is not found"));
            println!("{bug:?}: seed {seed}: {}", law.lines().next().unwrap_or_default());
        }
    }
}
