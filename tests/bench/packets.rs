//! Nanoseconds of each BPF program on each path, against those of the last release.
//!
//! The kernel times the programs while real traffic passes them, so encapsulation and the helpers
//! count, and so does the kernel's own reading of the clock. A round has the least of its turns, which
//! leaves out the interruptions of a busy machine.

use std::collections::BTreeMap;

use swarmnet_ebpf::run_time::{RunTime, RunTimeStatistics};
use swarmnet_tests::harness::lab::Lab;

use crate::figures::Samples;
use crate::own_lab::{OwnLab, PREVIOUS, versions};
use crate::path::{Path, Round};
use crate::report::{Row, Unit};
use crate::sockets::Load;
use crate::{overlay, published};

const ROUNDS: usize = 6;

/// Nanoseconds of a run, by program.
type Costs = BTreeMap<String, Samples>;

pub(crate) fn measure() -> Vec<Row> {
    let [ours, previous] = versions();
    let ours = OwnLab::swarm_of("bench-packets", &ours, &[]);
    let previous = OwnLab::swarm_of("bench-packets-peer", &previous, &[]);
    let statistics = RunTimeStatistics::enable().unwrap();
    let mut rows = Vec::new();
    for ((ours, load), (peer, _)) in paths(&ours).into_iter().zip(paths(&previous)) {
        let name = format!("{}, {}", ours.name, load.word());
        let [ours, peer, again] = costs(&statistics, &[ours, peer.clone(), peer], load);
        let row = |program: &str, ours: &Samples, peer: Option<&Samples>| {
            let peer = peer.cloned().unwrap_or_default();
            Row::new(format!("{name}: {program}"), Unit::Nanoseconds, ours.clone(), peer)
        };
        rows.extend(ours.iter().map(|(program, ns)| row(program, ns, peer.get(program))));
        let (program, ns) = peer.first_key_value().expect("each path has a program");
        let control = row(&format!("{program} of {PREVIOUS} / itself"), ns, again.get(program));
        rows.push(control.into_control());
    }
    rows
}

fn paths(lab: &Lab) -> [(Path<'_>, Load); 7] {
    let tasks = Path { name: "overlay", ..overlay::tasks(lab) };
    let ipv6 = tasks.to("overlay by IPv6", &overlay::twin(&tasks.address.to_string()));
    let vip = tasks.to("VIP", &lab.vip("right"));
    let [remote, local] = published::through_mesh(lab);
    let host = Path::between_hosts("host", lab);
    let (requests, connections) = (Load::Requests, Load::Connections);
    [
        (tasks, requests),
        (ipv6, requests),
        (vip, connections),
        (remote.clone(), requests),
        (remote, connections),
        (local, requests),
        (host, connections),
    ]
}

fn costs(statistics: &RunTimeStatistics, paths: &[Path<'_>; 3], load: Load) -> [Costs; 3] {
    let mut all = <[Costs; 3]>::default();
    for _ in 0..ROUNDS {
        let (mut round, mut turns) = (Round::start(paths, load), <[Costs; 3]>::default());
        let mut before = statistics.read();
        for path in round.order() {
            let transactions = round.turn(path).count;
            let after = statistics.read();
            for (program, now) in &after {
                let RunTime { runs, time } = now.since(before.get(program));
                // Daemons and engines send a few packets, too.
                if f64::from(runs) * 2.0 > transactions {
                    let ns = time.as_secs_f64() * 1e9 / f64::from(runs);
                    turns[path].entry(program.clone()).or_default().push(ns);
                }
            }
            before = after;
        }
        round.end();
        for (costs, turns) in all.iter_mut().zip(turns) {
            // A program of the path runs in nearly every turn.
            for (program, ns) in turns.iter().filter(|(_, ns)| ns.all().len() * 2 > load.turns()) {
                costs.entry(program.clone()).or_default().push(ns.spread().0);
            }
        }
    }
    all
}
