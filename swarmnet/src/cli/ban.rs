//! Command line arguments of `swarmnet ban`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonSocket, ListQuery, duration};

#[derive(Debug, Subcommand)]
pub(crate) enum BanCommand {
    /// Ban clients and close their connections
    #[command(after_help = "Example:\n  swarmnet ban add 203.0.113.7 2001:db8::/32 --for 1h")]
    Add {
        /// Addresses or prefixes
        #[arg(required = true, value_name = "PREFIX")]
        prefixes: Vec<String>,
        #[command(flatten)]
        new: NewBans,
    },
    /// Remove bans from a list
    #[command(after_help = "Example:\n  swarmnet ban rm 203.0.113.7")]
    Rm {
        /// Addresses or prefixes, as they were banned
        #[arg(required = true, value_name = "PREFIX")]
        prefixes: Vec<String>,
        #[command(flatten)]
        target: BanTarget,
    },
    /// List this node's bans
    #[command(after_help = "Example:\n  swarmnet ban ls")]
    Ls {
        /// Show only this list
        #[arg(long, value_name = "NAME")]
        list: Option<String>,
        #[command(flatten)]
        query: ListQuery,
    },
    /// Replace a ban list with the contents of a file
    #[command(
        after_help = "Example:\n  swarmnet ban replace --list firehol --skip-private firehol_level1.netset"
    )]
    Replace {
        /// File with one address or prefix per line, or - for standard input
        #[arg(default_value = "-")]
        file: PathBuf,
        #[command(flatten)]
        new: NewBans,
    },
}

#[derive(Args, Debug)]
pub(crate) struct NewBans {
    /// Ban duration, such as 1h or 7d [default: until removed]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<Duration>,
    /// Skip private, loopback and link-local ranges, which some public lists include
    #[arg(long)]
    pub(crate) skip_private: bool,
    #[command(flatten)]
    pub(crate) target: BanTarget,
}

#[derive(Args, Debug)]
pub(crate) struct BanTarget {
    /// Ban list to use instead of "default"; a client is banned while it is on any list
    #[arg(long, value_name = "NAME")]
    pub(crate) list: Option<String>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
