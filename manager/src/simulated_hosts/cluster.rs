//! Cluster and certificates of the simulated hosts.

use std::collections::BTreeMap;
use std::time::Duration;

use swarmnet_model::node::ManagerMember;
use swarmnet_model::{
    Availability, Cluster, ClusterId, JoinTokens, Node, NodeSpec, NodeState, NodeStatus, Role,
    SecretText, Timestamp, Version,
};
use swarmnet_proto::transport::{NodeIdentity, PeerIdentity, TlsContext};

use super::HOSTS;
use super::host::{addr, node_id};
use super::network::HostId;
use crate::ca::{CertificateRequest, NodeKey, Subject, issue, new_root};
use crate::ids::OsIds;
use crate::store::Change;

/// Root certificate of the cluster, and certificates of its managers.
pub(super) struct Identities {
    pub(super) cluster: Cluster,
    nodes: BTreeMap<HostId, (NodeIdentity, PeerIdentity)>,
}

impl Identities {
    pub(super) fn new() -> Self {
        let now = Timestamp(1_800_000_000_000_000_000);
        let root_ca = new_root(now, &mut OsIds).unwrap();
        let tokens = JoinTokens { worker: SecretText::new("w"), manager: SecretText::new("m") };
        let cluster = Cluster::new(ClusterId::from_text("c1"), root_ca, tokens);
        let certified = |host| {
            let key = NodeKey::generate().unwrap();
            let subject = Subject {
                issued_at: Version(1 << 40),
                node_id: node_id(host),
                role: Role::Manager,
                cluster_id: cluster.id.clone(),
                life: Duration::from_secs(3600),
            };
            let request = CertificateRequest::read(key.csr_pem.as_bytes()).unwrap();
            let certificate_pem =
                issue(&cluster.root_ca, request, &subject, now, &mut OsIds).unwrap();
            let peer = PeerIdentity::from_pem(&certificate_pem).unwrap();
            let root_ca_pem = cluster.root_ca.certificate_pem.clone();
            (host, (NodeIdentity { certificate_pem, key_pem: key.key_pem, root_ca_pem }, peer))
        };
        let nodes = (1..=HOSTS).map(certified).collect();
        Self { cluster, nodes }
    }

    pub(super) fn context(&self, host: HostId) -> TlsContext {
        TlsContext::new(&self.nodes[&host].0).unwrap()
    }

    pub(super) fn peer(&self, host: HostId) -> PeerIdentity {
        self.nodes[&host].1.clone()
    }
}

/// Returns the first entry: all nodes, of which the first is the only manager in Raft.
pub(super) fn bootstrap(cluster: &Cluster) -> Vec<Change> {
    let node = |host| {
        let manager = (host == 1).then(|| ManagerMember { raft_id: 1, addr: addr(host) });
        Change::CreateNode(Box::new(Node {
            id: node_id(host),
            version: Version::default(),
            spec_version: Version::default(),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            spec: NodeSpec {
                role: Role::Manager,
                availability: Availability::Active,
                ..NodeSpec::default()
            },
            description: None,
            status: NodeStatus::new(NodeState::Down, "", [127, 0, 0, 1].into()),
            role: Role::Manager,
            keys: Vec::new(),
            manager,
            volume_uses: Default::default(),
            lost_labels: Default::default(),
            extensions: Default::default(),
        }))
    };
    let put = Change::PutCluster { cluster: Box::new(cluster.clone()), expected: None };
    std::iter::once(put).chain((1..=HOSTS).map(node)).collect()
}
