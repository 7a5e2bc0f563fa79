//! Acknowledged writes per second of three managers, beside three members of etcd: same machine, same disk, in turns.
//!
//! Ours are configs: each is checked, gets its transaction, and is told to all parts of the leader. etcd's are keys. Both
//! leaders are asked directly, and all connections are mutual TLS.

use std::time::{Duration, Instant};

use swarmnet_manager::ids::OsIds;
use swarmnet_model::id::base36;
use swarmnet_model::secrets::file_object::{FileData, FileObjectKind, FileObjectSpec};
use swarmnet_model::{Call, CallError, IdSource, NodeId, Reply, Role, SecretBytes};
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::control_client::ControlClient;
use swarmnet_proto::{document, v1};
use tokio::task::JoinSet;
use tonic::client::Grpc;
use tonic::transport::Channel;

use crate::etcd::{self, Etcd};
use crate::figures::Samples;
use crate::report::{Row, Unit};
use crate::sim::host::{Host, Place};
use crate::sim::{self, node_addr};

const CLIENTS: [usize; 3] = [1, 64, 256];
const ROUNDS: usize = 6;
const ROUND: Duration = Duration::from_secs(2);
/// Connections that the clients share.
const CONNECTIONS: usize = 16;
const BYTES: usize = 100;
const VOTES_WITHIN: Duration = Duration::from_secs(30);

/// What clients write through.
trait Writer: Clone + Send + 'static {
    /// Returns when the write is acknowledged.
    fn write(&mut self, name: String, value: Vec<u8>) -> impl Future<Output = ()> + Send;
}

pub(crate) fn measure() -> Vec<Row> {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let (hosts, ours) = managers().await;
        let etcd = Etcd::start().await;
        let peers: Vec<_> = (0..CONNECTIONS).map(|_| etcd.writer()).collect();
        let mut rows = Vec::new();
        for clients in CLIENTS {
            let mut row = Row {
                name: format!("writes of three managers, {clients} clients / etcd"),
                unit: Unit::PerSecond,
                ours: Samples::new(),
                peer: Samples::new(),
                conditions: vec![format!("peer: {}, three members, mutual TLS", etcd.version)],
            };
            for _ in 0..ROUNDS {
                row.ours.push(per_second(&ours, clients).await);
                row.peer.push(per_second(&peers, clients).await);
            }
            rows.push(row);
        }
        for host in hosts {
            host.stop().await;
        }
        rows
    })
}

async fn per_second<W: Writer>(writers: &[W], clients: usize) -> f64 {
    let (began, mut running) = (Instant::now(), JoinSet::new());
    for mut writer in writers.iter().cycle().take(clients).cloned() {
        running.spawn(async move {
            let mut written = 0_u32;
            while began.elapsed() < ROUND {
                writer.write(base36(OsIds.bits()), vec![b'x'; BYTES]).await;
                written += 1;
            }
            written
        });
    }
    let written: u32 = running.join_all().await.iter().sum();
    f64::from(written) / began.elapsed().as_secs_f64()
}

/// Starts three managers; returns them, and writers to the first, which leads.
async fn managers() -> (Vec<Host>, Vec<ControlClient<Channel>>) {
    let cluster = sim::cluster();
    let mut hosts = vec![sim::found(&cluster).await];
    let leader = hosts[0].addr.clone();
    let control = |tls: &TlsContext| ControlClient::new(tls.channel(&leader));
    let mut writers = Vec::new();
    for (at, id) in ["manager2", "manager3"].into_iter().enumerate() {
        let place = Place::new(&cluster, id).await;
        let known = sim::known(id, Role::Manager, node_addr(u32::try_from(at).unwrap()), None);
        hosts[0].manager.store().propose(vec![known]).await.unwrap();
        let request = v1::JoinRaftRequest { addr: place.addr.clone(), lost_raft_id: 0 };
        let joined = control(&place.tls).join_raft(request).await.unwrap().into_inner();
        writers = (0..CONNECTIONS).map(|_| control(&place.tls)).collect();
        let host = place.start(&cluster, joined.raft_id, None).await;
        assert!(host.manager.await_vote(VOTES_WITHIN).await, "{id} does not vote");
        hosts.push(host);
    }
    let view = hosts[0].manager.raft_view();
    assert_eq!(view.leader, Some(NodeId::from_text("manager")), "the first manager leads");
    (hosts, writers)
}

impl Writer for ControlClient<Channel> {
    async fn write(&mut self, name: String, value: Vec<u8>) {
        let data = FileData { bytes: SecretBytes::new(value), is_template: false };
        let spec = FileObjectSpec {
            kind: FileObjectKind::Config,
            name,
            labels: Default::default(),
            data: Some(data),
        };
        let call = document::encode(&Call::CreateFileObject { spec: Box::new(spec) });
        let answer = self
            .call(v1::ControlRequest { call, ..Default::default() })
            .await
            .unwrap()
            .into_inner();
        let result: Result<Reply, CallError> = document::decode("result", &answer.result).unwrap();
        result.unwrap();
    }
}

impl Writer for Grpc<Channel> {
    async fn write(&mut self, name: String, value: Vec<u8>) {
        etcd::put(self, name, value).await;
    }
}
