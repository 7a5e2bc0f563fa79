//! Command line arguments of `swarmnet ban`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonQuery, DaemonSocket, duration};

#[derive(Debug, Subcommand)]
pub(crate) enum BanCommand {
    /// Ban clients, and end their open connections
    #[command(after_help = "Example:\n  swarmnet ban add 203.0.113.7 2001:db8::/32 --for 1h")]
    Add {
        /// Addresses or prefixes
        #[arg(required = true, value_name = "PREFIX")]
        prefixes: Vec<String>,
        #[command(flatten)]
        new: NewBans,
    },
    /// End bans
    #[command(after_help = "Example:\n  swarmnet ban rm 203.0.113.7")]
    Rm {
        /// Addresses or prefixes, as they were banned
        #[arg(required = true, value_name = "PREFIX")]
        prefixes: Vec<String>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// List the bans of this node
    #[command(after_help = "Example:\n  swarmnet ban ls")]
    Ls(DaemonQuery),
    /// Replace all bans of this node by a list
    #[command(after_help = "Example:\n  swarmnet ban replace blocklist.txt")]
    Replace {
        /// File with an address or prefix on each line; - is the standard input
        #[arg(default_value = "-")]
        file: PathBuf,
        #[command(flatten)]
        new: NewBans,
    },
}

#[derive(Args, Debug)]
pub(crate) struct NewBans {
    /// Time of the bans, such as 1h or 7d; without it, they stay until they are removed
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<Duration>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
