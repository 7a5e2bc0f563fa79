//! Tests of a single manager that continues after the loss of the other managers, or from a backup.

use swarmnet_proto::v1::IssueRequest;
use swarmnet_proto::v1::ca_client::CaClient;

use super::*;
use crate::encryption::autolock::{UnlockKey, is_sealed};
use crate::encryption::backup;
use crate::raft::{Member, force_new_cluster, restore};

#[tokio::test(flavor = "multi_thread")]
async fn one_manager_goes_on_when_the_others_are_lost() {
    let cluster = cluster();
    let mut hosts = three(&cluster).await;
    write(&hosts[0], "w1").await;
    for host in &mut hosts {
        host.kill().await;
    }
    let [alone, lost, _] = &mut hosts;
    go_on_alone(alone).await;
    let tables = alone.manager().read().await.unwrap();
    assert!(tables.nodes.contains_key(&NodeId::from_text("w1")), "nothing is lost");
    let managers = tables.nodes.values().filter(|node| node.spec.role == Role::Manager);
    assert_eq!(managers.count(), 1);
    write(alone, "w2").await;

    lost.restart().await;
    eventually("it is told that it is out", || lost.manager().has_failed()).await;
    assert!(alone.leads());
    write(alone, "w3").await;
    let tables = alone.manager().read().await.unwrap();
    assert!(tables.nodes.contains_key(&NodeId::from_text("w2")));
    alone.kill().await;
    lost.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_goes_on_whatever_a_manager_says_that_was_cut_off() {
    let cluster = cluster();
    let mut hosts = three(&cluster).await;
    hosts[0].kill().await;
    let [cut_off, others @ ..] = &mut hosts;
    eventually("the others have a leader", || leader_of(&*others).is_some()).await;
    go_on_alone(cut_off).await;
    let (healed, mut written) = (Instant::now(), 0);
    for index in 0.. {
        // On a busy machine, the leadership may change meanwhile.
        if let Some(leader) = leader_of(&*others) {
            let change = node(&format!("w{index}"), Role::Worker, None);
            written += usize::from(leader.manager().store().propose(vec![change]).await.is_ok());
        }
        assert!(!others.iter().any(|host| host.manager().has_failed()));
        if healed.elapsed() > Duration::from_secs(5) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(written > 0);
    assert!(cut_off.leads(), "it has writes of its own");
    for host in &mut hosts {
        host.kill().await;
    }
}

async fn write(host: &Host, id: &str) {
    host.manager().store().propose(vec![node(id, Role::Worker, None)]).await.unwrap();
}

async fn go_on_alone(host: &mut Host) {
    let member = Member { node_id: NodeId::from_text(&host.id), addr: host.addr.clone() };
    let directory = host.directory.path().to_owned();
    let now = MachineClock.now();
    let cluster = ClusterId::from_text("c1");
    let lock = Autolock::default();
    force_new_cluster(directory, cluster, host.raft_id, member, now, lock).await.unwrap();
    host.restart().await;
}

/// Requests a certificate like a node with an expired certificate, which is identified only by its key.
async fn come_back(host: &Host, cluster: &Cluster, key: &NodeKey) -> Result<String, tonic::Status> {
    let channel = channel_to_pinned_root(&host.addr, &cluster.root_ca.certificate_pem).unwrap();
    let csr_pem = key.csr_pem.clone().into_bytes();
    let request = IssueRequest { csr_pem, ..IssueRequest::default() };
    Ok(CaClient::new(channel).issue(request).await?.into_inner().node_id)
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_whose_certificate_has_ended_come_back_to_a_manager_that_went_on_alone() {
    let cluster = cluster();
    let mut host = Host::found(&cluster).await;
    let (key, stranger) = (NodeKey::generate().unwrap(), NodeKey::generate().unwrap());
    let Change::CreateNode(mut worker) = node("w1", Role::Worker, None) else { unreachable!() };
    worker.keys = vec![CertificateRequest::read(key.csr_pem.as_bytes()).unwrap().key()];
    host.manager().store().propose(vec![Change::CreateNode(worker)]).await.unwrap();
    host.kill().await;
    // The second round starts from the files of the first.
    for _ in 0..2 {
        go_on_alone(&mut host).await;
        eventually("it leads", || host.leads()).await;
        assert_eq!(come_back(&host, &cluster, &key).await.unwrap(), "w1");
        let refused = come_back(&host, &cluster, &stranger).await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::Unauthenticated);
        // These tables may lack the node's newest key: a valid certificate is enough.
        let newer = CertificateRequest::read(stranger.csr_pem.as_bytes()).unwrap().key();
        let tables = host.manager().store().snapshot();
        assert!(tables.nodes[&NodeId::from_text("w1")].may_have(&newer));
        host.kill().await;
    }
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
    async fn a_new_manager_leads_what_is_in_a_backup() {
        const NODES: usize = 10_000;
        let cluster = cluster();
        let mut lost = Host::found(&cluster).await;
        for batch in (0..NODES).collect::<Vec<_>>().chunks(1_000) {
            let changes = batch.iter().map(|index| node(&format!("w{index}"), Role::Worker, None));
            lost.manager().store().propose(changes.collect::<Vec<_>>()).await.unwrap();
        }
        let before = lost.manager().read().await.unwrap();
        let (sealed, key) = backup::seal(&before).unwrap();
        lost.kill().await;

        let started = Instant::now();
        let (mut host, listener) = Host::new(&cluster, "m9").await;
        host.raft_id = 2;
        let member = ManagerMember { raft_id: host.raft_id, addr: host.addr.clone() };
        let Change::CreateNode(own) = node("m9", Role::Manager, Some(member)) else {
            unreachable!()
        };
        let tables = backup::open(&sealed, &key).unwrap();
        let directory = host.directory.path().to_owned();
        let now = MachineClock.now();
        restore(directory, tables, *own, now, Autolock::default()).await.unwrap();
        host.run(listener, None).await;
        let after = host.manager().read().await.unwrap();
        println!("{NODES} nodes restored in {:?} from {} bytes", started.elapsed(), sealed.len());
        assert_eq!(after.nodes.len(), before.nodes.len() + 1);
        assert_eq!(after.nodes[&NodeId::from_text("m1")].spec.role, Role::Worker);
        assert_eq!(after.nodes[&NodeId::from_text("w77")], before.nodes[&NodeId::from_text("w77")]);
        write(&host, "new").await;
        // The restored state survives a restart.
        host.kill().await;
        host.restart().await;
        assert_eq!(host.manager().read().await.unwrap().nodes.len(), NODES + 3);
        host.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_key_of_a_restored_locked_manager_is_sealed_at_once() {
    let mut lost = Host::found(&cluster()).await;
    let tables = lost.manager().read().await.unwrap();
    lost.kill().await;
    let member = ManagerMember { raft_id: 2, addr: lost.addr.clone() };
    let Change::CreateNode(own) = node("m9", Role::Manager, Some(member)) else { unreachable!() };
    let (closed, _) = Autolock::default().enabled_with(&UnlockKey::generate());
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().to_owned();
    restore(state_dir, swarmnet_model::Tables::clone(&tables), *own, MachineClock.now(), closed)
        .await
        .unwrap();
    let data_key = std::fs::read_to_string(directory.path().join("raft/dek")).unwrap();
    assert!(is_sealed(&data_key));
}
