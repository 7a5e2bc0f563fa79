//! Tests of managers behind slow links: 150 ms round trip, 20 Mbit/s.

use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::sleep_until;

use super::*;

const ONE_WAY: Duration = Duration::from_millis(75);
const BYTES_PER_SECOND: u32 = 20_000_000 / 8;
/// Capacity of a socket, in pieces of 16 KiB.
const QUEUE: usize = 32;

/// Forwards connections to `target` with delay and limited speed. Returns the link's address.
async fn slow_link(links: &mut JoinSet<()>, target: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap().to_string();
    links.spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            let (from, _) = listener.accept().await.unwrap();
            let Ok(to) = TcpStream::connect(target).await else { continue };
            let ((from_rx, from_tx), (to_rx, to_tx)) = (from.into_split(), to.into_split());
            connections.spawn(delayed(from_rx, to_tx));
            connections.spawn(delayed(to_rx, from_tx));
        }
    });
    addr
}

async fn delayed(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    let (pieces_tx, mut pieces_rx) = mpsc::channel::<(Instant, Vec<u8>)>(QUEUE);
    let reading = async move {
        let mut free_at = Instant::now();
        let mut piece = vec![0; 16 << 10];
        while let Ok(length @ 1..) = from.read(&mut piece).await {
            let takes = Duration::from_secs(1) * u32::try_from(length).unwrap() / BYTES_PER_SECOND;
            free_at = free_at.max(Instant::now()) + takes;
            if pieces_tx.send((free_at + ONE_WAY, piece[..length].to_vec())).await.is_err() {
                return;
            }
            sleep_until(free_at).await;
        }
    };
    let writing = async move {
        while let Some((due, piece)) = pieces_rx.recv().await {
            sleep_until(due).await;
            if to.write_all(&piece).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}

/// Starts three managers; the managers in `far` are behind a slow link.
async fn managers(cluster: &Cluster, links: &mut JoinSet<()>, far: &[&str]) -> Vec<Host> {
    let mut hosts = Vec::new();
    for id in ["m1", "m2", "m3"] {
        let (mut host, listener) = Host::new(cluster, id).await;
        if far.contains(&id) {
            host.addr = slow_link(links, listener.local_addr().unwrap()).await;
        }
        match hosts.first() {
            None => host.begin(listener, cluster).await,
            Some(first) => host.enter(listener, first, std::slice::from_ref(&first.addr)).await,
        }
        hosts.push(host);
    }
    eventually("all vote", || hosts[0].manager().voters().len() == 3).await;
    hosts
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
async fn managers_behind_slow_links_make_a_thousand_tasks_under_one_leader() {
    let (cluster, mut links) = (cluster(), JoinSet::new());
    let hosts = managers(&cluster, &mut links, &["m1", "m2", "m3"]).await;
    let began = Instant::now();
    let spec = Box::new(service("web", 1_000));
    let create = Call::CreateService { spec, registry_auth: None };
    hosts[1].manager().call(create).await.unwrap();
    let tasks = |host: &Host| host.manager().store().snapshot().tasks.len();
    eventually("every manager knows a thousand tasks", || {
        hosts.iter().all(|host| tasks(host) == 1_000)
    })
    .await;
    println!("a thousand tasks after {:?}", began.elapsed());
    assert!(hosts[0].leads(), "nobody has deposed the leader");
    assert_eq!(hosts[2].manager().read().await.unwrap().tasks.len(), 1_000);
    for mut host in hosts {
        host.kill().await;
    }
}

/// The near managers confirm entries before the far manager has answered, so heartbeats are sent between its requests.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(debug_assertions, ignore = "slow without optimization; run by make test-full")]
async fn a_distant_manager_keeps_up_while_the_others_write() {
    let (cluster, mut links) = (cluster(), JoinSet::new());
    let hosts = managers(&cluster, &mut links, &["m3"]).await;
    let version = |host: &Host| host.manager().store().snapshot().version.0;
    let mut behind = Vec::new();
    for at in 0..100 {
        let change = node(&format!("w{at}"), Role::Worker, None);
        hosts[0].manager().store().propose(vec![change]).await.unwrap();
        tokio::time::sleep(Duration::from_millis(20)).await;
        behind.push(version(&hosts[0]) - version(&hosts[2]));
    }
    let most = behind[50..].iter().max().unwrap();
    assert!(*most < 40, "entries behind: {behind:?}");
    for mut host in hosts {
        host.kill().await;
    }
}
