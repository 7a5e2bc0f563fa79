//! Rates on this machine: streams on both kinds of link, a short transfer, and requests and connections with and
//! without direct routing.

use super::idle_path;
use super::link::Link;
use super::swarm::{Kind, Stream, Swarm};
use super::traffic::Traffic;
use crate::path::{Path, compare, compare_turns};
use crate::report::Row;
use crate::sockets::Load;

/// Pairs of streams by name: ours, peer. The last pair is the control.
const STREAM_PAIRS: [(&str, &str); 13] = [
    ("direct overlay", "underlay"),
    ("direct VIP", "underlay"),
    ("direct mesh", "underlay"),
    ("VXLAN overlay", "underlay"),
    ("VXLAN VIP", "underlay"),
    ("VXLAN mesh", "underlay"),
    ("direct overlay", "VXLAN overlay"),
    ("direct VIP", "VXLAN VIP"),
    ("direct mesh", "VXLAN mesh"),
    ("direct overlay", "Docker overlay"),
    // Docker's mesh needs IPVS. It adds a link and NAT to the same tunnel, so it is no faster than this.
    ("direct mesh", "Docker overlay"),
    ("VXLAN overlay", "Docker overlay"),
    ("underlay", "itself"),
];
const IDLE_PATH_PAIRS: [(&str, &str); 3] = [
    ("direct overlay", "VXLAN overlay"),
    ("direct overlay", "Docker overlay"),
    ("VXLAN overlay", "itself"),
];
const TRANSACTION_PAIRS: [(&str, &str); 4] = [
    ("direct overlay", "VXLAN overlay"),
    ("direct VIP", "VXLAN VIP"),
    ("direct mesh", "VXLAN mesh"),
    ("VXLAN overlay", "itself"),
];

pub(crate) fn measure() -> Vec<Row> {
    let swarms = [Kind::Vxlan, Kind::Direct, Kind::Docker].map(Swarm::start);
    let [vxlan, direct, docker] = &swarms;
    let ours = [vxlan.all_streams(), direct.all_streams()].concat();

    // These come first, while all ports have TSO: no receiver then polls for segments, with or without a tunnel.
    let mut paths = paths_of(&ours);
    paths.push(paths[0].itself());
    let pairs = indexes(&paths, &TRANSACTION_PAIRS);
    let transactions = compare(&paths, &pairs, &[Load::Requests, Load::Connections]);

    let underlay = direct.underlay();
    let control = underlay.itself();
    let streams = [ours, vec![docker.overlay_only(), underlay, control]].concat();
    streams.iter().for_each(Stream::use_default_ports);
    let mut rows = Vec::new();
    for link in [Link::Whole, Link::Segmenting] {
        for load in [Load::Bulk, Load::Download] {
            swarms.iter().for_each(|swarm| swarm.connect(link, load));
            rows.extend(compare_streams(&streams, link, load));
        }
    }
    swarms.iter().for_each(|swarm| swarm.connect(Link::Whole, Load::Bulk));
    rows.extend(compare_idle_paths(&paths_of(&streams)));
    rows.extend(transactions);
    rows
}

fn compare_idle_paths(all: &[Path<'_>]) -> Vec<Row> {
    let named = |name: &str| all.iter().find(|path| path.name == name).unwrap().clone();
    let paths = [
        named("direct overlay"),
        named("VXLAN overlay"),
        named("Docker overlay"),
        named("VXLAN overlay").itself(),
    ];
    idle_path::compare(&paths, &indexes(&paths, &IDLE_PATH_PAIRS), &named("underlay"))
}

fn compare_streams(streams: &[Stream<'_>], link: Link, load: Load) -> Vec<Row> {
    let paths = paths_of(streams);
    let pairs = indexes(&paths, &STREAM_PAIRS);
    let mut traffic: Vec<_> =
        streams.iter().map(|stream| Traffic::watch(stream, link, load)).collect();
    let mut rows = compare_turns(&paths, &pairs, &[load], &mut |round, index| {
        traffic[index].count_turn(round, index)
    });
    for row in &mut rows {
        row.name = format!("{}, {}", row.name, link.words());
    }
    rows[0].conditions.extend(traffic.iter().map(Traffic::check));
    rows
}

fn paths_of<'a>(streams: &[Stream<'a>]) -> Vec<Path<'a>> {
    streams.iter().map(|stream| stream.path.clone()).collect()
}

fn indexes(paths: &[Path<'_>], pairs: &[(&str, &str)]) -> Vec<(usize, usize)> {
    let index = |name: &str| paths.iter().position(|path| path.name == name).unwrap();
    pairs.iter().map(|(ours, peer)| (index(ours), index(peer))).collect()
}
