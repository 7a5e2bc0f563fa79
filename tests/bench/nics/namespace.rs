//! Threads of this program in a network namespace of a lab.

use std::fs::File;
use std::thread::{self, JoinHandle};

use nix::sched::{CloneFlags, setns};
use swarmnet_tests::harness::place::Place;

pub(super) fn spawn_in<T: Send + 'static>(
    place: &Place<'_>,
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let is_host = place.netns == Place::host(place.lab, place.host).netns;
    let path = if is_host {
        format!("/run/netns/{}-{}", place.lab.name(), place.host)
    } else {
        place.netns.clone()
    };
    thread::spawn(move || {
        setns(File::open(path).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
        work()
    })
}
