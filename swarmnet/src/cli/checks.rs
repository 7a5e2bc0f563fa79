//! Command line arguments of `swarmnet check-config`, `status`, `stats` and `connectivity`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonQuery, ListQuery, duration, path};
use crate::cli::options;

#[derive(Args, Debug)]
pub(crate) struct CheckConfigArgs {
    /// Daemon configuration file [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
    /// Only warn if nft is missing (the package installs it) or Docker Swarm is active, and fail if the upgrade would close a published port
    #[arg(long)]
    pub(crate) before_install: bool,
    /// Do not check whether the upgrade would close a published port
    #[arg(long, requires = "before_install")]
    pub(crate) firewall_chosen: bool,
}

#[derive(Args, Debug)]
pub(crate) struct ConnectivityArgs {
    #[command(subcommand)]
    pub(crate) action: ConnectivityAction,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectivityAction {
    /// Send full-size frames between every pair of nodes
    ///
    /// Run it on a manager. Each node sends VXLAN frames to every other node, and reports the
    /// round-trip time, packet loss and path MTU. The test starts no containers and changes
    /// nothing. Exits with 1 if a node is missing or a path cannot carry full-size frames, and
    /// shows the failing hop and a fix. It also shows whether bulk traffic on each path is direct,
    /// or uses VXLAN or WireGuard, and why.
    #[command(after_help = "Example:\n  swarmnet connectivity test\n  \
                            swarmnet connectivity test -o json")]
    Test(DaemonQuery),
}

#[derive(Args, Debug)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) query: ListQuery,
    /// Wait up to SECONDS until there are no faults and nothing is in progress
    // Shown after `--output`, before `--socket`.
    #[arg(long, value_name = "SECONDS", value_parser = options::seconds, display_order = 0)]
    pub(crate) wait: Option<u64>,
    /// Show the tasks of these stacks or services; with --wait, wait until their newest version runs (managers only)
    #[arg(value_name = "NAME", conflicts_with = "since")]
    pub(crate) names: Vec<String>,
    /// Show the history of this period instead (managers only)
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with = "wait")]
    pub(crate) since: Option<Duration>,
}

#[derive(Args, Debug)]
pub(crate) struct StatsArgs {
    /// Show only this service
    pub(crate) service: Option<String>,
    /// Show the CPU, memory and disk of each node instead
    #[arg(long, conflicts_with = "service")]
    pub(crate) nodes: bool,
    #[command(flatten)]
    pub(crate) query: ListQuery,
}
