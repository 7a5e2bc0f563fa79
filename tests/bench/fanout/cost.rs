//! Work of the leader and of one agent for a change of an endpoint, against that of the last release.

use std::time::Duration;

use super::callgrind::{Callgrind, Counts};
use super::swarm::{AGENT, LEADER, Swarm};
use crate::figures::Samples;
use crate::own_lab::versions;
use crate::report::{Row, Unit};

const NODES: usize = 3;
const ROUNDS: usize = 12;
/// Changes of a round.
const CHANGES: u32 = 50;
/// Time between two changes: each finds the daemons asleep.
pub(super) const PACE: Duration = Duration::from_millis(20);
/// The same under callgrind, where a daemon needs twenty times as long.
const SLOW_PACE: Duration = Duration::from_millis(60);
const SLOW_ROUNDS: usize = 6;
/// Name in a row, and host.
const ROLES: [(&str, &str); 2] = [("leader", LEADER), ("agent", AGENT)];

pub(crate) fn cpu() -> Vec<Row> {
    let [ours, previous] = versions();
    let mut swarms = [("change", ours), ("change-peer", previous)]
        .map(|(name, program)| Swarm::form(name, NODES, Some(&program)));
    let mut used = <[[Samples; 2]; 2]>::default();
    for round in 0..=ROUNDS {
        for (swarm, used) in swarms.iter_mut().zip(&mut used) {
            let of_roles = cpu_ms_per_change(swarm, PACE);
            // The first round warms up.
            used.iter_mut().zip(of_roles).filter(|_| round > 0).for_each(|(all, ms)| all.push(ms));
        }
    }
    let [ours, peer] = &used;
    [0, 1]
        .map(|role| {
            let name = format!("CPU of the {}", ROLES[role].0);
            Row::new(name, Unit::Milliseconds, ours[role].clone(), peer[role].clone())
        })
        .into()
}

/// Makes a round of changes; returns the CPU time of the hosts of [`ROLES`] for each.
pub(super) fn cpu_ms_per_change(swarm: &mut Swarm, pace: Duration) -> [f64; 2] {
    let before = ROLES.map(|(_, host)| swarm.cpu_of(host));
    swarm.paced_changes(CHANGES, pace);
    [0, 1]
        .map(|role| (swarm.cpu_of(ROLES[role].1) - before[role]) / CHANGES)
        .map(|used| used.as_secs_f64() * 1e3)
}

pub(crate) fn counted() -> Vec<Row> {
    let [ours, previous] = versions();
    let found = [("counted", ours), ("counted-peer", previous)]
        .map(|(name, program)| counts(name, &Callgrind::around(&program, name)));
    let rows = |what: &str, count: fn(&Counts) -> f64| {
        [0, 1].map(|role| {
            let of_round = |counts: &[Counts; 2]| count(&counts[role]) / f64::from(CHANGES);
            let [ours, peer] = found.each_ref().map(|all| all.iter().map(of_round).collect());
            Row::new(format!("{what} of the {}", ROLES[role].0), Unit::Count, ours, peer)
        })
    };
    let all = [
        rows("instructions", |it| it.instructions),
        rows("system calls", |it| it.system_calls),
        rows("allocations", |it| it.allocations),
    ];
    all.into_iter().flatten().collect()
}

/// Returns the work of the daemons of [`ROLES`] in each round.
fn counts(name: &str, callgrind: &Callgrind) -> Vec<[Counts; 2]> {
    let mut swarm = Swarm::form(name, NODES, Some(&callgrind.program()));
    let daemons = ROLES.map(|(_, host)| (host, swarm.daemon_pid(host)));
    let command = |swarm: &Swarm, command| {
        daemons.iter().for_each(|(host, pid)| callgrind.command(&swarm.lab, host, *pid, command));
    };
    command(&swarm, "instrumentation on");
    // Callgrind translates all code at its first use.
    for _ in 0..CHANGES {
        swarm.watched_change();
    }
    command(&swarm, "dump");
    let round = |dump| {
        swarm.paced_changes(CHANGES, SLOW_PACE);
        command(&swarm, "dump");
        let counts = daemons.map(|(_, pid)| callgrind.counts(pid, dump));
        // A manager that falls behind merges changes, and each would then seem cheaper.
        for Counts { messages, .. } in counts {
            assert!(
                messages >= f64::from(CHANGES),
                "{name}: {CHANGES} changes came in {messages} messages; raise SLOW_PACE"
            );
        }
        counts
    };
    (2..2 + SLOW_ROUNDS).map(round).collect()
}
