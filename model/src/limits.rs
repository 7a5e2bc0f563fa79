//! Pure: limits of the control plane, each with unit and reason.

use std::time::Duration;

/// Characters of a service, network or node name (one DNS label).
pub const NAME_LENGTH_MAX: usize = 63;
/// Bytes of a transaction; Docker Swarm's limit.
pub const TRANSACTION_BYTES_MAX: usize = 1_572_864;
/// Changes in a transaction: with a usual task in each change, a transaction stays below the limit
/// in bytes, and a hundred thousand tasks need a hundred transactions.
pub const CHANGES_PER_TRANSACTION: usize = 1_000;
/// Bytes of a gRPC message between nodes, and of the compressed part of a view.
pub const RPC_MESSAGE_BYTES_MAX: usize = 64 << 20;
/// Bytes of a report: a thousand statuses with long errors in any script.
pub const REPORT_BYTES_MAX: usize = 16 << 20;
/// Bytes of a node's further messages about itself and its containers; a transaction refuses larger
/// messages anyway.
pub const NODE_MESSAGE_BYTES_MAX: usize = 2 << 20;
/// Bytes of all other messages of nodes and joiners: heartbeats, questions, requests for a
/// certificate.
pub const SHORT_MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Messages that may wait for the session of a node.
pub const SESSION_QUEUE_MAX: usize = 64;
/// Task statuses in one report of an agent.
pub const STATUSES_PER_REPORT: usize = 1_000;
/// Bytes of a node's description: names, labels, plugins and routes of an engine need a few
/// thousand. Every manager stores the description.
pub const DESCRIPTION_BYTES_MAX: usize = 80 << 10;
/// Bytes that a node may cause in the managers' log per second, on average: a hundred tasks that
/// restart without end need a tenth.
pub const LOG_BYTES_PER_NODE_SECOND: usize = 256 << 10;
/// Bytes that a node may cause in the managers' log at once: ten thousand tasks that start
/// together.
pub const LOG_BYTES_PER_NODE_BURST: usize = 16 << 20;
/// Longest wait until every node that is up has acknowledged the withdrawal of a draining backend.
pub const WITHDRAW_BOUND: Duration = Duration::from_secs(1);
/// Longest wait of an agent without contact to a manager, from the order to stop a task until the
/// stop signal.
pub const WITHDRAW_LOCAL_BOUND: Duration = Duration::from_secs(3);
/// Longest wait of an API call for the cluster.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Longest wait for `swarm init`, `join` and `leave`, and for a restored swarm; the steps of these
/// calls have tighter limits.
pub const MEMBERSHIP_CALL: Duration = Duration::from_secs(60);
/// Longest wait of a connectivity test for the reports of the nodes; less than [`CALL_TIMEOUT`].
pub const CONNECTIVITY_BOUND: Duration = Duration::from_secs(16);
/// Longest test of a node's peers, so that the reports arrive in time.
pub const PROBE_BOUND: Duration = Duration::from_secs(12);
/// Findings in the report of a node; further findings are not read.
pub const FINDINGS_PER_NODE_MAX: usize = 50;
/// Nodes in a connectivity test: the answer grows with the square of this number.
pub const CONNECTIVITY_NODES_MAX: usize = 200;
/// Longest wait of `swarm join` before the join continues in the background.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Failed joins a second from the same source, before further joins are refused unseen.
pub const FAILED_JOINS_PER_SECOND: u32 = 10;
/// Longest error text kept on a task, in characters: engines can answer with pages.
pub const TASK_ERROR_LENGTH_MAX: usize = 2_048;
/// Characters of the name of a secret or config.
pub const FILE_OBJECT_NAME_LENGTH_MAX: usize = 64;
/// Bytes of a secret must be less; Docker's bound.
pub const SECRET_BYTES_BOUND: usize = 512_000;
/// Bytes of a config must be less; Docker's bound, and what fits into a Raft entry.
pub const CONFIG_BYTES_BOUND: usize = 1_024_000;
/// Bytes of all secrets and configs with all kept revisions: every manager holds these data in
/// memory.
pub const FILE_OBJECTS_BYTES_MAX: usize = 256 << 20;
/// Secrets and configs of a service: each is a mount in every container.
pub const FILES_PER_SERVICE_MAX: usize = 1_000;
/// Routes that a node reports: some hosts have the routes of the whole internet.
pub const ROUTES_PER_NODE_MAX: usize = 256;
/// Bytes of the local volumes in a node's description, some hundred names; and of the devices that all
/// services name, on which each node reports. Both stay well below [`DESCRIPTION_BYTES_MAX`].
pub const NAME_LIST_BYTES_MAX: usize = 16 << 10;
/// Bytes that an entry of such a list needs beside the name.
pub const NAME_ENTRY_BYTES: usize = 24;
/// Node labels by which all services prefer near tasks: every node learns their values on all nodes.
pub const ZONE_LABELS_MAX: usize = 16;
/// Floating addresses of a swarm: each costs its holder twenty heartbeats a second to every standby.
pub const FLOATING_ADDRESSES_MAX: usize = 64;
/// Different source addresses and prefixes of a swarm: each takes up to 90 bytes in every node's description.
pub const EGRESS_SOURCES_MAX: usize = 256;
/// Nodes that watch the holder of a floating address, and keep copies of its connections.
pub const FLOATING_STANDBYS_MAX: usize = 8;
/// Addresses that a node reports: some hosts have thousands.
pub const ADDRESSES_PER_NODE_MAX: usize = 128;
/// Networks of a task.
pub const NETWORKS_PER_TASK_MAX: usize = 256;
/// Standalone containers of a node on swarm networks: a node that asks without end must not fill the
/// cluster's state.
pub const ATTACHED_PER_NODE_MAX: usize = 4_096;
/// Aliases of a standalone container on a network.
pub const ALIASES_PER_ATTACHMENT_MAX: usize = 64;
/// Bytes of a container's name or alias: a DNS name.
pub const CONTAINER_NAME_LENGTH_MAX: usize = 253;
/// Tasks of a service: ten times the size at which whole clusters are measured. A typing error must
/// not fill the memory of the managers, and of every next leader.
pub const TASKS_PER_SERVICE_MAX: u64 = 1_000_000;
/// Published ports of a service: the default range of the TURN server coturn.
pub const PORTS_PER_SERVICE_MAX: usize = 16_384;
/// Bytes that a transaction may have in addition for each published port: a service holds each six times.
pub const TRANSACTION_BYTES_PER_PORT: usize = 640;
/// Addresses and prefixes in a list of an access rule for published ports: the kernel's table has
/// room for two thousand services with full lists.
pub const PREFIXES_PER_RULE_MAX: usize = 64;
/// Bytes of a text after the replacement of placeholders: the limit of a process's environment.
pub const TEMPLATE_OUTPUT_MAX: usize = 64 << 10;
/// Readers of service logs on one manager at a time: each may cost every node a stream.
pub const LOG_READERS_MAX: usize = 64;
/// Connections to the API of a node that the node relays for managers at a time.
pub const RELAYS_PER_NODE_MAX: usize = 64;
/// Forwarded connections and captured tasks of a node at a time; each may buffer 2 MiB in the kernel.
pub const TASK_STREAMS_PER_NODE_MAX: usize = 256;
/// Forwarded connections and captured nodes of a manager at a time; each may buffer 2 MiB for a slow reader.
pub const TASK_STREAMS_PER_MANAGER_MAX: usize = 1_024;
/// Tasks of a node with the label `swarmnet.api`; each takes a place in `FileDescriptorStoreMax` of the unit.
pub const API_TASKS_PER_NODE_MAX: usize = 64;
/// Connections of such a task at a time; Prometheus keeps one for each job.
pub const API_CONNECTIONS_PER_TASK_MAX: usize = 64;
/// Log streams that a node sends at a time: enough for a few managers full of readers.
pub const LOG_STREAMS_PER_NODE_MAX: usize = 256;
/// Bytes of log lines under way from a node to a reader: the cost of a slow reader for a manager,
/// times the number of nodes.
pub const LOG_WINDOW_BYTES: usize = 128 << 10;
/// Bytes of log lines that are sent together while the reader keeps up.
pub const LOG_BATCH_BYTES: usize = 16 << 10;
/// Bytes of log lines that a manager keeps for a reader of the newest lines, until the newest lines
/// are known.
pub const LOG_TAIL_BYTES_MAX: usize = 8 << 20;
/// Bytes of a log line; a longer line arrives in pieces. The engine itself cuts at 16 KiB.
pub const LOG_LINE_BYTES_MAX: usize = 64 << 10;
/// Bytes of the log driver's attributes of a line; further attributes are left out.
pub const LOG_ATTRIBUTES_BYTES_MAX: usize = 16 << 10;
/// Bytes of a message with log lines: a full batch and a last line, with room for the envelope.
pub const LOG_MESSAGE_BYTES_MAX: usize = 256 << 10;
/// Events of the cluster that a manager keeps for `docker events --since`; Docker's number.
pub const EVENTS_KEPT_MAX: usize = 256;
/// Events under way to a listener; a listener that falls further behind misses events.
pub const EVENTS_QUEUED_MAX: usize = 1_024;
/// Recent calls whose replies are kept, so that a repeated call is not carried out again.
pub const RECENT_CALLS_MAX: usize = 4_096;
/// Banned prefixes of a node: more than the large public block lists have.
pub const BANS_MAX: usize = 500_000;
/// Lists of bans on a node.
pub const BAN_LISTS_MAX: usize = 256;
/// Bytes of a list with so many prefixes and their comments.
pub const BAN_LIST_BYTES_MAX: usize = 32 << 20;
/// Addresses that a service has looked up on a node, if its policy has DNS names: object stores have thousands.
pub const RESOLVED_PER_SERVICE_MAX: usize = 4_096;
/// Entries of a policy label: a node has room for 128 full labels of single ports.
pub const POLICY_ENTRIES_MAX: usize = 1_024;
/// Ranges in a policy label with more ports than that: each takes up to 104 rules of the node.
pub const POLICY_RANGES_MAX: usize = 64;
/// Flows in an answer of `swarmnet flows`, about 20 MB.
pub const FLOWS_MAX: usize = 100_000;

/// Time without a renewal after which a move of volumes ends, and their users start at the source again.
pub const VOLUME_MOVE_LEASE: Duration = Duration::from_secs(15);
/// Moves and locks of volumes at a time. A move has two threads at its target, and all its bytes pass a manager.
pub const VOLUME_MOVES_MAX: usize = 8;
/// Longest wait of a volume command for other ones: enough for large backups, and over before the next night.
pub const VOLUME_WAIT_MAX: Duration = Duration::from_secs(6 * 3600);
/// Outdated copies, and lost volumes, that the cluster object records: each write of it has them all.
pub const VOLUME_RECORDS_MAX: usize = 1_024;

/// Pushed images that a node fetches at the same time.
pub const IMAGE_FETCHES_PER_NODE_MAX: usize = 3;
