//! Simulation of whole managers on hosts: real Raft, real files and real calls, in virtual time and from a seed.
//!
//! ```text
//!   world ── one tick each ──► host: runtime with its own clock ─► Manager ─► files in memory
//!     └────── each tick ─────► network: what is on its way arrives, or does not
//! ```
//!
//! After a phase with faults comes a phase without, in which all managers must work again. The same seed gives the same
//! run: `SEED=7 cargo test --release -p swarmnet-manager --lib simulated_hosts::one_run`.
//!
//! Only connections, disk threads and random numbers are replaced.

mod bugs;
mod clients;
mod cluster;
mod entropy;
mod faults;
mod host;
mod laws;
mod network;

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::StdRng;

use bugs::Bug;
use clients::{Client, History};
use cluster::Identities;
use faults::RunCounts;
use host::Host;
use laws::TableLaws;
use network::Network;

use crate::simulation::seeds::Seeds;

/// Time step of all hosts, and shortest duration of a message.
const TICK: Duration = Duration::from_millis(TICK_MS);
const TICK_MS: u64 = 5;
const HOSTS: usize = 3;
/// Longest time without a leader after a single fault.
const OUTAGE_MAX: Duration = Duration::from_secs(5);
/// Seeds of an ordinary test run.
const SEEDS: u64 = 60;
const ONE_RUN: &str = "simulated_hosts::one_run";
/// Prefix of the output line with a run's counts.
const SEEN: &str = "seen: ";

struct World {
    rng: StdRng,
    /// Milliseconds since the start.
    now: Arc<AtomicU64>,
    network: Network,
    hosts: Vec<Host>,
    has_lost_log: bool,
    history: Arc<Mutex<History>>,
    laws: TableLaws,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        entropy::seed(seed);
        let (network, identities) = (Network::new(seed), Arc::new(Identities::new()));
        let (now, history) = (Arc::default(), Arc::default());
        let host = |id| {
            let client = Client::new(id, seed, &history, bug);
            Host::new(id, (&network, &identities, &now), client, bug)
        };
        let hosts = (1..=HOSTS).map(host).collect();
        let rng = StdRng::seed_from_u64(seed);
        let (has_lost_log, laws) = (false, TableLaws::default());
        Self { rng, now, network, hosts, has_lost_log, history, laws }
    }

    /// Runs all hosts for this time, and checks the laws.
    fn pass(&mut self, time: Duration) -> Result<(), String> {
        let end = self.elapsed() + time;
        while self.elapsed() < end {
            self.now.fetch_add(TICK_MS, Ordering::Relaxed);
            self.network.tick();
            self.hosts.iter_mut().for_each(Host::tick);
            self.laws.check(&self.hosts)?;
            self.history().refusal()?;
        }
        Ok(())
    }

    fn elapsed(&self) -> Duration {
        Duration::from_millis(self.now.load(Ordering::Relaxed))
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no holder of this lock panics")
    }
}

/// Runs a seed in a process of its own, because libraries have process-wide counters that determine the order of
/// tokio's tasks.
#[expect(clippy::disallowed_methods, reason = "a test that starts itself")]
fn run(seed: u64, bug: Option<Bug>) -> Result<RunCounts, String> {
    let mut process = Command::new(std::env::current_exe().expect("the test runs from a file"));
    process.args([ONE_RUN, "--exact", "--nocapture"]).env("SEED", seed.to_string());
    match bug {
        Some(bug) => process.env("BUG", format!("{bug:?}")),
        None => process.env_remove("BUG"),
    };
    let output = process.output().expect("a process can be started");
    let text = String::from_utf8_lossy(&output.stdout);
    let counts = text.lines().find_map(|line| Some(line.split_once(SEEN)?.1));
    counts.map_or_else(
        || Err(format!("{text}{}", String::from_utf8_lossy(&output.stderr))),
        |counts| serde_json::from_str(counts).expect("the run below has written it"),
    )
}

/// Single run, started by `run`, or by hand to repeat a seed.
#[test]
fn one_run() {
    let said = |name| std::env::var(name).ok();
    let seed = said("SEED").map_or(0, |text| text.parse().expect("SEED is a number"));
    let bug = said("BUG").map(|name| Bug::named(&name).expect("BUG is one of `Bug`"));
    // The standard library keeps random values per thread, so each run needs a new thread.
    let seen =
        std::thread::spawn(move || faults::run(seed, bug)).join().expect("no manager panics");
    println!("{SEEN}{}", serde_json::to_string(&seen).expect("it has no keys but text"));
    if let Err(story) = seen {
        assert!(bug.is_some(), "SEED={seed}: {story}");
    }
}

