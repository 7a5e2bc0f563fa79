//! A Docker swarm and a swarmnet swarm that take each step together.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use swarmnet_tests::harness::engine::Engine;

use super::facts::Facts;
use super::known::KnownDifferences;
use super::swarm::Swarm;
use crate::lab::{Lab, until, within};

/// Longest time in which the swarms may differ after a step: both converge in the background.
const CONVERGENCE: Duration = Duration::from_secs(30);
/// End of the error of an engine that has given up waiting for an overlay, as it may on a busy machine.
const ATTACH_TIMEOUT: &str = "check manager logs: context deadline exceeded";
/// Options of a service that needs no IPVS and no registry, and ends at once.
pub(super) const CREATE: &str =
    "docker service create --detach --no-resolve-image --endpoint-mode dnsrr --stop-signal KILL";
/// Image and command of a container that serves its `/etc` at port 8080.
pub(super) const SERVER: &str = "busybox httpd -f -p 8080 -h /etc";

/// Image store of the engines in both swarms.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ImageStore {
    /// The lab's default for the engine.
    Usual,
    /// For sequences that restart or update tasks. Docker's agent cancels the creation of a container when its task
    /// is told to start. With containerd's store, it takes the resulting error for a failure and rejects the task.
    Classic,
}

pub(super) struct Pair {
    /// Docker's swarm, then ours.
    pub(super) swarms: [Swarm; 2],
    pub(super) random: StdRng,
    known: KnownDifferences,
    /// Steps of the present sequence.
    steps: Vec<String>,
    sequences: usize,
    facts: usize,
    listed: BTreeSet<String>,
    /// Differences that the list lacks, each with the steps that first led there.
    unlisted: BTreeMap<String, String>,
}

impl Pair {
    /// Runs the sequences; fails if a difference is not listed.
    pub(super) fn judge(engine: Engine, name: &str, store: ImageStore, sequences: fn(&mut Self)) {
        let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
        let start = |(letter, options): (char, &[&str])| {
            let mut options = options.to_vec();
            if store == ImageStore::Classic {
                options.extend(["--image-store", "classic"]);
            }
            Swarm(Lab::on_engine(engine, &format!("diff-{letter}{name}"), &options))
        };
        let mut pair = Self {
            swarms: [('d', &["--docker-swarm", "--no-daemon"][..]), ('s', &["--swarm"])].map(start),
            random: StdRng::seed_from_u64(seed),
            known: KnownDifferences::read(),
            steps: Vec::new(),
            sequences: 0,
            facts: 0,
            listed: BTreeSet::new(),
            unlisted: BTreeMap::new(),
        };
        pair.prepare("docker network create -d overlay --attachable --subnet 10.77.1.0/24 front");
        pair.prepare("docker network create -d overlay --attachable --subnet 10.77.2.0/24 back");
        sequences(&mut pair);
        let Self { swarms, sequences, facts, listed, unlisted, .. } = pair;
        println!("{name}, seed {seed}: {sequences} sequences, {facts} facts, listed: {listed:?}");
        let mut lines = Vec::new();
        for (difference, steps) in unlisted {
            lines.push(difference);
            if !steps.is_empty() {
                lines.push(format!("    after {steps}"));
            }
        }
        assert!(lines.is_empty(), "differences (Docker → swarmnet):\n{}", lines.join("\n"));
        swarms.iter().for_each(|swarm| swarm.0.stop());
    }

    pub(super) fn begin_sequence(&mut self) {
        self.steps.clear();
        self.sequences += 1;
    }

    /// Does the same on both swarms at once.
    pub(super) fn both<T: Send>(&self, work: impl Fn(&Swarm) -> T + Sync) -> [T; 2] {
        std::thread::scope(|scope| {
            let docker = scope.spawn(|| work(&self.swarms[0]));
            let ours = work(&self.swarms[1]);
            [docker.join().unwrap(), ours]
        })
    }

    /// Runs a shell line that must succeed on both swarms.
    pub(super) fn prepare(&self, line: &str) {
        for ran in self.both(|swarm| swarm.sh(line)) {
            assert!(ran.ok(), "{line}: {}", ran.text());
        }
    }

    /// Runs a shell line as a step; true if it succeeds on both swarms.
    pub(super) fn command(&mut self, line: &str) -> bool {
        self.step(line, |swarm| {
            let mut ran = swarm.sh(line);
            // A swarm refuses the update if the node has reported between the CLI's read and write.
            if line.starts_with("docker node update") && ran.stderr.contains("out of sequence") {
                ran = swarm.sh(line);
            }
            if ran.ok() { Ok(()) } else { Err(ran.stderr) }
        })
    }

    /// Takes a step that both swarms must accept, or both refuse; true if both accept it.
    pub(super) fn step(
        &mut self,
        what: &str,
        work: impl Fn(&Swarm) -> Result<(), String> + Sync,
    ) -> bool {
        self.steps.push(what.to_owned());
        let mut results = self.both(&work);
        // Only Docker's swarm gets a second try.
        if results[0].as_ref().is_err_and(|error| error.contains(ATTACH_TIMEOUT)) {
            results[0] = work(&self.swarms[0]);
        }
        let accepted = results.iter().filter(|result| result.is_ok()).count();
        if accepted == 1 {
            // The difference may be listed, and is then not shown when the caller fails.
            println!("only one swarm accepts `{what}` (Docker, swarmnet): {results:?}");
            let fact = |result: Result<(), String>| {
                Facts::default()
                    .text("answer", &result.err().unwrap_or_else(|| "accepted".to_owned()))
            };
            let [docker, ours] = results.map(fact);
            self.note(docker.differences(&ours));
        }
        accepted == 2
    }

    /// Waits for a state that Docker's swarm must reach. If ours does not, the next comparison shows it.
    pub(super) fn await_state(&self, is_reached: impl Fn(&Swarm) -> bool + Sync) {
        let [docker, _] = self.both(|swarm| until(|| is_reached(swarm)));
        assert!(docker, "Docker Swarm does not reach the state after {:?}", self.steps);
    }

    /// Waits for Docker's swarm alone, where ours may end in another state.
    pub(super) fn await_docker(&self, is_reached: impl Fn(&Swarm) -> bool) {
        assert!(
            until(|| is_reached(&self.swarms[0])),
            "Docker Swarm does not reach the state after {:?}",
            self.steps
        );
    }

    /// Compares the facts of both swarms, again and again while they have a new difference.
    pub(super) fn compare(&mut self, observe: impl Fn(&Swarm) -> Facts + Sync) {
        let (mut differences, mut facts) = (Vec::new(), 0);
        within(CONVERGENCE, || {
            let [docker, ours] = self.both(&observe);
            (differences, facts) = (docker.differences(&ours), docker.len());
            differences
                .iter()
                .all(|it| self.known.subject_of(it).is_some() || self.unlisted.contains_key(it))
        });
        assert!(facts > 0, "nothing to compare after {:?}", self.steps);
        self.facts += facts;
        self.note(differences);
    }

    /// Adds the results of sequences that have made their own comparisons.
    pub(super) fn record(&mut self, sequences: usize, facts: usize, differences: Vec<String>) {
        self.sequences += sequences;
        self.facts += facts;
        self.note(differences);
    }

    fn note(&mut self, differences: Vec<String>) {
        for difference in differences {
            if let Some(subject) = self.known.subject_of(&difference) {
                self.listed.insert(subject.to_owned());
            } else {
                self.unlisted.entry(difference).or_insert_with(|| self.steps.join("; "));
            }
        }
    }
}
