//! Command line arguments of `swarmnet port`.

use std::num::NonZeroU16;

use clap::{Args, Subcommand};
use swarmnet_model::NodePort;

use super::common::DaemonSocket;

#[derive(Debug, Subcommand)]
pub(crate) enum PortAction {
    /// Reach a TCP port of a service from 127.0.0.1 of this manager
    ///
    /// The service need not publish the port. Each connection goes to the running task with the lowest slot, on any
    /// node, and comes from 127.0.0.1 there. Ctrl-C ends the forwarding.
    #[command(
        after_help = "Example:\n  swarmnet port forward db 15432:5432\n  swarmnet port forward --stdio db.2 5432"
    )]
    Forward(ForwardArgs),

    /// Give a port to its service that this node keeps for a program
    ///
    /// A program that listens on a port keeps it when a service publishes the same one, also while the program or the
    /// node restarts. End the program for good, then run this: the port answers for the service at once.
    #[command(after_help = "Example:\n  swarmnet port take 80\n  swarmnet port take 53/udp")]
    Take {
        /// Port, such as 80 or 53/udp
        port: NodePort,
        #[command(flatten)]
        daemon: DaemonSocket,
    },

    /// Send clients to other nodes before this node or its engine stops
    ///
    /// The systemd units run this. Until its daemon restarts, the node takes no floating address and no new task.
    /// Its tasks get no new connections, unless they are the last of their service.
    #[command(after_help = "Example:\n  swarmnet port hand-over")]
    HandOver {
        /// Only the Docker Engine stops: the effect ends when it is back. Does nothing with live-restore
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
    /// Port on this node and port of the task; the local port 0 takes a free one
    #[arg(value_name = "[LOCAL:]PORT", value_parser = ports)]
    pub(crate) ports: (u16, NonZeroU16),
    /// Forward one connection over standard input and output, and listen on no port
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
