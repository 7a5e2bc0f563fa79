//! Elections of several nodes on a simulated network.

use std::net::Ipv4Addr;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

struct Host {
    election: Election,
    inbox: Vec<(NodeKey, State, Speaker)>,
    is_on: bool,
    has_daemon: bool,
    has_carrier: bool,
    is_drained: bool,
    /// Hosts on different sides do not reach each other.
    side: u8,
    hook_runs: u32,
}

struct Swarm {
    hosts: Vec<Host>,
    now: i64,
    loss: f64,
    is_in_use: bool,
    random: StdRng,
}

fn key(host: usize) -> NodeKey {
    Ipv4Addr::new(10, 0, 0, host.try_into().unwrap()).into()
}

fn boot(host: usize) -> Host {
    let election = Election::new(key(host), 7, State::default());
    Host {
        election,
        inbox: Vec::new(),
        is_on: true,
        has_daemon: true,
        has_carrier: true,
        is_drained: false,
        side: 0,
        hook_runs: 0,
    }
}

impl Swarm {
    fn new(hosts: usize, seed: u64) -> Self {
        Self {
            hosts: (0..hosts).map(boot).collect(),
            now: 0,
            loss: 0.0,
            is_in_use: false,
            random: StdRng::seed_from_u64(seed),
        }
    }

    /// Returns a swarm with its holder.
    fn settled(hosts: usize) -> (Self, usize) {
        let mut swarm = Self::new(hosts, 0);
        let holder = swarm.holder_after(2 * SECOND);
        (swarm, holder)
    }

    fn holders_after(&mut self, ticks: u64) -> Vec<usize> {
        let all = 0..self.hosts.len();
        for _ in 0..ticks {
            all.clone().for_each(|host| self.tick(host));
        }
        all.filter(|it| self.hosts[*it].is_on && self.hosts[*it].election.state.role.holds())
            .collect()
    }

    #[track_caller]
    fn holder_after(&mut self, ticks: u64) -> usize {
        let holders = self.holders_after(ticks);
        assert_eq!(holders.len(), 1, "{holders:?}");
        holders[0]
    }

    fn tick(&mut self, own: usize) {
        let standbys = (0..self.hosts.len())
            .filter(|it| *it != own && !self.hosts[*it].is_drained)
            .map(key)
            .collect();
        let host = &mut self.hosts[own];
        let inbox = std::mem::take(&mut host.inbox);
        if !host.is_on || !host.has_daemon {
            return;
        }
        self.now += 1;
        let candidacy = &Candidacy {
            may_hold: !host.is_drained,
            is_standby: !host.is_drained,
            standbys,
            interface: None,
        };
        let observed = Observed {
            candidacy,
            is_connected: host.has_carrier,
            is_answered: false,
            is_stopping: false,
            is_in_use: self.is_in_use,
            now: Timestamp(self.now),
        };
        inbox.into_iter().for_each(|(from, state, by)| host.election.hear(from, state, by));
        host.election.advance(&observed);
        if host.election.state.role == Role::Taking {
            host.hook_runs += 1;
            host.election.complete();
        }
        for action in host.election.actions(&observed) {
            let (Action::Heartbeat(to) | Action::Query(to)) = action else { continue };
            let other = usize::from(to.addr().octets()[3]);
            if action == Action::Heartbeat(to) {
                self.send(own, other, Speaker::Daemon);
            } else if self.passes(own, other) {
                self.send(other, own, Speaker::Programs);
            }
        }
    }

    fn passes(&mut self, from: usize, to: usize) -> bool {
        let ends = [&self.hosts[from], &self.hosts[to]];
        ends.iter().all(|it| it.is_on && it.has_carrier && it.side == ends[0].side)
            && !self.random.random_bool(self.loss)
    }

    fn send(&mut self, from: usize, to: usize, speaker: Speaker) {
        let state = self.hosts[from].election.state();
        if self.passes(from, to) {
            let state = if speaker == Speaker::Programs { state.lasting() } else { state };
            self.hosts[to].inbox.push((key(from), state, speaker));
        }
    }
}