#[test]
fn managers_lose_nothing_and_work_again_after_any_faults() {
    let mut sum = RunCounts::default();
    let broken = Seeds::asked(SEEDS).first_broken(|seed| run(seed, None), |seen| sum.add(seen));
    println!("{} h, {} faults, {} calls", sum.seconds / 3600, sum.faults, sum.calls);
    if let Some((seed, story)) = broken {
        panic!("SEED={seed}: {story}");
    }
}

/// Runs `work` when the managers have a leader, on a new thread as in [`one_run`].
fn with_leader<T: Send + 'static>(
    seed: u64,
    work: impl FnOnce(&mut World) -> T + Send + 'static,
) -> T {
    let run = move || {
        let mut world = World::new(seed, None);
        world.hosts.iter_mut().for_each(Host::start);
        world.pass(Duration::from_secs(3)).unwrap();
        work(&mut world)
    };
    std::thread::spawn(run).join().unwrap()
}

/// Fault of the host with this index.
type Fault = fn(&mut World, usize);

/// Returns for how long all calls failed after a fault of the leader.
fn outage(seed: u64, fault: Fault) -> Duration {
    with_leader(seed, move |world| {
        // On a slow network, managers open more connections.
        world.network.set_quality(0, 60);
        world.pass(Duration::from_secs(3)).unwrap();
        world.network.heal();
        world.pass(Duration::from_secs(1)).unwrap();
        let leader = world.leader().expect("somebody leads");
        fault(world, leader);
        // Messages sent before the fault may still arrive.
        world.pass(Duration::from_millis(100)).unwrap();
        let (began, from) = (world.elapsed(), world.history().now());
        while world.history().served_since(from).is_empty() && world.elapsed() < began + OUTAGE_MAX
        {
            world.pass(TICK).unwrap();
        }
        world.elapsed() - began
    })
}

#[test]
fn elections_back_off_while_all_disks_stall() {
    with_leader(1, |world| {
        let term = |world: &World| world.hosts[0].manager().as_ref().unwrap().metrics().elections;
        let before = term(world);
        for (hangs, seconds) in [(true, 10), (false, 5)] {
            world.hosts.iter().for_each(|host| host.disk.hangs.store(hangs, Ordering::Relaxed));
            world.pass(Duration::from_secs(seconds)).unwrap();
        }
        world.everything_works().unwrap();
        assert!(term(world) - before <= 10, "from term {before} to {}", term(world));
    });
}

/// A machine is restored from an older image: the leader sends again the entries that the manager had confirmed.
#[test]
fn a_manager_whose_disk_was_set_back_gets_what_it_lacks() {
    with_leader(1, |world| {
        let follower = (world.leader().expect("somebody leads") + 1) % HOSTS;
        Bug::LosesWhatItWrote.note(world.hosts[follower].state_dir());
        world.pass(Duration::from_secs(3)).unwrap();
        world.hosts[follower].kill();
        Bug::LosesWhatItWrote.spoil(world.hosts[follower].state_dir());
        world.hosts[follower].start();
        world.pass(Duration::from_secs(3)).unwrap();
        world.everything_works().unwrap();
    });
}

/// The followers have each entry before the leader's own disk has it.
#[test]
fn managers_follow_a_leader_whose_disk_is_the_slowest() {
    with_leader(1, |world| {
        let leader = world.leader().expect("somebody leads");
        world.hosts[leader].disk.takes.store(200, Ordering::Relaxed);
        let version = |host: &Host| host.manager().as_ref().unwrap().store().snapshot().version;
        for _ in 0..10 {
            let before: Vec<_> = world.hosts.iter().map(version).collect();
            world.pass(Duration::from_secs(1)).unwrap();
            let after: Vec<_> = world.hosts.iter().map(version).collect();
            assert!(before.iter().zip(&after).all(|(old, new)| new > old), "{before:?} {after:?}");
        }
        assert_eq!(world.leader(), Some(leader));
    });
}

