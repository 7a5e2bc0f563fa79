//! Instructions for a kilobyte of a stream, against Docker Swarm with IPVS. `emulated.rs` explains the counting.

use std::process::ExitCode;

use super::link::Link;
use super::swarm::{Kind, Stream, Swarm};
use super::traffic::Traffic;
use crate::emulated::{ROUNDS, SAMPLE, instructions, run_machine};
use crate::report::Row;
use crate::sockets::Load;

/// The word by which this program starts itself in the machine.
pub(crate) const GUEST: &str = "emulated-nics-guest";
/// With fast string instructions, Linux would copy by bytes, and QEMU would count an instruction for each byte.
const PROCESSOR: &str = "max,-erms,-fsrm,-la57";
const LINK: Link = Link::Whole;
const KILOBYTE: f64 = 1000.0;
/// Pairs of streams by name: ours, peer. The last pair is the control.
const PAIRS: [(&str, &str); 9] = [
    ("VXLAN overlay", "Docker overlay"),
    ("VXLAN VIP", "Docker VIP"),
    ("VXLAN mesh", "Docker mesh"),
    ("direct overlay", "Docker overlay"),
    ("direct VIP", "Docker VIP"),
    ("direct mesh", "Docker mesh"),
    ("direct overlay", "underlay"),
    ("direct mesh", "underlay"),
    ("underlay", "itself"),
];

pub(crate) fn measure() -> Vec<Row> {
    run_machine(GUEST, PROCESSOR)
}

pub(crate) fn guest() -> ExitCode {
    let swarms = [Kind::Vxlan, Kind::Direct, Kind::Docker].map(Swarm::start);
    let [_, direct, _] = &swarms;
    let mut streams: Vec<_> = swarms.iter().flat_map(Swarm::all_streams).collect();
    streams.extend([direct.underlay(), direct.underlay().itself()]);
    streams.iter().for_each(Stream::use_default_ports);
    let paths: Vec<_> = streams.iter().map(|stream| stream.path.clone()).collect();
    for load in [Load::Bulk, Load::Download] {
        println!("counting {}", load.word());
        swarms.iter().for_each(|swarm| swarm.connect(LINK, load));
        let mut traffic: Vec<_> =
            streams.iter().map(|stream| Traffic::watch(stream, LINK, load)).collect();
        for _ in 0..ROUNDS {
            let counts = instructions(&paths, load, &mut |round, index| {
                traffic[index].count_turn(round, index)
            });
            let per_kilobyte = |name: &str| {
                counts[paths.iter().position(|path| path.name == name).unwrap()] * KILOBYTE
            };
            for (ours, peer) in PAIRS {
                let name = format!("{}, {ours} / {peer}", load.word());
                println!("{SAMPLE}{name}\t{}\t{}", per_kilobyte(ours), per_kilobyte(peer));
            }
        }
        traffic.iter().for_each(|traffic| println!("{}", traffic.check()));
    }
    ExitCode::SUCCESS
}