#[test]
fn one_standby_takes_over_in_half_a_second_and_keeps_the_address() {
    for hosts in 2..=8 {
        let (mut swarm, first) = Swarm::settled(hosts);
        swarm.hosts[first].is_on = false;
        let second = swarm.holder_after(SECOND / 2);
        swarm.hosts[first] = boot(first);
        assert_eq!(swarm.holder_after(10 * SECOND), second);
        assert_eq!(swarm.hosts.iter().map(|it| it.hook_runs).sum::<u32>(), 1);
    }
}

#[test]
fn a_node_whose_switch_port_comes_up_slowly_takes_nothing() {
    for (hosts, offset) in [(2, 0), (2, 1), (3, 0), (3, 1)] {
        let (mut swarm, first) = Swarm::settled(hosts);
        let unplugged = (first + offset) % hosts;
        swarm.hosts[unplugged].has_carrier = false;
        let holder = swarm.holder_after(SECOND / 2);
        (swarm.hosts[unplugged].has_carrier, swarm.hosts[unplugged].side) = (true, 1);
        swarm.holders_after(30 * SECOND);
        swarm.hosts[unplugged].side = 0;
        assert_eq!(swarm.holder_after(SECOND), holder);
    }
}

#[test]
fn after_a_partition_the_larger_side_keeps_the_address_and_runs_its_hook_again() {
    for cut_off in 0..3 {
        let (mut swarm, _) = Swarm::settled(3);
        swarm.hosts[cut_off].side = 1;
        assert_eq!(swarm.holders_after(2 * SECOND).len(), 2);
        swarm.hosts[cut_off].side = 0;
        let holder = swarm.holder_after(SECOND);
        assert_ne!(holder, cut_off);
        assert_eq!(swarm.hosts[holder].hook_runs, 2);
    }
}

#[test]
fn a_drained_node_holds_the_address_until_another_one_has_it() {
    let (mut swarm, mut holder) = Swarm::settled(3);
    for is_last in [false, false, true] {
        swarm.hosts[holder].is_drained = true;
        (0..SECOND).for_each(|_| assert!(!swarm.holders_after(1).is_empty()));
        assert_eq!(std::mem::replace(&mut holder, swarm.holder_after(0)) == holder, is_last);
        assert!(swarm.hosts[holder].election.state.takeover.is_handover);
    }
}

#[test]
fn a_holder_outlives_packet_loss_and_for_a_minute_its_daemon() {
    let (mut swarm, holder) = Swarm::settled(3);
    swarm.loss = 0.1;
    assert_eq!(swarm.holder_after(600 * SECOND), holder);
    swarm.hosts[holder].has_daemon = false;
    assert_eq!(swarm.holder_after(59 * SECOND), holder);
    assert!(swarm.holders_after(2 * SECOND).iter().any(|it| *it != holder));
}

#[test]
fn the_address_of_a_foreign_host_is_taken_only_when_it_is_free() {
    let mut swarm = Swarm { is_in_use: true, ..Swarm::new(3, 0) };
    assert!(swarm.holders_after(10 * SECOND).is_empty());
    swarm.is_in_use = false;
    swarm.holder_after(2 * SECOND);
}

#[test]
fn two_seconds_after_any_faults_one_holder_remains() {
    for seed in 0..300 {
        let mut swarm = Swarm { loss: 0.3, ..Swarm::new(4, seed) };
        for _ in 0..30 {
            let index = swarm.random.random_range(0..4);
            let host = &mut swarm.hosts[index];
            match swarm.random.random_range(0..7) {
                0 => host.is_on = false,
                1 => host.has_daemon ^= true,
                2 => host.has_carrier ^= true,
                3 => host.is_drained ^= true,
                4 => host.side ^= 1,
                _ => *host = boot(index),
            }
            let ticks = swarm.random.random_range(0..30);
            swarm.holders_after(ticks);
        }
        (swarm.loss, swarm.hosts[0].is_drained) = (0.0, false);
        for host in &mut swarm.hosts {
            (host.is_on, host.has_daemon, host.has_carrier, host.side) = (true, true, true, 0);
        }
        let holders = swarm.holders_after(2 * SECOND);
        assert_eq!(holders, [swarm.holder_after(5 * SECOND)], "seed {seed}");
        assert!(!swarm.hosts[holders[0]].is_drained, "seed {seed}");
    }
}