/// The followers are a majority without that disk, so the leader could go on until its queue is full.
#[test]
fn a_leader_whose_disk_hangs_gives_way() {
    with_leader(1, |world| {
        let leader = world.leader().expect("somebody leads");
        world.hosts[leader].disk.hangs.store(true, Ordering::Relaxed);
        world.pass(OUTAGE_MAX).unwrap();
        assert!(world.leader().is_some_and(|successor| successor != leader));
        world.hosts[leader].disk.hangs.store(false, Ordering::Relaxed);
        world.pass(OUTAGE_MAX).unwrap();
        world.everything_works().unwrap();
    });
}

#[test]
fn a_leader_whose_write_fails_ends_its_raft_and_says_why() {
    with_leader(1, |world| {
        let leader = world.leader().expect("somebody leads");
        let manager = world.hosts[leader].manager().clone().unwrap();
        world.hosts[leader].disk.is_full.store(true, Ordering::Relaxed);
        world.pass(Duration::from_millis(500)).unwrap();
        let failure = manager.failure().expect("Raft has ended").to_string();
        assert!(failure.contains("the journal of the Raft log"), "{failure}");
        drop(manager);
        world.hosts[leader].disk.is_full.store(false, Ordering::Relaxed);
        world.pass(OUTAGE_MAX).unwrap();
        world.everything_works().unwrap();
    });
}

/// The followers have committed entries that the leader's snapshot holds and its log on disk lacks.
#[test]
fn a_leader_whose_snapshot_is_ahead_of_its_log_starts_again() {
    with_leader(1, |world| {
        let leader = world.leader().expect("somebody leads");
        let version = |host: &Host| host.manager().as_ref().unwrap().store().snapshot().version;
        world.hosts[leader].disk.hangs.store(true, Ordering::Relaxed);
        world.pass(Duration::from_millis(100)).unwrap();
        let before = version(&world.hosts[leader]);
        world.pass(Duration::from_millis(600)).unwrap();
        let applied = version(&world.hosts[leader]);
        assert!(applied > before, "entries are applied without this disk");
        world.hosts[leader].compact();
        world.pass(Duration::from_millis(100)).unwrap();
        assert!(world.hosts[leader].state_dir().join("raft/snapshot").exists());
        world.hosts[leader].kill();
        world.hosts[leader].disk.hangs.store(false, Ordering::Relaxed);
        world.hosts[leader].start();
        world.pass(OUTAGE_MAX).unwrap();
        world.everything_works().unwrap();
    });
}

/// Heartbeats must renew the leader's lease while its entries wait for the followers' disks.
#[test]
fn a_leader_stays_while_its_followers_need_over_a_second_for_a_write() {
    with_leader(1, |world| {
        let leader = world.leader().expect("somebody leads");
        for follower in (0..HOSTS).filter(|host| *host != leader) {
            world.hosts[follower].disk.takes.store(1_400, Ordering::Relaxed);
        }
        let end = world.elapsed() + Duration::from_secs(20);
        while world.elapsed() < end {
            world.pass(TICK).unwrap();
            assert_eq!(world.leader(), Some(leader), "after {:?}", world.elapsed());
        }
    });
}

mod slow {
    use super::*;

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    fn a_leader_that_is_lost_is_replaced_soon() {
        let faults: [(&str, Fault); 5] = [
            ("killed", |world, leader| world.hosts[leader].kill()),
            ("paused", |world, leader| world.hosts[leader].paused = true),
            ("cut off", |world, leader| world.cut_off(leader)),
            ("not heard", |world, leader| world.cut_outgoing(leader)),
            ("deaf", |world, leader| world.cut_incoming(leader)),
        ];
        for (name, fault) in faults {
            let mut took: Vec<_> = (0..10).map(|seed| outage(seed, fault)).collect();
            took.sort();
            println!("leader {name}: {:?} to {:?}, median {:?}", took[0], took[9], took[5]);
            assert!(took[9] < OUTAGE_MAX, "a leader that is {name} is not replaced");
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    fn the_same_seed_gives_the_same_run() {
        let first = run(1, None);
        assert_eq!(first, run(1, None));
        assert_ne!(first, run(2, None));
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    fn every_bug_that_is_put_in_on_purpose_is_found() {
        for bug in Bug::ALL {
            let found = Seeds::first(10 * SEEDS).first_broken(|seed| run(seed, Some(bug)), |_| {});
            let (seed, story) = found.unwrap_or_else(|| panic!("{bug:?} is not found"));
            println!("{bug:?}: seed {seed}: {}", story.lines().next().unwrap_or_default());
        }
    }
}
