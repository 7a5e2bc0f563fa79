//! Pure: the cluster object and the nodes of a Docker swarm.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde_json::json;
use swarmnet_docker_client::objects;
use swarmnet_model::feature::Level;
use swarmnet_model::migrate::DockerStore;
use swarmnet_model::rules::local_volumes::MORE_VOLUMES;
use swarmnet_model::{
    Cluster, ClusterId, ClusterSpec, JoinTokens, Node, NodeDescription, NodeId, NodeReason,
    NodeState, NodeStatus, NodeVolumes, RootCa, SecretText, Version,
};

use super::answers::{DockerAnswers, body, document, time};
use crate::convert::{node, swarm};
use crate::error::ApiError;
use crate::json::typed;

pub(super) fn cluster(answers: &DockerAnswers, store: &DockerStore) -> Result<Cluster, ApiError> {
    let old = &answers.swarm;
    if old.root_rotation_in_progress {
        return Err(ApiError::unavailable(
            "the rotation of its certificate authority has not finished",
        ));
    }
    let root_ca = RootCa {
        certificate_pem: old.tls_info.trust_root.clone(),
        key_pem: store.root_key.clone(),
    };
    let tokens = JoinTokens {
        worker: SecretText::new(&old.join_tokens.worker),
        manager: SecretText::new(&old.join_tokens.manager),
    };
    let mut cluster = Cluster::new(ClusterId::from_text(&old.id), root_ca, tokens);
    let spec = document::<swarm::SwarmSpec>(old.spec.json())?;
    cluster.spec = swarm::spec(spec, &ClusterSpec::default())?;
    // Docker's nodes have talked in clear text, and may lack the port or the module for encryption.
    cluster.switching_nodes = None;
    cluster.created_at = time(&old.created_at);
    cluster.unlock_key.clone_from(&answers.unlock_key);
    // Swarms that are older than these settings have none.
    if !old.default_addr_pool.is_empty() {
        cluster.address_pools = typed(&json!(old.default_addr_pool))?;
    }
    if old.subnet_size > 0 {
        cluster.subnet_size_bits = old.subnet_size;
    }
    if old.data_path_port > 0 {
        cluster.data_path_port = old.data_path_port;
    }
    Ok(cluster)
}

/// Returns a node without keys, so that Docker's certificate proves its identity, and without a
/// place in Raft, for which a manager asks when it has migrated.
pub(super) fn node(
    old: &objects::Node,
    absent: &[NodeId],
    version: &str,
) -> Result<Node, ApiError> {
    let id = NodeId::from_text(&old.id);
    let spec = node::spec(body(old.spec.json())?)?;
    let (state, reason) = match absent.contains(&id) {
        true => (NodeState::Down, NodeReason::LeftOut),
        false => (NodeState::Unknown, NodeReason::Moving),
    };
    Ok(Node {
        id,
        version: Version::default(),
        spec_version: Version::default(),
        created_at: time(&old.created_at),
        updated_at: time(&old.updated_at),
        role: spec.role,
        spec,
        description: Some(description(&old.description, version)),
        status: NodeStatus::with_reason(state, reason, address(old)),
        keys: Vec::new(),
        manager: None,
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    })
}

/// Returns a node's address. Docker may show 0.0.0.0 as the address in a manager's status.
fn address(node: &objects::Node) -> IpAddr {
    let of_manager = node.manager_status.addr.parse().map(|address: SocketAddr| address.ip());
    let known = of_manager.or_else(|_| node.status.addr.parse());
    known.unwrap_or(Ipv4Addr::UNSPECIFIED.into())
}

/// Returns the facts that constraints ask for; the node's first session brings all facts.
fn description(old: &objects::NodeDescription, swarmnet_version: &str) -> NodeDescription {
    NodeDescription {
        hostname: old.hostname.clone().unwrap_or_default(),
        os: old.platform.os.clone(),
        architecture: old.platform.architecture.clone(),
        nano_cpus: old.resources.nano_cpus,
        memory_bytes: old.resources.memory_bytes,
        swarmnet_version: swarmnet_version.to_owned(),
        level: Some(Level::current()),
        engine_version: Some(old.engine.engine_version.clone())
            .filter(|version| !version.is_empty()),
        engine_labels: old.engine.labels.clone(),
        // Docker does not know the volumes of a node, so it may have any.
        volumes: NodeVolumes { local: [MORE_VOLUMES.to_owned()].into(), ..NodeVolumes::default() },
        ..NodeDescription::default()
    }
}
