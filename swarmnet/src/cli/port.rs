//! Command line arguments of `swarmnet port`.

use std::num::NonZeroU16;

use clap::{Args, Subcommand};
use swarmnet_model::NodePort;

use super::common::DaemonSocket;

#[derive(Debug, Subcommand)]
pub(crate) enum PortAction {
    /// Forward a TCP port on this manager's 127.0.0.1 to a service
    ///
    /// The port does not have to be published. Connections go to the running task with the lowest
    /// slot, on any node, and appear to come from 127.0.0.1. Only you and root can connect. Press
    /// Ctrl-C to stop.
    #[command(
        after_help = "Example:\n  swarmnet port forward db 15432:5432\n  swarmnet port forward --stdio db.2 5432"
    )]
    Forward(ForwardArgs),

    /// Release a port reserved for a host process to its service
    ///
    /// If a host process already listens on a port that a service publishes, the port stays
    /// reserved for the process, even across restarts. Stop the process permanently, then run this
    /// command. The service gets the port immediately.
    #[command(after_help = "Example:\n  swarmnet port take 80\n  swarmnet port take 53/udp")]
    Take {
        /// Port, such as 80 or 53/udp
        port: NodePort,
        #[command(flatten)]
        daemon: DaemonSocket,
    },

    /// Hand the floating addresses of this node over to other nodes
    ///
    /// Until its daemon restarts, the node accepts no floating addresses. Its tasks behind them get
    /// no new connections unless their service has no others. For maintenance, drain the node instead.
    #[command(after_help = "Example:\n  swarmnet port hand-over")]
    HandOver {
        /// Also withdraw all other tasks and accept no new ones, as the systemd units do at shutdown
        #[arg(long, conflicts_with = "engine_only")]
        shutdown: bool,
        /// Keep the addresses, and withdraw all tasks until the Docker Engine is back; has no effect with live-restore
        #[arg(long)]
        engine_only: bool,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}

#[derive(Args, Debug)]
pub(crate) struct ForwardArgs {
    /// Service, or task such as `db.2`
    pub(crate) service: String,
    /// Local port and task port; local port 0 selects a free port
    #[arg(value_name = "[LOCAL:]PORT", value_parser = ports)]
    pub(crate) ports: (u16, NonZeroU16),
    /// Forward one connection over standard input and output instead of listening
    #[arg(long)]
    pub(crate) stdio: bool,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

fn ports(text: &str) -> Result<(u16, NonZeroU16), &'static str> {
    let text = text.strip_suffix("/tcp").unwrap_or(text);
    let (local, remote) = text.split_once(':').unwrap_or((text, text));
    local
        .parse()
        .ok()
        .zip(remote.parse().ok())
        .ok_or("expected TCP ports such as 15432:5432, or 5432")
}
