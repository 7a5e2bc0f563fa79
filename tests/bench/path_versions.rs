//! Rates on an overlay network, at a VIP and through the routing mesh, against those of the last release.

use swarmnet_tests::harness::lab::Lab;

use crate::own_lab::{OwnLab, PREVIOUS, versions};
use crate::path::{Path, compare};
use crate::report::Row;
use crate::sockets::Load;
use crate::{overlay, published};

const PATHS: usize = 4;

pub(crate) fn measure() -> Vec<Row> {
    let [our_program, previous_program] = versions();
    let our_lab = OwnLab::swarm_of("bench-paths", &our_program, &[]);
    let previous_lab = OwnLab::swarm_of("bench-paths-peer", &previous_program, &[]);
    let ours = paths(&our_lab);
    let peers = paths(&previous_lab).map(|path| Path { name: PREVIOUS, ..path });
    let control = peers[0].itself();
    let all = [&ours[..], &peers, &[control]].concat();
    // Each path has its peer at the same distance. The first peer has the control there.
    let pairs: Vec<_> = (0..=PATHS).map(|index| (index, index + PATHS)).collect();
    compare(&all, &pairs, &Load::ALL)
}

fn paths(lab: &Lab) -> [Path<'_>; PATHS] {
    let tasks = Path { name: "overlay", ..overlay::tasks(lab) };
    let vip = tasks.to("VIP", &lab.vip("right"));
    let [remote, local] = published::through_mesh(lab);
    [tasks, vip, remote, local]
}
