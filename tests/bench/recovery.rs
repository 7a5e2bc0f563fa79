//! A manager that starts with a hundred thousand tasks in its snapshot: how long until it leads, and its memory.

use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use swarmnet_manager::encryption::autolock::Autolock;
use swarmnet_manager::raft::{self, Leader, Member, RaftConfig, RaftGroup};
use swarmnet_manager::store::Change;
use swarmnet_model::node::ManagerMember;
use swarmnet_model::{Clock, Cluster, NodeId, Role};
use swarmnet_proto::document;
use tokio_util::sync::CancellationToken;

use crate::figures::Samples;
use crate::report::{Row, Unit};
use crate::scale;
use crate::sim::{self, MachineClock};

const ROUNDS: usize = 5;
const RAFT_ID: u64 = 2;
const LEADS_WITHIN: Duration = Duration::from_secs(60);
/// The word by which this program starts itself as the manager: its memory is to be nobody else's.
pub(crate) const MANAGER: &str = "recovery-manager";

pub(crate) fn measure() -> Vec<Row> {
    let files = tempfile::tempdir().unwrap();
    let objects = prepare(files.path());
    let [mut start, mut memory] = [const { Samples::new() }; 2];
    for _ in 0..ROUNDS {
        let [milliseconds, mebibytes] = recover(files.path());
        start.push(milliseconds);
        memory.push(mebibytes);
    }
    let row = |what: &str, unit, ours| Row {
        name: format!("manager with {objects} tasks, {what}"),
        unit,
        ours,
        peer: Samples::new(),
        conditions: Vec::new(),
    };
    vec![
        row("from its start until it leads", Unit::Milliseconds, start),
        row("memory at most", Unit::Mebibytes, memory),
    ]
}

/// Writes the files of a manager; returns how many tasks it has.
fn prepare(files: &Path) -> usize {
    let tables = scale::with_tasks();
    let (objects, cluster) = (tables.tasks.len(), tables.cluster.clone().unwrap());
    std::fs::write(files.join("cluster.json"), document::encode(&*cluster)).unwrap();
    let member = ManagerMember { raft_id: RAFT_ID, addr: own().addr };
    let node = sim::known(MANAGER, Role::Manager, [10, 63, 0, 1].into(), Some(member));
    let Change::CreateNode(node) = node else { unreachable!("a node is created") };
    let restored =
        raft::restore(files.to_owned(), tables, *node, MachineClock.now(), Autolock::default());
    tokio::runtime::Runtime::new().unwrap().block_on(restored).unwrap();
    objects
}

fn own() -> Member {
    Member { node_id: NodeId::from_text(MANAGER), addr: "127.0.0.1:1".to_owned() }
}

/// Returns milliseconds and mebibytes.
#[expect(clippy::disallowed_methods, reason = "the manager's memory is measured")]
fn recover(files: &Path) -> [f64; 2] {
    let mut manager = Command::new(std::env::current_exe().unwrap());
    let manager = manager.args([MANAGER, files.to_str().unwrap()]).stderr(Stdio::inherit());
    let told = manager.output().unwrap();
    let told = String::from_utf8(told.stdout).unwrap();
    let figures: Vec<f64> = told.split_whitespace().map(|word| word.parse().unwrap()).collect();
    figures.try_into().unwrap()
}

/// Is the manager until it leads, and prints what that took.
pub(crate) fn start(words: &[String]) -> ExitCode {
    let [files] = words else { return ExitCode::FAILURE };
    let files = Path::new(files);
    let cluster: Cluster =
        document::decode("cluster", &std::fs::read(files.join("cluster.json")).unwrap()).unwrap();
    let config = RaftConfig {
        lock: Autolock::default(),
        state_dir: files.to_owned(),
        cluster_id: cluster.id.clone(),
        raft_id: RAFT_ID,
        member: own(),
        tls: sim::identity(&cluster, MANAGER, Role::Manager),
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let began = Instant::now();
        let group = RaftGroup::start(config).await.unwrap();
        tokio::select! {
            leader = group.await_leader(LEADS_WITHIN) => {
                assert_eq!(leader, Leader::Own, "the only manager leads");
            }
            // Elections are part of it.
            () = group.run(CancellationToken::new()) => unreachable!("nobody cancels it"),
        }
        assert!(!group.tables().borrow().tasks.is_empty(), "the snapshot has tasks");
        println!("{} {}", began.elapsed().as_secs_f64() * 1e3, scale::resident("VmHWM"));
        group.stop().await;
    });
    ExitCode::SUCCESS
}
