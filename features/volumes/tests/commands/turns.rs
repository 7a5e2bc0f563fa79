//! Commands that start at the same time take turns.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use swarmnet_model::limits::VOLUME_MOVES_MAX;
use swarmnet_model::volume_move::{ExportRequest, ImportRequest, MoveRequest};
use swarmnet_model::{Call, CallError, MoveId, Reply, SecretText, Service, Tables, VolumeCall};
use swarmnet_volumes::coordinator::{self, Manager, Swarm};
use tokio::time::{Instant, sleep};

use crate::clock::TICK;
use crate::cluster::Cluster;
use crate::database::{VOLUME, rows_in_archive};
use crate::faults::Fault;

const COMMANDS: usize = 20;

impl Cluster {
    /// Takes the lock that a command on another manager would hold.
    fn lock(&self, volume: &str) -> MoveId {
        let lock = VolumeCall::Lock { volume: volume.to_owned(), node: self.node_of("n1") };
        let Ok(Reply::Created(id)) = self.leader().call(Call::Volume(lock)) else {
            panic!("volume {volume} is locked")
        };
        MoveId::from_text(id)
    }

    fn notes_with(&self, text: &str) -> usize {
        self.notes.lock().unwrap().iter().filter(|note| note.contains(text)).count()
    }
}

async fn cluster_for_parallel_commands() -> Arc<Cluster> {
    let cluster = Cluster::with_database(None).await;
    cluster.faults.make_steps_instant();
    cluster
}

#[tokio::test(start_paused = true)]
async fn twenty_exports_and_twenty_imports_succeed_and_leave_no_lock() {
    let cluster = cluster_for_parallel_commands().await;
    let volumes = Vec::from_iter((0..COMMANDS).map(|number| format!("volume{number}")));
    for volume in &volumes {
        let directory = cluster.hosts["n1"].mountpoint(volume);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("rows"), volume).unwrap();
    }
    let exports = volumes.iter().map(|volume| {
        let from = Some("n1".to_owned());
        cluster.export_with(ExportRequest { volume: volume.clone(), from, ..Default::default() })
    });
    let archives = Vec::from_iter(join_all(exports).await.into_iter().map(Result::unwrap));
    assert_eq!(cluster.tables().volume_records().moves, []);
    assert_eq!(cluster.notes_with("waiting for up to"), COMMANDS - VOLUME_MOVES_MAX);

    let imports = volumes.iter().zip(&archives).map(|(volume, archive)| {
        let node = "n2".to_owned();
        let request = ImportRequest { volume: volume.clone(), node, ..Default::default() };
        cluster.import_with(request, archive)
    });
    join_all(imports).await.into_iter().for_each(Result::unwrap);
    assert_eq!(cluster.tables().volume_records().moves, []);
    for volume in &volumes {
        let rows = cluster.hosts["n2"].mountpoint(volume).join("rows");
        assert_eq!(fs::read_to_string(rows).unwrap(), *volume);
    }
}

#[tokio::test(start_paused = true)]
async fn exports_of_one_volume_each_get_it_at_rest() {
    let cluster = cluster_for_parallel_commands().await;
    for archive in join_all((0..COMMANDS).map(|_| cluster.export())).await {
        assert!(cluster.clients().rows_at_stops.contains(&rows_in_archive(&archive.unwrap())));
    }
    assert_eq!(cluster.writer(), Some("n1"));
}

#[tokio::test(start_paused = true)]
async fn an_export_that_has_waited_for_a_move_reads_the_new_copy() {
    let cluster = cluster_for_parallel_commands().await;
    let export = async {
        while cluster.tables().volume_records().moves.is_empty() {
            tokio::task::yield_now().await;
        }
        cluster.export().await
    };
    let (moved, exported) = tokio::join!(cluster.move_to("n2"), export);
    moved.unwrap();
    exported.unwrap();
    let tables = cluster.tables();
    let event = tables.volume_records().events.last().unwrap();
    assert_eq!(event.text, "volume data exported from n2");
}

