//! Interrupts each command at every step, with each kind of fault. Afterwards the database runs with all its rows, a
//! reported success is true, and the command can be repeated.

use std::sync::Arc;

use crate::cluster::Cluster;
use crate::database::{VOLUME, rows, rows_in_archive};
use crate::faults::Fault;
use crate::operator::stack_file;

/// Steps of the shortest command. With fewer, the faults would not have reached it.
const STEPS_MIN: usize = 8;

struct Interruption {
    fault: Fault,
    step: usize,
    has_happened: bool,
}

impl Interruption {
    /// Runs a command with the fault, and waits until the swarm has recovered by itself.
    async fn of<T>(
        &mut self,
        cluster: &Cluster,
        command: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        cluster.faults.plan(self.fault, self.step);
        let outcome = command.await;
        self.has_happened = !cluster.faults.cancel();
        println!("  {:?}", outcome.as_ref().map(drop).map_err(ToString::to_string));
        let is_doomed = cluster.hosts.values().any(|host| host.state().rejects_tasks);
        assert!(outcome.is_ok() || self.has_happened || is_doomed, "failed without a fault");
        cluster.settle().await;
        assert_eq!(cluster.tables().volume_records().moves, [], "a lock remains");
        outcome
    }
}

async fn at_every_step(pin: Option<&str>, scenario: impl AsyncFn(Arc<Cluster>, &mut Interruption)) {
    for fault in Fault::ALL {
        let mut interruption = Interruption { fault, step: 0, has_happened: true };
        while interruption.has_happened {
            println!("{fault:?} at step {}", interruption.step);
            scenario(Cluster::with_database(pin).await, &mut interruption).await;
            interruption.step += 1;
        }
        assert!(interruption.step > STEPS_MIN, "only {} steps", interruption.step);
    }
}

#[tokio::test(start_paused = true)]
async fn a_move_that_is_reverted_keeps_every_row() {
    at_every_step(None, async |cluster, interruption| {
        cluster.hosts["n2"].state().rejects_tasks = true;
        let error = interruption.of(&cluster, cluster.move_to("n2")).await.unwrap_err();
        if !interruption.has_happened {
            assert!(
                error.to_string().starts_with("data stays on n1: task db.1 has failed"),
                "{error}"
            );
        } else if cluster.writer().is_none() {
            // The move was committed, and its reversal was interrupted. The operator has to move back.
            assert!(!error.to_string().starts_with("data stays on n1"), "{error}");
            cluster.move_to("n1").await.unwrap();
            cluster.settle().await;
        }
        assert_eq!(cluster.writer(), Some("n1"));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_export_is_complete_or_fails_and_the_database_runs_again() {
    at_every_step(None, async |cluster, interruption| {
        let before = cluster.clients().acknowledged.clone();
        let outcome = interruption.of(&cluster, cluster.export()).await;
        assert_eq!(cluster.writer(), Some("n1"));
        let archive = match outcome {
            Ok(archive) => archive,
            Err(_) => cluster.export().await.unwrap(),
        };
        let saved = rows_in_archive(&archive);
        assert!(saved.starts_with(&before));
        assert!(
            cluster.clients().rows_at_stops.contains(&saved),
            "the database ran during the export"
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_import_is_complete_or_changes_nothing() {
    at_every_step(None, async |cluster, interruption| {
        cluster.deploy(stack_file(0, None));
        let archive = cluster.export().await.unwrap();
        let outcome = interruption.of(&cluster, cluster.import("n2", &archive)).await;
        let imported = rows(&cluster.hosts["n2"].mountpoint(VOLUME));
        if imported.is_empty() {
            assert!(outcome.is_err());
            cluster.import("n2", &archive).await.unwrap();
        } else {
            assert_eq!(imported, cluster.clients().acknowledged);
        }
        cluster.deploy(stack_file(1, None));
        cluster.settle().await;
        let writer = cluster.writer().unwrap();
        assert!(writer == "n2" || outcome.is_err());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_prune_removes_only_the_outdated_copy() {
    at_every_step(None, async |cluster, interruption| {
        cluster.move_to("n2").await.unwrap();
        if interruption.of(&cluster, cluster.prune()).await.is_err() {
            cluster.prune().await.unwrap();
        }
        assert_eq!(cluster.hosts["n1"].volume_names(), [""; 0]);
        assert_eq!(cluster.writer(), Some("n2"));
    })
    .await;
}

mod slow {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    async fn a_move_onto_an_outdated_copy_keeps_every_row() {
        at_every_step(Some("n1"), async |cluster, interruption| {
            cluster.move_to("n2").await.unwrap();
            let target = &cluster.hosts["n1"];
            let outdated = rows(&target.mountpoint(VOLUME));
            let outcome = interruption.of(&cluster, cluster.move_to("n1")).await;
            if outcome.as_ref().is_err_and(|error| error.to_string().contains("stays on n2")) {
                assert_eq!(cluster.writer(), Some("n2"));
            }
            if outcome.is_err() && cluster.writer() == Some("n2") {
                cluster.move_to("n1").await.unwrap();
            }
            assert_eq!(cluster.writer(), Some("n1"));
            let copies = target.volume_names();
            assert!(copies.iter().any(|name| rows(&target.mountpoint(name)) == outdated));
            assert!(copies.iter().all(|name| !name.contains("incoming")), "{copies:?}");
            assert!(rows(&cluster.hosts["n2"].mountpoint(VOLUME)).starts_with(&outdated));
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    async fn an_import_in_place_leaves_the_old_or_the_new_data() {
        at_every_step(Some("n1"), async |cluster, interruption| {
            let archive = cluster.export().await.unwrap();
            let before = cluster.clients().acknowledged.clone();
            let outcome = interruption.of(&cluster, cluster.replace("n1", &archive)).await;
            assert_eq!(cluster.writer(), Some("n1"));
            let is_restored = !cluster.clients().acknowledged.starts_with(&before);
            assert!(is_restored || outcome.is_err());
            if let Err(error) = outcome
                && is_restored
                && !matches!(interruption.fault, Fault::Crash | Fault::ClientLeaves)
            {
                assert!(
                    error.to_string().contains("may already have the archive's data"),
                    "{error}"
                );
            }
            let host = &cluster.hosts["n1"];
            assert!(
                host.volume_names()
                    .iter()
                    .any(|name| rows(&host.mountpoint(name)).starts_with(&before))
            );
        })
        .await;
    }
}
