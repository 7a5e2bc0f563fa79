//! Command line arguments of `swarmnet move`.

use std::path::PathBuf;

use clap::Args;

use super::common::path;

#[derive(Args, Debug)]
pub(crate) struct MoveArgs {
    /// Only name whatever cannot move; change nothing
    #[arg(long, group = "mode")]
    pub(crate) check: bool,
    /// Before the move: no longer be ready. After it: return this node to Docker Swarm. After that: check it
    #[arg(long, group = "mode")]
    pub(crate) back: bool,
    /// After the move: delete this node's copy of the old swarm, and with it the way back
    #[arg(long, group = "mode")]
    pub(crate) forget: bool,
    /// Do not wait for these nodes (host names or ids); sole writers of their volumes wait for them
    #[arg(long, value_name = "NODE", value_delimiter = ',', conflicts_with_all = ["back", "forget"])]
    pub(crate) without: Vec<String>,
    /// Ask no question
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// The daemon's file with options [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
}
