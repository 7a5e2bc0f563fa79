//! Pure: questions to a node about itself and the swarm, and the answers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

use crate::TaskId;
use crate::clock::Timestamp;
use crate::diagnostics::routing::Routing;
use crate::network::node_port::NodePort;
use crate::task::state::TaskState;

/// Question to a node. The answer is JSON of the type that the variant names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    /// Meaning of a name for a task of this node: [`NameAnswer`].
    Name { task: String, name: String },
    /// Traffic between tasks and their peers since the node joined or was last booted: a list of [`Traffic`].
    Traffic,
    /// Flows that the node has counted: [`NodeFlows`](super::flows::NodeFlows).
    Flows,
    /// TCP sockets of the node's containers: a list of [`OpenConnections`](super::open_connections::OpenConnections).
    OpenConnections,
    /// Simulated path of a connection's first packet: [`Walk`].
    Walk(Start),
    /// Real connection from a task: [`Connected`].
    Connect { task: String, to: Ipv4Addr, port: u16 },
    /// Dropped packets since the node joined or was last booted, without normal noise: a list of cause and packets.
    Drops,
    /// Programs of the host that use any of these ports: a list of [`PortOwner`](crate::PortOwner).
    PortOwners(Vec<NodePort>),
    /// IPv6 clients of this node with this alias or address: a list of [`Ipv6Client`].
    #[serde(rename = "Visitors")]
    Ipv6Clients(IpAddr),
    /// The same for all nodes, by a manager: [`ClientAnswer`].
    Client(IpAddr),
    /// All facts of the node about its data plane, by the names of `swarmnet debug`.
    Everything,
    /// States of a task so far, as this manager knows the task: [`TaskHistory`].
    #[serde(rename = "Life")]
    TaskHistory { task: String },
    /// State of Raft on this manager: [`RaftFacts`].
    Raft,
    /// Test of the tunnels between all nodes, by the leader: [`Connectivity`](crate::Connectivity).
    Connectivity,
    /// Differences between the managers' plan and the node's kernel and containers: a list of
    /// [`Difference`](crate::diagnostics::health::Difference).
    Differences,
    /// Comparison of the node's containers with those before its migration from Docker Swarm.
    #[serde(rename = "MoveVerdict")]
    MigrationVerdict,
    /// Nodes of the replicas of each service, as this manager knows them, also without a leader.
    Replicas,
    /// Anonymous volumes of the node's running tasks, by the name of the task.
    AnonymousVolumes,
    /// Holders as this node knows them: a list of [`FloatingAddress`](super::floating::FloatingAddress).
    Floating,
    /// Record of this manager: [`Activity`](super::activity::Activity).
    Activity,
    /// CPU and memory of all services on the node, or of one: a list of [`Usage`](super::usage::Usage).
    Usage { service: Option<String> },
    /// CPU, memory and disk of the host: [`NodeUsage`](super::usage::NodeUsage).
    NodeUsage,
    /// Tasks of this node: their [`Observations`](super::task_evidence::Observations) by task id.
    Observations(Vec<TaskId>),
    /// Sockets of tasks of this node: lists of [`Listener`](super::task_evidence::Listener) by task id.
    Listeners(Vec<TaskId>),
}

/// States of a task so far, with the reasons for a wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskHistory {
    pub id: String,
    pub name: String,
    /// Name of the task's node.
    pub node: Option<String>,
    /// States from the first to the present, each with the time at which the task reached the
    /// state.
    pub states: Vec<(TaskState, Timestamp)>,
    pub message: String,
    pub error: String,
    /// Nodes that cannot take a waiting task, each with the reason.
    pub refused_by: Vec<(String, String)>,
}

/// IPv6 client of a published port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ipv6Client {
    /// IPv4 address that tasks see.
    pub alias: Ipv4Addr,
    pub address: Ipv6Addr,
    /// Time since the start of the last connection, if known.
    pub seconds_ago: Option<u32>,
}

/// IPv6 clients with one alias or address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientAnswer {
    /// Clients, each with the name of the entry node.
    pub seen: Vec<(String, Ipv6Client)>,
    /// Nodes that have not answered.
    pub silent: Vec<String>,
}

/// State of Raft on a manager.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftFacts {
    pub leader: Option<String>,
    pub term: u64,
    /// Index of the last entry in the log.
    pub last: u64,
    pub applied: u64,
    /// Index of the last entry in the snapshot.
    pub snapshot: u64,
    /// Managers that vote, each with the index of the last replicated entry, which only the leader
    /// knows.
    pub members: Vec<(String, Option<u64>)>,
}

