//! Command line arguments of `swarmnet backup` and `restore`.

use std::path::PathBuf;

use clap::Args;

use super::common::DaemonSocket;

#[derive(Args, Debug)]
pub(crate) struct BackupArgs {
    /// Output file; overwritten, unless it is the backup of another swarm
    pub(crate) file: PathBuf,
    /// Add the key to this file instead of printing it; earlier keys stay in the file
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// File created by `swarmnet backup`
    pub(crate) file: PathBuf,
    /// Address or interface to advertise to other nodes [default: the node's only address]
    #[arg(long, value_name = "ADDR")]
    pub(crate) advertise_addr: Option<String>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
