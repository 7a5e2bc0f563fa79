//! One change of an endpoint until all nodes of a swarm have it: 3 and 50 hosts, each with a real
//! daemon and without a Docker Engine, so that the machine has room for them.
//!
//! A node has a change when its kernel map says where the address is (or nothing any more), and when a
//! container there is answered by name accordingly. On few CPUs the time says more about the machine than
//! about a swarm, so the CPU time of the leader and of one agent is given, too.

mod callgrind;
pub(crate) mod cost;
mod desk;
mod node;
mod swarm;

use std::time::Duration;

use crate::figures::Samples;
use crate::report::{Row, Unit};
use node::Node;
use swarm::Swarm;

const FEW: usize = 3;
const MANY: usize = 50;
const ROUNDS: usize = 10;
/// Changes of a round; half of them come, half leave.
const CHANGES: usize = 24;
const CPU_ROUNDS: usize = 3;

pub(crate) fn measure() -> Vec<Row> {
    [FEW, MANY].into_iter().flat_map(rows).collect()
}

fn rows(nodes: usize) -> [Row; 4] {
    let mut swarm = Swarm::form(&format!("fan{nodes}"), nodes, None);
    // The first changes warm up.
    let times: Vec<_> = (0..(ROUNDS + 1) * CHANGES).map(|_| swarm.watched_change()).collect();
    let (times, ms) = (&times[CHANGES..], |time: Duration| time.as_secs_f64() * 1e3);
    let requests = |times: &[(Duration, _)]| times.iter().map(|it| ms(it.0)).collect::<Samples>();
    let answers: Samples = times.iter().map(|it| ms(it.1)).collect();
    let cpu = [(); CPU_ROUNDS].map(|()| cost::cpu_ms_per_change(&mut swarm, cost::PACE));
    let memory: Samples = swarm.nodes.iter().map(Node::memory_mb).collect();
    let row = |name: &str, ours| {
        let name = format!("endpoint change on {nodes} nodes, {name}");
        Row::new(name, Unit::Milliseconds, ours, Samples::new())
    };
    let mut median = row("median", times.chunks(CHANGES).map(|it| requests(it).median()).collect());
    median.conditions = vec![
        format!("{} changes: a container comes to a network of all nodes, or leaves", times.len()),
        "from the request to the leader until map and DNS of the last node are right".to_owned(),
        format!("from the leader's answer on: median {:.1} ms", answers.median()),
        format!("resident memory of a daemon, least and most: {:.0?} MB", memory.spread()),
    ];
    [
        median,
        row("p99", Samples::of(requests(times).rank(0.99))),
        row("CPU of the leader", cpu.iter().map(|of_roles| of_roles[0]).collect()),
        row("CPU of one agent", cpu.iter().map(|of_roles| of_roles[1]).collect()),
    ]
}
