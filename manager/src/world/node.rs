//! Parses nodes from test texts.

use std::net::Ipv4Addr;

use swarmnet_model::feature::Level;
use swarmnet_model::node::host_network::HostNetwork;
use swarmnet_model::{
    Availability, Node, NodeDescription, NodeId, NodeSpec, NodeState, NodeStatus, Role, Version,
};

use super::clock::START;
use super::needs;

pub(super) fn node(id: &str, last: u8, words: &[&str]) -> Node {
    let mut node = Node {
        id: NodeId::from_text(id),
        version: Version(1),
        spec_version: Version(1),
        created_at: START,
        updated_at: START,
        spec: NodeSpec::default(),
        description: Some(NodeDescription {
            hostname: id.to_owned(),
            os: "linux".to_owned(),
            architecture: "x86_64".to_owned(),
            nano_cpus: 2_000_000_000,
            memory_bytes: 4 << 30,
            engine_version: Some("20.10.24".to_owned()),
            level: Some(Level::current()),
            swarmnet_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..NodeDescription::default()
        }),
        status: NodeStatus::new(NodeState::Ready, "", Ipv4Addr::new(10, 20, 20, last).into()),
        role: Role::Worker,
        keys: Vec::new(),
        manager: None,
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    };
    for word in words {
        match word.split_once('=') {
            Some(("hostname", value)) => {
                node.description.as_mut().unwrap().hostname = value.to_owned();
            }
            Some(("subnet", value)) => {
                host_network(&mut node).addresses.push(value.parse().unwrap())
            }
            Some(("hook", value)) => host_network(&mut node).has_hook = value.parse().unwrap(),
            Some((key, value)) => needs::node_word(&mut node, key, value),
            None => match *word {
                "down" => node.status.state = NodeState::Down,
                "overdue" => {
                    node.status = NodeStatus::with_reason(
                        NodeState::Unknown,
                        swarmnet_model::NodeReason::Overdue,
                        node.status.addr,
                    )
                }
                "awaited" => {
                    node.status = NodeStatus::with_reason(
                        NodeState::Unknown,
                        swarmnet_model::NodeReason::Awaited,
                        node.status.addr,
                    )
                }
                "unknown" => node.status.state = NodeState::Unknown,
                "pause" => node.spec.availability = Availability::Pause,
                "drain" => node.spec.availability = Availability::Drain,
                "manager" => {
                    (node.spec.role, node.role) = (Role::Manager, Role::Manager);
                    node.manager = Some(swarmnet_model::node::ManagerMember {
                        raft_id: last.into(),
                        addr: format!("10.20.20.{last}:2377"),
                    });
                }
                other => panic!("no such word: {other}"),
            },
        }
    }
    node
}

fn host_network(node: &mut Node) -> &mut HostNetwork {
    node.description.as_mut().unwrap().host_network.get_or_insert_default()
}
