//! Command line arguments of `swarmnet debug`.

use std::net::IpAddr;
use std::num::{NonZeroU16, NonZeroU64};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonQuery, DaemonSocket, OutputOption, duration, path};

#[derive(Args, Debug)]
pub(crate) struct DebugArgs {
    #[command(subcommand)]
    pub(crate) view: DebugView,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DebugView {
    /// List VIPs and published ports with their backends
    #[command(after_help = "Example:\n  swarmnet debug lb")]
    Lb(ViewArgs),
    /// List networks, endpoints and peers
    #[command(after_help = "Example:\n  swarmnet debug overlay -o json")]
    Overlay(ViewArgs),
    /// List published ports with their services, addresses and allowed clients
    #[command(after_help = "Example:\n  swarmnet debug ingress")]
    Ingress(ViewArgs),
    /// Show dropped packets by reason, with cause and fix
    #[command(after_help = "Example:\n  swarmnet debug drops")]
    Drops(ViewArgs),
    /// Compare this node's kernel and containers with the desired state
    ///
    /// Changes in progress are ignored. Exits with 1 if there is a difference.
    #[command(after_help = "Example:\n  swarmnet debug verify")]
    Verify(DaemonQuery),
    /// Trace a connection across nodes and show where it fails
    ///
    /// FROM is a task (`web.1`), a service, a node, an address, or `outside`. No connection is opened,
    /// but an external name causes a real DNS query. Exits with 1 if the connection would fail.
    #[command(
        after_help = "Example:\n  swarmnet debug trace web db:5432\n  swarmnet debug trace outside node01:30000"
    )]
    Trace(TraceArgs),
    /// Resolve a DNS name as a container would, and show its upstream name servers
    #[command(after_help = "Example:\n  swarmnet debug dns db --from web.1")]
    Dns(DnsArgs),
    /// Look up the IPv6 client behind an alias such as 250.1.2.3, or the reverse
    #[command(after_help = "Example:\n  swarmnet debug client 250.1.2.3")]
    Client(ClientArgs),
    /// Show container traffic and dropped packets on this node
    #[command(after_help = "Example:\n  swarmnet debug flows --follow")]
    Flows(FlowsArgs),
    /// Show a task's state history and which nodes cannot run it
    #[command(after_help = "Example:\n  swarmnet debug task web.1")]
    Task(TaskArgs),
    /// Show the Raft leader, term and log entries
    #[command(after_help = "Example:\n  swarmnet debug raft")]
    Raft(DaemonQuery),
    /// Collect diagnostics from all nodes into a support bundle
    ///
    /// Includes names, addresses, labels, errors and counters, but no environment, secrets or logs.
    #[command(after_help = "Example:\n  swarmnet debug bundle bundle.json")]
    Bundle(BundleArgs),
    /// Capture a service's packets on all nodes, as text or pcapng
    ///
    /// Run it on a manager. It follows new tasks until Ctrl-C. Exits with 1 if no task could be captured, or if the capture is incomplete.
    #[command(
        after_help = "Example:\n  swarmnet debug capture web --peer db --count 20\n  swarmnet debug capture web --port 80 --duration 10s -w web.pcapng"
    )]
    Capture(CaptureArgs),
}

#[derive(Args, Debug)]
pub(crate) struct CaptureArgs {
    /// Service, or task such as `web.2`
    pub(crate) service: String,
    /// Filter by service, task, address or prefix
    #[arg(long)]
    pub(crate) peer: Option<String>,
    /// Filter by port
    #[arg(long)]
    pub(crate) port: Option<NonZeroU16>,
    /// Stop after N packets
    #[arg(short, long, value_name = "N")]
    pub(crate) count: Option<NonZeroU64>,
    /// Stop after this duration, such as 10s
    #[arg(long, value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// Write a pcapng file, or `-` for standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) write: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct TraceArgs {
    /// Source of the connection
    pub(crate) from: String,
    /// Destination name or address; the port is optional if one is published
    #[arg(value_name = "TO[:PORT]")]
    pub(crate) to: String,
    /// Also open the connection, and show where packets are dropped
    #[arg(long)]
    pub(crate) live: bool,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct DnsArgs {
    /// DNS name to look up
    pub(crate) name: String,
    /// Container that sends the query, such as `web.1`, or a service
    #[arg(long, value_name = "TASK")]
    pub(crate) from: String,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct ClientArgs {
    /// Alias from an application log, or a client's IPv6 address
    pub(crate) address: IpAddr,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct TaskArgs {
    /// Task name, such as `web.1`, or ID
    pub(crate) task: String,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct BundleArgs {
    /// Output file; overwritten if it exists
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct FlowsArgs {
    /// Show new traffic every two seconds
    #[arg(short, long)]
    pub(crate) follow: bool,
    #[command(flatten)]
    pub(crate) view: ViewArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ViewArgs {
    #[command(flatten)]
    pub(crate) output: OutputOption,
    /// Daemon state directory
    #[arg(
        long,
        value_name = "DIR",
        env = "SWARMNET_STATE_DIR",
        default_value = "/var/lib/swarmnet",
        value_parser = path
    )]
    pub(crate) state_dir: PathBuf,
    /// Mounted BPF file system
    #[arg(
        long,
        value_name = "DIR",
        env = "SWARMNET_BPFFS",
        default_value = "/sys/fs/bpf",
        value_parser = path
    )]
    pub(crate) bpffs: PathBuf,
}
