//! Rates on an overlay network, at a VIP and through the routing mesh, against those of the last release.

use swarmnet_tests::harness::lab::Lab;
use swarmnet_tests::harness::ufw;

use crate::own_lab::{OwnLab, PREVIOUS, versions};
use crate::path::{Path, compare};
use crate::report::Row;
use crate::sockets::Load;
use crate::{overlay, published};

pub(crate) fn measure() -> Vec<Row> {
    measure_in_both_orders(all_paths)
}

pub(crate) fn measure_with_ufw() -> Vec<Row> {
    measure_in_both_orders(paths_with_ufw)
}

/// With the same program in both labs, the lab that starts first is up to 1 % slower. So each version is
/// first in half of the rounds.
fn measure_in_both_orders(paths: fn(&Lab) -> Vec<Path<'_>>) -> Vec<Row> {
    let mut rows = measure_in_new_labs(paths, true);
    for (row, second) in rows.iter_mut().zip(measure_in_new_labs(paths, false)) {
        row.ours = row.ours.all().iter().chain(second.ours.all()).copied().collect();
        row.peer = row.peer.all().iter().chain(second.peer.all()).copied().collect();
    }
    rows
}

fn measure_in_new_labs(paths: fn(&Lab) -> Vec<Path<'_>>, ours_starts_first: bool) -> Vec<Row> {
    let mut programs = versions();
    if !ours_starts_first {
        programs.reverse();
    }
    let first_lab = OwnLab::swarm_of("bench-paths", &programs[0]);
    let second_lab = OwnLab::swarm_of("bench-paths-2", &programs[1]);
    let (our_lab, previous_lab) =
        if ours_starts_first { (first_lab, second_lab) } else { (second_lab, first_lab) };
    let ours = paths(&our_lab);
    let peers = paths(&previous_lab).into_iter();
    let peers: Vec<_> = peers.map(|path| Path { name: PREVIOUS, ..path }).collect();
    let control = peers[0].itself();
    let all = [&ours[..], &peers, &[control]].concat();
    // Each path has its peer at the same distance. The first peer has the control there.
    let pairs: Vec<_> = (0..=ours.len()).map(|index| (index, index + ours.len())).collect();
    compare(&all, &pairs, &Load::ALL)
}

fn all_paths(lab: &Lab) -> Vec<Path<'_>> {
    let tasks = Path { name: "overlay", ..overlay::tasks(lab) };
    let vip = tasks.to("VIP", &lab.vip("right"));
    let [remote, local] = published::through_mesh(lab);
    vec![tasks, vip, remote, local]
}

/// Returns the paths through the mesh, after both workers have enabled ufw with the necessary ports.
fn paths_with_ufw(lab: &Lab) -> Vec<Path<'_>> {
    for host in ["node01", "node02"] {
        ufw::install(lab, host);
        for arguments in ["allow 4789/udp", "allow 7001/tcp", "allow 8080/tcp", "--force enable"] {
            ufw::run(lab, host, arguments);
        }
    }
    published::through_mesh(lab).into()
}