/// Result of a real connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Connected {
    Yes {
        micros: u64,
    },
    /// A host has refused the connection.
    Refused {
        why: String,
    },
    Silent,
}

/// Request to follow a connection through the swarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceRequest {
    /// Caller: a task, service, node or address, or `outside`.
    pub from: String,
    /// Target: a name or an address, with or without a port.
    pub to: String,
    /// True to make a real connection, too.
    #[serde(default)]
    pub live: bool,
}

/// Answer to a [`TraceRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    pub steps: Vec<TraceStep>,
    /// True if the packet leaves the swarm; the path outside is not known.
    #[serde(default)]
    pub leaves: bool,
    /// True if a firewall on the way may or may not drop the packet.
    #[serde(default)]
    pub uncertain: bool,
    /// Reason why it is unknown whether every replica accepts the connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<String>,
    /// Early end of the connection; `None`: the connection would be made.
    pub lost: Option<Loss>,
}

/// Decision of a node about the packet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceStep {
    /// Name of the server that decides.
    pub host: String,
    pub what: String,
    /// Way of a step to another node, while direct routing is on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routing: Option<Routing>,
}

/// Place and reason of a connection's early end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub host: String,
    pub why: String,
    pub remedy: String,
}

/// Meaning of a name for a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameAnswer {
    /// Addresses in the resolver's answer; empty if the name is unknown.
    pub addresses: Vec<Ipv4Addr>,
    /// Owner of each address, in the same order.
    pub holders: Vec<String>,
    /// Networks whose names the task sees, in the order of the lookup.
    pub networks: Vec<String>,
    /// Resolver for names that no object of the swarm has.
    pub otherwise: String,
    /// Egress policy of the task, if it does not allow the lookup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
}

/// Traffic from a task of a node to another party.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Key of the counters. Names may change: a task that has ended is known by its address.
    pub counted_by: String,
    pub from: Party,
    pub to: Party,
    /// TCP connections that were opened.
    pub connections: u64,
    /// Bytes, estimated from every sixteenth packet.
    pub bytes: u64,
    /// Dropped packets.
    pub dropped: u64,
    /// Cause of the last drop.
    pub why: String,
    /// True if network policy has made the last drop.
    #[serde(default)]
    pub is_denied: bool,
}

/// Party at either end of a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Party {
    /// Name of the task, container or service; `outside` for every address beyond the swarm's
    /// tasks.
    pub name: String,
    /// Name of the party's service, if any.
    pub service: Option<String>,
}

impl Party {
    /// Returns the party for all addresses that belong to no task of the swarm.
    pub fn outside() -> Self {
        Self { name: "outside".to_owned(), service: None }
    }

    /// Returns the party for callers of a published port, as counted where the port is answered.
    pub fn clients() -> Self {
        Self { name: "visitors".to_owned(), service: None }
    }
}

/// Start of a packet's path on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    /// Call of a task of this node.
    Task { task: String, to: Ipv4Addr, port: u16 },
    /// Call from outside to an address of this node.
    Client { client: Ipv4Addr, to: Ipv4Addr, port: u16 },
    /// Packet that has arrived through the tunnel.
    Tunnel {
        from: Ipv4Addr,
        vni: u32,
        frame: Vec<u8>,
        is_answer: bool,
        #[serde(default)]
        encrypted: bool,
    },
}

/// Path of a packet on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Walk {
    /// Decisions about the packet, in order.
    pub steps: Vec<String>,
    /// As in [`Trace`].
    #[serde(default)]
    pub uncertain: bool,
    /// As in [`TraceStep`], for the last step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routing: Option<Routing>,
    /// Set if the packet has reached a container of this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival: Option<Arrival>,
    pub end: End,
}

/// Container that gets a packet, and the destination that the packet has there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    pub task: TaskId,
    pub address: Ipv4Addr,
    pub port: u16,
}

/// End of a packet's path on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The packet leaves through the tunnel, to the node with this address.
    Tunnel {
        to: Ipv4Addr,
        vni: u32,
        frame: Vec<u8>,
        is_answer: bool,
        #[serde(default)]
        encrypted: bool,
    },
    /// The answer has reached the caller.
    Answered,
    /// The host's own network stack has the packet, which leaves the swarm.
    Host,
    /// The packet goes no further.
    Lost { why: String, remedy: String },
}
