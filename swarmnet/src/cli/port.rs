//! Command line arguments of `swarmnet port`.

use clap::Subcommand;
use swarmnet_model::NodePort;

use super::common::DaemonSocket;

#[derive(Debug, Subcommand)]
pub(crate) enum PortAction {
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

    /// Hand the floating addresses of this node over before it shuts down
    ///
    /// The systemd units run this. Until its daemon restarts, the node takes no floating address, and its tasks
    /// of services with such an address get no new connections. For maintenance, drain the node instead.
    #[command(after_help = "Example:\n  swarmnet port hand-over")]
    HandOver {
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}
