//! Which outcomes eject a replica, and which bring it back.

use swarmnet_ebpf::abi::{Be16, OUTCOME_REFUSED, OUTCOME_SERVED, VNI_HOST};
use swarmnet_ebpf::memory::MemoryMaps;
use swarmnet_model::view::{Backend, BackendState, ServiceItem};
use swarmnet_model::{Protocol, PublishMode, PublishedPort, ServiceId, TaskId, testing};

use super::*;
use crate::dataplane::inputs::numbers::BackendKey;

const CALLER: u32 = 7;

/// Returns the replicas of a published service, with backend ids from 1 on.
fn replicas(count: u32, keeps_failing_tasks: bool) -> Replicas {
    let port = PublishedPort {
        name: String::new(),
        protocol: Protocol::Tcp,
        target_port: 80,
        published_port: 8_080,
        mode: PublishMode::Ingress,
    };
    let service = ServiceItem { ports: vec![port], keeps_failing_tasks, ..testing::service("s") };
    let mut view = testing::view([service.into()]);
    let mut numbers = Numbers::default();
    for id in 1..=count {
        let task = format!("t{id}");
        let backend = Backend {
            service_id: Some(ServiceId::from_text("s")),
            state: BackendState::Active,
            ..testing::backend(&task, "far")
        };
        view.extend([testing::keyed(backend)]);
        numbers.backends.insert(BackendKey { task: TaskId::from_text(task), vni: VNI_HOST }, id);
    }
    Replicas::of(&view, &numbers)
}

struct Node {
    maps: Maps,
    ejector: Ejector,
    time_ms: u64,
}

impl Node {
    fn with_replicas(count: u32) -> Self {
        let ejector = Ejector { replicas: replicas(count, false), ..Ejector::default() };
        Self { maps: MemoryMaps::new().maps(), ejector, time_ms: u64::from(now_s()) * 1_000 }
    }

    /// Calls each replica in rounds 200 ms apart, such as `.x.`, where `x` fails and `-` is not called. Returns the
    /// ejected replicas.
    fn call(&mut self, caller: u32, port: u16, rounds: &str) -> Vec<u32> {
        for round in rounds.split(' ') {
            self.time_ms += 200;
            let outcome = |(backend_id, sign): (u32, char)| Outcome {
                time_ns: self.time_ms * 1_000_000,
                backend_id,
                caller,
                port: Be16::new(port),
                kind: if sign == 'x' { OUTCOME_REFUSED } else { OUTCOME_SERVED },
                ..Outcome::default()
            };
            let called = (1..).zip(round.chars()).filter(|(_, sign)| *sign != '-');
            let outcomes: Vec<_> = called.map(outcome).collect();
            let observed = self.maps.entries::<Ejections>().unwrap();
            self.ejector.decide(&self.maps, &outcomes, &observed).unwrap();
        }
        in_force(&self.maps).unwrap().keys().map(|key| key.backend_id).collect()
    }
}

#[test]
fn only_a_replica_that_fails_beside_serving_siblings_is_ejected() {
    for (count, rounds, ejected) in [
        (3, ".x. .x. .x.", &[2][..]),
        (3, ".x. .x.", &[]),
        (3, ".x. .x. ... .x. .x.", &[]),
        (3, "... xxx xxx xxx xxx", &[]),
        (3, "... -x- -x- -x-", &[]),
        (3, "xx. .x. .xx .x.", &[]),
        (2, "x. x. x.", &[1]),
        (2, "x. x. x. -x -x -x", &[1]),
        (1, "x x x x", &[]),
        (5, "xx... xx... xx... xx...", &[1]),
        (6, "xx.... xx.... xx....", &[1, 2]),
    ] {
        assert_eq!(Node::with_replicas(count).call(CALLER, 80, rounds), ejected, "{rounds}");
    }
}

#[test]
fn a_rejected_caller_ejects_nothing_and_protects_no_replica() {
    let mut node = Node::with_replicas(3);
    for _ in 0..5 {
        assert_eq!(node.call(CALLER + 1, 80, "xxx"), [0; 0]);
        assert_eq!(node.call(CALLER, 80, ".-."), [0; 0]);
    }
    assert_eq!(node.call(CALLER, 80, ".x. .x. .x."), [2]);
}

#[test]
fn one_caller_ejects_no_replica_that_serves_others() {
    let mut node = Node::with_replicas(3);
    for _ in 0..5 {
        assert_eq!(node.call(CALLER + 1, 80, ".--"), [0; 0]);
        assert_eq!(node.call(CALLER, 80, ".x."), [0; 0]);
        assert_eq!(node.call(CALLER + 1, 80, ".--"), [0; 0]);
        assert_eq!(node.call(CALLER, 80, ".x. .x."), [0; 0]);
        assert_eq!(node.call(CALLER + 1, 80, "-.-"), [0; 0]);
    }
}

#[test]
fn a_caller_that_never_reaches_a_replica_does_not_prevent_its_ejection() {
    let mut node = Node::with_replicas(3);
    for _ in 0..3 {
        assert_eq!(node.call(CALLER, 80, ".x."), [0; 0]);
        assert_eq!(node.call(CALLER + 1, 80, ".--"), [0; 0]);
    }
    assert_eq!(node.call(CALLER, 80, ".x."), [2]);
}

#[test]
fn a_scan_of_closed_ports_does_not_delay_an_ejection() {
    let mut node = Node::with_replicas(3);
    node.call(CALLER, 80, ".x. .x.");
    let before_scan = node.time_ms;
    for port in 1_000..1_300 {
        node.time_ms = before_scan;
        assert_eq!(node.call(CALLER + 1, port, "xxx"), [0; 0]);
    }
    assert_eq!(node.call(CALLER, 80, ".x."), [2]);
}

#[test]
fn a_served_trial_ends_the_ejection_and_makes_room_for_another() {
    let mut node = Node::with_replicas(3);
    assert_eq!(node.call(CALLER, 80, ".x. .x. .x. .-. .x."), [2]);
    assert_eq!(node.call(CALLER, 80, "..."), [0; 0]);
    assert_eq!(node.call(CALLER, 80, "..x ..x ..x"), [3]);
}

#[test]
fn an_ejection_ends_with_the_label_the_siblings_or_the_failures() {
    for later in [replicas(3, true), replicas(1, false)] {
        let mut node = Node::with_replicas(3);
        assert_eq!(node.call(CALLER, 80, "x.. x.. x.."), [1]);
        node.ejector.replicas = later;
        assert_eq!(node.call(CALLER, 80, "x--"), [0; 0]);
    }
    let mut node = Node::with_replicas(3);
    node.call(CALLER, 80, "x.. x.. x..");
    let observed = node.maps.entries::<Ejections>().unwrap();
    let after_restart = |seconds: u32| {
        desired::desired(&History::default(), &replicas(3, false), &observed, now_s() + seconds)
    };
    assert_eq!(after_restart(1), observed);
    assert_eq!(after_restart(60), Entries::new());
}
