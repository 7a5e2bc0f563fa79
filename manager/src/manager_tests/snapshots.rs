//! Tests of snapshots: power or disk failures during a transfer, logs that do not fit their snapshot, and log
//! compaction.

use std::fs;

use swarmnet_model::limits::DESCRIPTION_BYTES_MAX;
use swarmnet_proto::v1::DescribeRequest;
use swarmnet_proto::v1::dispatcher_client::DispatcherClient;

use super::*;
use crate::raft::{Member, StartError, force_new_cluster, has_log};

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        if file.file_type().unwrap().is_file() {
            fs::copy(file.path(), to.join(file.file_name())).unwrap();
        }
    }
}

async fn write(host: &Host, id: &str) {
    host.manager().store().propose(vec![node(id, Role::Worker, None)]).await.unwrap();
}

/// Starts two managers with all entries; a third is off and needs a snapshot.
async fn one_far_behind(cluster: &Cluster) -> [Host; 3] {
    let mut hosts = three(cluster).await;
    hosts[2].kill().await;
    for index in 0..20 {
        write(leader_of(&hosts).unwrap(), &format!("w{index}")).await;
    }
    for host in &hosts[..2] {
        assert!(host.manager().compact().await);
    }
    hosts
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manager_whose_disk_takes_no_snapshot_keeps_its_log_and_comes_back() {
    let mut hosts = one_far_behind(&cluster()).await;
    let snapshot = hosts[2].directory.path().join("raft/snapshot");
    let listener = TcpListener::bind(&hosts[2].addr).await.unwrap();
    let manager = hosts[2].start(None).await;
    // Makes writing a snapshot fail: a folder has the name of the file.
    fs::create_dir(&snapshot).unwrap();
    hosts[2].serve(listener, manager);
    // The leader sends the snapshot again and again. Any moment may be the last before a crash.
    let deadline = Instant::now() + Duration::from_secs(4);
    while Instant::now() < deadline {
        assert!(!hosts[2].manager().has_failed());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    hosts[2].kill().await;
    fs::remove_dir(&snapshot).unwrap();
    hosts[2].restart().await;
    let has_all = |host: &Host| {
        host.manager().store().snapshot().nodes.contains_key(&NodeId::from_text("w19"))
    };
    eventually("it has everything", || has_all(&hosts[2])).await;
    for host in &mut hosts {
        host.kill().await;
    }
}

/// Leaves the files as a power failure during a snapshot transfer may have stored them: a purged log, and an older
/// snapshot.
async fn lose_snapshot(host: &mut Host) {
    let raft = host.directory.path().join("raft");
    let old = host.directory.path().join("old");
    write(host, "before").await;
    assert!(host.manager().compact().await);
    copy(&raft, &old);
    write(host, "after").await;
    assert!(host.manager().compact().await);
    host.kill().await;
    fs::copy(old.join("snapshot"), raft.join("snapshot")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_begins_behind_its_snapshot_is_given_up_and_joined_anew() {
    let mut hosts = three(&cluster()).await;
    let at = hosts.iter().position(Host::leads).unwrap();
    lose_snapshot(&mut hosts[at]).await;
    let lost = &hosts[at];
    let error = Manager::start(lost.config(lost.directory.path(), None)).await.err().unwrap();
    let ManagerError::Raft(error) = error else { panic!("{error:?}") };
    assert!(matches!(error, StartError::Incomplete { .. }), "{error:?}");
    assert!(!has_log(lost.directory.path()), "it must not vote with it");

    eventually("the others have a leader", || leader_of(&hosts).is_some()).await;
    let others: Vec<_> = hosts.iter().map(|host| host.addr.clone()).collect();
    let lost = &mut hosts[at];
    let listener = TcpListener::bind(&lost.addr).await.unwrap();
    let joined = forward::join_raft(&lost.tls, &others, &lost.addr, Some(lost.raft_id)).await;
    lost.raft_id = joined.unwrap();
    lost.run(listener, None).await;
    assert!(lost.manager().await_vote(TIMEOUT).await);
    assert!(lost.manager().read().await.unwrap().nodes.contains_key(&NodeId::from_text("after")));
    for host in &mut hosts {
        host.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manager_does_not_go_on_alone_without_a_part_of_its_log() {
    let mut host = Host::found(&cluster()).await;
    lose_snapshot(&mut host).await;
    let directory = host.directory.path().to_owned();
    let go_on = || {
        let member = Member { node_id: NodeId::from_text(&host.id), addr: host.addr.clone() };
        let (cluster, now) = (ClusterId::from_text("c1"), MachineClock.now());
        force_new_cluster(
            directory.clone(),
            cluster,
            host.raft_id,
            member,
            now,
            Autolock::default(),
        )
    };
    let error = go_on().await.unwrap_err();
    assert!(matches!(error, StartError::Incomplete { .. }), "{error:?}");
    assert!(error.to_string().ends_with("if they are lost, restore a backup"), "{error}");
    fs::remove_dir_all(directory.join("raft")).unwrap();
    assert!(matches!(go_on().await.unwrap_err(), StartError::NoSwarm));
    assert!(!has_log(&directory), "it would vote with an empty one");
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    async fn a_few_large_entries_make_a_snapshot_and_do_not_stay_in_the_log() {
        let mut host = Host::found(&cluster()).await;
        let snapshot = host.directory.path().join("raft/snapshot");
        let large = |index: usize| {
            let Change::CreateNode(mut node) = node(&format!("w{index}"), Role::Worker, None)
            else {
                unreachable!()
            };
            node.spec.name = Some("x".repeat(1_000_000));
            Change::CreateNode(node)
        };
        host.manager().store().propose(vec![large(0)]).await.unwrap();
        assert!(!snapshot.exists());
        for index in 1..=8 {
            host.manager().store().propose(vec![large(index)]).await.unwrap();
        }
        eventually("a snapshot", || snapshot.exists()).await;
        host.kill().await;
        host.restart().await;
        assert_eq!(host.manager().read().await.unwrap().nodes.len(), 10);
        host.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_describes_itself_at_length_is_refused() {
    let mut host = Host::found(&cluster()).await;
    let mut dispatcher = DispatcherClient::new(host.tls.channel(&host.addr));
    let description = vec![b' '; DESCRIPTION_BYTES_MAX + 1];
    let request = DescribeRequest { description, ..DescribeRequest::default() };
    let refused = dispatcher.describe(request).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    assert!(refused.message().starts_with("description: 81921 bytes"), "{refused}");
    host.kill().await;
}
