//! Pure: the cluster object and the nodes of a Docker swarm.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde_json::Value;
use swarmnet_model::feature::Level;
use swarmnet_model::migrate::DockerStore;
use swarmnet_model::rules::local_volumes::MORE_VOLUMES;
use swarmnet_model::{
    Cluster, ClusterId, ClusterSpec, JoinTokens, Node, NodeDescription, NodeId, NodeReason,
    NodeState, NodeStatus, NodeVolumes, RootCa, SecretText, Version,
};

use super::answers::{DockerAnswers, body, document, id, list, text, time};
use crate::convert::{node, swarm};
use crate::error::ApiError;
use crate::json::typed;

pub(super) fn cluster(answers: &DockerAnswers, store: &DockerStore) -> Result<Cluster, ApiError> {
    let old = &answers.swarm;
    if old["RootRotationInProgress"] == true {
        return Err(ApiError::unavailable(
            "the rotation of its certificate authority has not ended",
        ));
    }
    let root_ca = RootCa {
        certificate_pem: text(&old["TLSInfo"]["TrustRoot"]).to_owned(),
        key_pem: store.root_key.clone(),
    };
    let token = |role: &str| SecretText::new(text(&old["JoinTokens"][role]));
    let tokens = JoinTokens { worker: token("Worker"), manager: token("Manager") };
    let mut cluster = Cluster::new(ClusterId::from_text(id(old)), root_ca, tokens);
    let spec = document::<swarm::SwarmSpec>(&old["Spec"])?;
    cluster.spec = swarm::spec(spec, &ClusterSpec::default())?;
    cluster.created_at = time(&old["CreatedAt"]);
    cluster.unlock_key.clone_from(&answers.unlock_key);
    // Swarms that are older than these settings have none.
    let is_set = |key: &str| old[key].as_u64().is_some_and(|number| number > 0);
    if !list(&old["DefaultAddrPool"]).is_empty() {
        cluster.address_pools = typed(&old["DefaultAddrPool"])?;
    }
    if is_set("SubnetSize") {
        cluster.subnet_size_bits = typed(&old["SubnetSize"])?;
    }
    if is_set("DataPathPort") {
        cluster.data_path_port = typed(&old["DataPathPort"])?;
    }
    Ok(cluster)
}

/// Returns a node without keys, so that Docker's certificate proves its identity, and without a
/// place in Raft, for which a manager asks when it has moved.
pub(super) fn node(old: &Value, absent: &[NodeId], version: &str) -> Result<Node, ApiError> {
    let (id, spec) = (NodeId::from_text(id(old)), node::spec(body(&old["Spec"])?)?);
    let (state, reason) = match absent.contains(&id) {
        true => (NodeState::Down, NodeReason::LeftOut),
        false => (NodeState::Unknown, NodeReason::Moving),
    };
    Ok(Node {
        id,
        version: Version::default(),
        spec_version: Version::default(),
        created_at: time(&old["CreatedAt"]),
        updated_at: time(&old["UpdatedAt"]),
        role: spec.role,
        spec,
        description: Some(description(&old["Description"], version)),
        status: NodeStatus::with_reason(state, reason, address(old)),
        keys: Vec::new(),
        manager: None,
        volume_uses: Default::default(),
        extensions: Default::default(),
    })
}

/// Returns a node's address. Docker may show 0.0.0.0 as the address in a manager's status.
fn address(node: &Value) -> IpAddr {
    let of_manager = text(&node["ManagerStatus"]["Addr"]).parse().map(|it: SocketAddr| it.ip());
    let known = of_manager.or_else(|_| text(&node["Status"]["Addr"]).parse());
    known.unwrap_or(Ipv4Addr::UNSPECIFIED.into())
}

/// Returns the facts that constraints ask for; the node's first session brings all facts.
fn description(old: &Value, swarmnet_version: &str) -> NodeDescription {
    let owned = |value: &Value| text(value).to_owned();
    NodeDescription {
        hostname: owned(&old["Hostname"]),
        os: owned(&old["Platform"]["OS"]),
        architecture: owned(&old["Platform"]["Architecture"]),
        nano_cpus: old["Resources"]["NanoCPUs"].as_i64().unwrap_or_default(),
        memory_bytes: old["Resources"]["MemoryBytes"].as_i64().unwrap_or_default(),
        swarmnet_version: swarmnet_version.to_owned(),
        level: Some(Level::current()),
        engine_version: Some(owned(&old["Engine"]["EngineVersion"])).filter(|it| !it.is_empty()),
        engine_labels: typed(&old["Engine"]["Labels"]).unwrap_or_default(),
        // Docker does not know the volumes of a node, so it may have any.
        volumes: NodeVolumes { local: [MORE_VOLUMES.to_owned()].into(), ..NodeVolumes::default() },
        ..NodeDescription::default()
    }
}
