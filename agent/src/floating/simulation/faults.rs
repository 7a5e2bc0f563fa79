//! Combinations of cut links, stalls and slow hooks: if a candidate can serve, clients are served in time.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{CLOUD, LAN, Network, SECOND, Swarm};
use crate::floating::ticks::FAILED_AFTER;

/// Time in which clients must be served again, without that of the hook.
const GOAL: u64 = 2 * SECOND;

#[derive(Clone, Copy, Debug)]
enum Stall {
    None,
    /// The daemon of a host stands still, while its programs and its hook go on.
    Daemon(usize),
    /// A whole host stands still for so many ticks.
    Host(usize, u64),
}

#[derive(Debug)]
struct Fault {
    network: Network,
    hosts: usize,
    /// One bit for each direction between two hosts, and for each host with a task.
    cuts: u32,
    tasks: u32,
    stall: Stall,
    seed: u64,
}

fn directions(hosts: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..hosts)
        .flat_map(move |from| (0..hosts).filter(move |to| *to != from).map(move |to| (from, to)))
}

impl Fault {
    /// Returns the cuts with a random network, random tasks and a random stall.
    fn around(hosts: usize, cuts: u32, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let (hook, host) = (random.random_range(0..3 * SECOND), random.random_range(0..hosts));
        let network = match random.random_range(0..4) {
            kind @ 0..2 => Network::Lan { shares_cuts: kind == 0 },
            kind => Network::Cloud { hook, passes_ping: kind == 2 },
        };
        let stalls = [
            Stall::None,
            Stall::Daemon(host),
            Stall::Host(host, random.random_range(1..2 * SECOND)),
        ];
        let (stall, tasks) =
            (stalls[random.random_range(0..3)], random.random_range(1..1 << hosts));
        Self { network, hosts, cuts, tasks, stall, seed }
    }

    fn happen(&self) -> Swarm {
        let (mut swarm, _) = Swarm::settled(self.network, self.hosts, self.seed);
        (0..self.hosts).for_each(|it| swarm.hosts[it].has_task = self.tasks >> it & 1 == 1);
        swarm.cuts = directions(self.hosts)
            .zip(0..)
            .filter(|(_, bit)| self.cuts >> bit & 1 == 1)
            .map(|it| it.0)
            .collect();
        match self.stall {
            Stall::None => {}
            Stall::Daemon(host) => swarm.hosts[host].has_daemon = false,
            Stall::Host(host, ticks) => {
                swarm.hosts[host].is_on = false;
                swarm.holders_after(ticks);
                swarm.hosts[host].is_on = true;
            }
        }
        swarm
    }

    /// Returns the promise that the election breaks, if any.
    fn verdict(&self) -> Option<&'static str> {
        let mut swarm = self.happen();
        let is_possible = (0..self.hosts).any(|it| self.can_take(&swarm, it));
        // Until its paths have timed out, no node knows that it is isolated.
        swarm.holders_after(FAILED_AFTER);
        let runs = Vec::from_iter(swarm.hosts.iter().map(|it| it.hook_runs));
        swarm.holders_after(GOAL + swarm.hook_time() - FAILED_AFTER);
        swarm.moves = 0;
        for _ in 0..4 * SECOND + 2 * swarm.hook_time() {
            if is_possible && !swarm.is_served() {
                return Some("clients are not served");
            }
            swarm.holders_after(1);
        }
        // A majority counts without a host that has stood still for a second.
        let has_counted_all = !matches!(self.stall, Stall::Host(..));
        let has_run =
            |it: usize| self.peers(&swarm, it) == 0 && swarm.hosts[it].hook_runs > runs[it];
        if has_counted_all && (0..self.hosts).any(has_run) {
            return Some("an isolated node runs its hook");
        }
        let (holders, moves) = (swarm.holders_after(0), swarm.moves);
        let running = holders.iter().filter(|it| swarm.hosts[**it].has_daemon);
        if running.count() > 1 && self.is_connected(&swarm) {
            return Some("connected nodes have several holders");
        }
        // Each holder of a partition may repeat its hook once. In a subnet, clients follow the last announcement.
        let is_steady = swarm.holders_after(7 * SECOND) == holders;
        let has_one_route = self.is_cloud() || holders.len() < 2;
        let flaps = has_one_route && (swarm.moves > moves || moves as usize > holders.len());
        (!is_steady || flaps).then_some("the address flaps")
    }

    fn is_cloud(&self) -> bool {
        matches!(self.network, Network::Cloud { .. })
    }

    fn peers(&self, swarm: &Swarm, host: usize) -> usize {
        (0..self.hosts).filter(|it| *it != host && swarm.are_linked(host, *it)).count()
    }

    /// True if a host can serve, and can know that it should.
    fn can_take(&self, swarm: &Swarm, host: usize) -> bool {
        let peers = self.peers(swarm, host);
        // For a minority, a holder that answers only in the subnet looks the same with and without its daemon.
        let is_deceived = matches!(self.stall, Stall::Daemon(it) if swarm.holds(it))
            && self.network == Network::Lan { shares_cuts: false }
            && 2 * (peers + 1) <= self.hosts;
        let is_isolated = self.is_cloud() && peers == 0;
        swarm.hosts[host].has_daemon && swarm.can_serve(host) && !is_isolated && !is_deceived
    }

    /// True if working links join all running daemons.
    fn is_connected(&self, swarm: &Swarm) -> bool {
        let running = Vec::from_iter((0..self.hosts).filter(|it| swarm.hosts[*it].has_daemon));
        let mut joined = vec![running[0]];
        while let Some(next) = running.iter().find(|it| {
            !joined.contains(it) && joined.iter().any(|known| swarm.are_linked(*known, **it))
        }) {
            joined.push(*next);
        }
        joined.len() == running.len()
    }
}

