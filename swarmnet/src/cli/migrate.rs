//! Command line arguments of `swarmnet migrate`.

use std::path::PathBuf;

use clap::Args;

use super::common::path;

#[derive(Args, Debug)]
pub(crate) struct MigrateArgs {
    /// Report what cannot be migrated, or with --back which ports would open, without making changes
    #[arg(long, conflicts_with = "forget")]
    pub(crate) check: bool,
    /// Cancel the preparation, or return a migrated node to Docker Swarm; repeat to verify the rollback
    #[arg(long, group = "mode")]
    pub(crate) back: bool,
    /// Return to Docker Swarm although it opens ports, or ends network policies
    #[arg(long, requires = "back", conflicts_with_all = ["check", "forget"])]
    pub(crate) drop_restrictions: bool,
    /// Delete this node's copy of the old swarm after migrating; prevents rollback
    #[arg(long, group = "mode")]
    pub(crate) forget: bool,
    /// Do not wait for these nodes (host names or ids); sole writers of their volumes wait for them
    #[arg(long, value_name = "NODE", value_delimiter = ',', conflicts_with_all = ["back", "forget"])]
    pub(crate) without: Vec<String>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Daemon configuration file [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
}
