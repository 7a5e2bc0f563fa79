//! Findings about single replicas that fail or are slow.

use swarmnet_manager::world::World;
use swarmnet_model::TaskId;
use swarmnet_model::diagnostics::applications::{ApplicationFacts, ClosedPort};
use swarmnet_model::diagnostics::task_ports::{EjectedPort, Failure, PortFigures};

use super::service_tests::{codes, health};

fn three_replicas() -> World {
    World::given(
        "node n1 manager\nservice web replicas=3\ntask web.1 t1 n1 running\n\
         task web.2 t2 n1 running\ntask web.3 t3 n1 running",
    )
}

fn facts(replicas: [PortFigures; 3]) -> ApplicationFacts {
    let ports = ["t1", "t2", "t3"].map(TaskId::from_text).into_iter().zip(replicas).collect();
    ApplicationFacts { ports, ..ApplicationFacts::default() }
}

/// Returns a port with ten answers in this bucket.
fn serving(bucket: usize) -> PortFigures {
    let mut figures =
        PortFigures { port: 80, served_seconds_ago: Some(0), ..PortFigures::default() };
    figures.recent_response_times.buckets[bucket] = 10;
    figures.recent_response_times.sum_us = 2_000 << bucket;
    figures
}

fn refusing() -> PortFigures {
    PortFigures {
        port: 80,
        refused: 20,
        failures_in_row: 20,
        failed_seconds_ago: Some(1),
        ..PortFigures::default()
    }
}

#[test]
fn a_deaf_replica_is_blamed_and_not_its_caller() {
    let task = TaskId::from_text("t2");
    let mut facts = facts([serving(1), refusing(), serving(1)]);
    let listeners = vec![([0, 0, 0, 0], 9_100).into()];
    let caller = Some("app".to_owned());
    facts.closed_ports = vec![ClosedPort { task: task.clone(), port: 80, caller, listeners }];
    let kept = health(&three_replicas(), facts.clone());
    assert_eq!(codes(&kept), "✗replica-failing");
    assert!(kept.findings[0].effect.starts_with("it is not ejected"), "{kept:?}");

    facts.ejections = vec![EjectedPort { task, port: 80, reason: Failure::Refuses }];
    let ejected = health(&three_replicas(), facts);
    let [finding] = &ejected.findings[..] else { panic!("{ejected:?}") };
    assert!(finding.what.starts_with("task web.2 refuses new connections at port 80"));
    assert!(finding.effect.starts_with("it is ejected on "), "{finding:?}");
    assert!(finding.remedy.ends_with("docker restart web.2"), "{finding:?}");
}

#[test]
fn a_replica_that_serves_is_no_fault() {
    let mut left_over = facts([serving(1), serving(1), serving(1)]);
    let task = TaskId::from_text("t2");
    left_over.ejections = vec![EjectedPort { task, port: 80, reason: Failure::Refuses }];
    let recent_response_times = serving(1).recent_response_times;
    let scanned = PortFigures { refused: 0, reset: 20, recent_response_times, ..refusing() };
    for facts in [left_over, facts([serving(1), scanned, serving(1)])] {
        assert_eq!(codes(&health(&three_replicas(), facts)), "");
    }
}

#[test]
fn failures_of_all_replicas_blame_none() {
    let mixed = || PortFigures { failed_seconds_ago: Some(2), ..serving(1) };
    for replicas in [[refusing(), refusing(), refusing()], [mixed(), refusing(), mixed()]] {
        assert_eq!(codes(&health(&three_replicas(), facts(replicas))), "");
    }
}

#[test]
fn a_much_slower_replica_is_a_warning() {
    let found = |buckets: [usize; 3]| health(&three_replicas(), facts(buckets.map(serving)));
    let slow = found([2, 12, 3]);
    assert_eq!(codes(&slow), "!replica-slow");
    assert_eq!(
        slow.findings[0].what,
        "task web.2 answers at port 80 in 819 ms, and other replicas in 1.6 ms"
    );
    for buckets in [[12, 12, 12], [10, 12, 10], [0, 7, 0]] {
        assert_eq!(codes(&found(buckets)), "", "{buckets:?}");
    }
}
