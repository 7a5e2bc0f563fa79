//! Command line arguments of `swarmnet backup` and `restore`.

use std::path::PathBuf;

use clap::Args;

use super::common::DaemonSocket;

#[derive(Args, Debug)]
pub(crate) struct BackupArgs {
    /// File to write; an older one is replaced
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// File that `swarmnet backup` wrote
    pub(crate) file: PathBuf,
    /// Address or interface by which other nodes reach this one [default: its only address]
    #[arg(long, value_name = "ADDR")]
    pub(crate) advertise_addr: Option<String>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