#[tokio::test(start_paused = true)]
async fn a_move_and_a_choice_wait_for_the_lock_of_a_crashed_manager() {
    let cluster = cluster_for_parallel_commands().await;
    cluster.lock(VOLUME);
    let request = MoveRequest { volume: Some(VOLUME.to_owned()), ..MoveRequest::default() };
    cluster.move_volumes(request).await.unwrap();
    assert_eq!(cluster.writer(), Some("n2"));
    cluster.lock(VOLUME);
    cluster.accept("n2").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_import_that_is_interrupted_while_it_waits_changes_nothing() {
    let cluster = cluster_for_parallel_commands().await;
    let archive = cluster.export().await.unwrap();
    cluster.clients().rows_at_stops.clear();
    cluster.lock(VOLUME);
    let interrupt = async {
        sleep(4 * TICK).await;
        cluster.faults.client_left.notify_waiters();
    };
    let (imported, ()) = tokio::join!(cluster.replace("n1", &archive), interrupt);
    assert_eq!(imported.unwrap_err().to_string(), "interrupted");
    assert_eq!(cluster.tables().volume_records().moves, []);
    cluster.wait(Duration::from_secs(5)).await;
    assert!(cluster.clients().rows_at_stops.is_empty());
    assert_eq!(cluster.hosts["n1"].volume_names(), [VOLUME]);
}

#[tokio::test(start_paused = true)]
async fn no_lost_request_leaves_a_lock() {
    for step in 0.. {
        let cluster = Cluster::with_database(None).await;
        cluster.faults.plan(Fault::RequestLost, step);
        let request =
            ExportRequest { volume: VOLUME.to_owned(), force: true, ..ExportRequest::default() };
        let outcome = cluster.export_with(request).await;
        assert_eq!(cluster.tables().volume_records().moves, [], "step {step}");
        if cluster.faults.cancel() {
            outcome.unwrap();
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_at_its_limit() {
    let cluster = cluster_for_parallel_commands().await;
    let lock = cluster.lock(VOLUME);
    let renew = async {
        loop {
            sleep(TICK).await;
            cluster.leader().call(Call::Volume(VolumeCall::Renew(lock.clone()))).unwrap();
        }
    };
    let swarm = Swarm { wait_limit: Duration::from_secs(120), ..cluster.swarm() };
    let error = tokio::select! {
        chosen = coordinator::choose(&swarm, VOLUME.to_owned(), cluster.node_of("n1")) => chosen.unwrap_err(),
        never = renew => never,
    };
    assert_eq!(
        error.to_string(),
        "another `swarmnet volume` command is working on volume data: gave up after 2 minutes"
    );
}

#[tokio::test(start_paused = true)]
async fn an_export_waits_for_tasks_that_the_next_command_keeps_stopped() {
    /// Longer than a command waits for tasks that nothing holds back.
    const NEXT_COMMAND_TIME: Duration = Duration::from_secs(700);
    let cluster = cluster_for_parallel_commands().await;
    let call = |call| cluster.leader().call(Call::Volume(call)).unwrap();
    let next_command = async {
        for is_locked in [true, false] {
            while cluster.tables().volume_records().move_of(VOLUME).is_some() != is_locked {
                sleep(TICK / 10).await;
            }
        }
        let lock = cluster.lock(VOLUME);
        call(VolumeCall::Stop(lock.clone()));
        let end = Instant::now() + NEXT_COMMAND_TIME;
        while Instant::now() < end {
            sleep(TICK).await;
            call(VolumeCall::Renew(lock.clone()));
        }
        assert_eq!(cluster.writer(), None);
        call(VolumeCall::Abort(lock));
    };
    tokio::join!(cluster.export(), next_command).0.unwrap();
    assert_eq!(cluster.writer(), Some("n1"));
}

/// Leader whose calls race against each other. Two of three lose.
struct RacingLeader {
    cluster: Arc<Cluster>,
    calls: AtomicUsize,
}

#[async_trait]
impl Manager for RacingLeader {
    async fn read(&self) -> Result<Arc<Tables>, CallError> {
        self.cluster.read().await
    }

    fn known_tables(&self) -> Option<Arc<Tables>> {
        self.cluster.known_tables()
    }

    async fn call(&self, call: VolumeCall) -> Result<Reply, CallError> {
        if self.calls.fetch_add(1, Ordering::Relaxed) % 3 < 2 {
            return Err(CallError::out_of_sequence());
        }
        self.cluster.call(call).await
    }

    fn registry_logins(&self, tables: &Tables, service: &Service) -> [Option<SecretText>; 2] {
        self.cluster.registry_logins(tables, service)
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_has_lost_its_races_is_sent_again() {
    let cluster = cluster_for_parallel_commands().await;
    let manager = Arc::new(RacingLeader { cluster: cluster.clone(), calls: AtomicUsize::new(0) });
    let swarm = Swarm { manager, ..cluster.swarm() };
    coordinator::choose(&swarm, VOLUME.to_owned(), cluster.node_of("n1")).await.unwrap();
    assert_eq!(cluster.tables().volume_records().moves, []);
}