fn assert_all_hold(faults: impl Iterator<Item = Fault>) {
    let verdicts = Vec::from_iter(
        faults.map(|fault| fault.verdict().map(|broken| format!("{broken}: {fault:?}"))),
    );
    let broken = Vec::from_iter(verdicts.iter().flatten().cloned());
    assert!(
        broken.is_empty(),
        "{} of {}:\n{}",
        broken.len(),
        verdicts.len(),
        broken[..broken.len().min(10)].join("\n")
    );
}

fn combinations(hosts: usize) -> u32 {
    1 << (hosts * (hosts - 1))
}

/// Returns each combination of working and broken pairs; a pair is cut in one or both directions at random.
fn broken_pairs(hosts: usize, round: u64) -> impl Iterator<Item = Fault> {
    let bit = move |direction| 1 << directions(hosts).position(|it| it == direction).unwrap();
    (0..1_u64 << (hosts * (hosts - 1) / 2)).map(move |pairs| {
        let seed = round << 32 | pairs;
        let mut random = StdRng::seed_from_u64(!seed);
        let broken = directions(hosts)
            .filter(|(from, to)| from < to)
            .zip(0..)
            .filter(|(_, at)| pairs >> at & 1 == 1);
        let cuts = broken.map(|((a, b), _)| {
            [bit((a, b)), bit((b, a)), bit((a, b)) | bit((b, a))][random.random_range(0..3)]
        });
        Fault::around(hosts, cuts.sum(), seed)
    })
}

#[test]
fn three_nodes_serve_with_every_combination_of_cuts() {
    assert_all_hold((0..combinations(3)).flat_map(|cuts| {
        (0..4).map(move |round| Fault::around(3, cuts, round << 32 | u64::from(cuts)))
    }));
}

#[test]
fn four_nodes_serve_with_every_combination_of_broken_pairs() {
    assert_all_hold(broken_pairs(4, 0));
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow without optimization; run by make test-full"]
    fn exhaustively_three_nodes_serve_with_every_combination_of_cuts_tasks_and_stalls() {
        let stalls = || {
            (0..3)
                .flat_map(|host| {
                    [Stall::Daemon(host), Stall::Host(host, 7), Stall::Host(host, SECOND)]
                })
                .chain([Stall::None])
        };
        let slow = Network::Cloud { hook: 3 * SECOND, passes_ping: false };
        for network in [LAN, Network::Lan { shares_cuts: false }, CLOUD, slow] {
            let faults = |(cuts, tasks)| {
                stalls().map(move |stall| Fault {
                    network,
                    hosts: 3,
                    cuts,
                    tasks,
                    stall,
                    seed: cuts.into(),
                })
            };
            assert_all_hold(
                (0..combinations(3))
                    .flat_map(|cuts| (1..8).map(move |tasks| (cuts, tasks)))
                    .flat_map(faults),
            );
        }
    }

    #[test]
    #[ignore = "slow without optimization; run by make test-full"]
    fn exhaustively_four_nodes_serve_with_every_combination_of_cuts() {
        assert_all_hold((0..combinations(4)).map(|cuts| Fault::around(4, cuts, cuts.into())));
    }

    /// With `HOURS`, as in `make soak`, all million combinations of directions are tried.
    #[test]
    #[ignore = "slow without optimization; run by make test-full"]
    fn exhaustively_five_nodes_serve_with_every_combination_of_broken_pairs() {
        assert_all_hold((0..4).flat_map(|round| broken_pairs(5, round)));
        if std::env::var_os("HOURS").is_some() {
            assert_all_hold((0..combinations(5)).map(|cuts| Fault::around(5, cuts, cuts.into())));
        }
    }
}
